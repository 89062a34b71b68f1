// A callback destroys a tracker in the middle of a call. No notify follows, and neither bytes nor memory stay behind.
#include "../harness/check.h"
#include <queuecore.h>

#include <chrono>
#include <functional>
#include <new>
#include <thread>
#include <utility>

namespace {

// A queue that fills its broker.
struct Scene {
    qc_usage* broker = nullptr;
    qc_usage* queue = nullptr;
    int blocks = 0;
    int open_requests = 0;
    std::function<void()> on_allocation = [] {};
    std::function<void()> on_notify = [] {};

    Scene() {
        qc_usage_options options{};
        options.struct_size = sizeof options;
        options.limit_bytes = 100;
        CHECK(qc_usage_create(&options, &broker) == QC_OK);
        options.parent = broker;
        options.limit_bytes = 200;
        options.allocator = {allocate, deallocate, this};
        CHECK(qc_usage_create(&options, &queue) == QC_OK);
        qc_usage_increase(queue, 100);
    }
    Scene(const Scene&) = delete;
    Scene& operator=(const Scene&) = delete;
    ~Scene() { qc_usage_destroy(broker); }

    static Scene& of(void* ctx) { return *static_cast<Scene*>(ctx); }

    static void* allocate(void* ctx, size_t size, size_t align) {
        ++of(ctx).blocks;
        of(ctx).on_allocation();
        return operator new(size, std::align_val_t{align}, std::nothrow);
    }

    static void deallocate(void* ctx, void* block, size_t, size_t align) {
        --of(ctx).blocks;
        operator delete(block, std::align_val_t{align});
    }

    static void notify(void* ctx, qc_status) {
        CHECK(!of(ctx).is_destroyed);
        --of(ctx).open_requests;
        of(ctx).on_notify();
    }

    void reserve(uint64_t bytes) {
        if (qc_usage_reserve_async(queue, bytes, notify, this, nullptr) == QC_OK) ++open_requests;
    }

    void notify_below(int percent) {
        if (qc_usage_notify_below(queue, percent, notify, this, nullptr) == QC_OK) ++open_requests;
    }

    void destroy_queue() {
        if (queue == nullptr) return;
        qc_usage_destroy(std::exchange(queue, nullptr));
        is_destroyed = true;
    }

    void destroy_queue_in_listener_of(qc_usage* usage) {
        qc_usage_listen(usage, [](void* ctx, int32_t, int32_t) { of(ctx).destroy_queue(); }, this);
    }

    void check_nothing_is_left() const {
        CHECK(is_destroyed && open_requests == 0);
        CHECK(blocks == 0 && qc_usage_bytes(broker) == 0);
    }

  private:
    bool is_destroyed = false;
};

using Call = void (*)(Scene&);

void notify_destroys_the_tracker_however_the_request_ends() {
    const std::initializer_list<Call> endings = {
        [](Scene& scene) { qc_usage_decrease(scene.queue, 100); },
        [](Scene& scene) { qc_usage_set_bytes(scene.queue, 0); },
        [](Scene& scene) { qc_usage_set_limit(scene.broker, 1000); },
        [](Scene& scene) { qc_usage_set_limit(scene.broker, 1); },
        [](Scene& scene) { qc_usage_set_limit(scene.queue, 1); },
        [](Scene& scene) { qc_usage_stop(scene.broker); },
        [](Scene& scene) { qc_usage_stop(scene.queue); },
    };
    for (const Call end_requests : endings) {
        Scene scene;
        scene.on_notify = [&] { scene.destroy_queue(); };
        scene.reserve(10);
        scene.reserve(20);
        scene.notify_below(10);
        end_requests(scene);
        scene.check_nothing_is_left();
    }
}

void a_listener_destroys_the_tracker_when_a_request_fits_at_once() {
    Scene scene;
    qc_usage_decrease(scene.queue, 50);
    scene.destroy_queue_in_listener_of(scene.queue);
    scene.reserve(10);
    scene.check_nothing_is_left();
}

// The allocator counts into the tracker, so the listener runs between the steps of a new request.
void a_listener_destroys_the_tracker_while_a_request_is_made(Call ask) {
    for (int allocation = 1;; ++allocation) {
        Scene scene;
        int allocations = 0;
        scene.destroy_queue_in_listener_of(scene.queue);
        scene.on_allocation = [&] {
            if (++allocations == allocation) qc_usage_increase(scene.queue, 10);
        };
        ask(scene);
        scene.destroy_queue();
        scene.check_nothing_is_left();
        CHECK(allocations > 0);
        if (allocations < allocation) return;
    }
}

// The new request notices a stall, and so an older one is granted. A longer sleep follows if the hold has not stalled yet.
void a_new_request_ends_a_hold_and_a_listener_destroys_the_tracker() {
    for (std::chrono::milliseconds sleep(20);; sleep *= 2) {
        CHECK(sleep < std::chrono::seconds(30));
        Scene scene;
        qc_usage_tick(scene.queue);
        scene.reserve(90);
        scene.reserve(20);
        qc_usage_decrease(scene.queue, 30);
        scene.destroy_queue_in_listener_of(scene.broker);
        std::this_thread::sleep_for(sleep);
        const bool was_alive = scene.queue != nullptr;
        if (was_alive) scene.reserve(80);
        const bool has_met_request = was_alive && scene.queue == nullptr;
        scene.destroy_queue();
        scene.check_nothing_is_left();
        if (has_met_request) return;
    }
}

} // namespace

int main() {
    notify_destroys_the_tracker_however_the_request_ends();
    a_listener_destroys_the_tracker_when_a_request_fits_at_once();
    a_listener_destroys_the_tracker_while_a_request_is_made([](Scene& scene) { scene.reserve(10); });
    a_listener_destroys_the_tracker_while_a_request_is_made([](Scene& scene) { scene.notify_below(10); });
    a_new_request_ends_a_hold_and_a_listener_destroys_the_tracker();
}
