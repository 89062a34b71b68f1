// Two threads publish to subscribers in two SharedGroups, as docs/threads.md describes.
#ifndef QUEUECORE_TESTS_EXAMPLES_PUBLISH_LOCK_HPP
#define QUEUECORE_TESTS_EXAMPLES_PUBLISH_LOCK_HPP

#include "../publish_lock.hpp"
#include "../../../tests/harness/test_case.hpp"
#include <queuecore/shared_group.hpp>

#include <atomic>
#include <future>
#include <map>

TEST_CASE("publishers_to_several_groups_do_not_overtake_each_other") {
    using Body = std::shared_ptr<const std::string>;
    struct Store {
        static void read(queuecore::owning::Page<Body>& /*page*/) { abort(); } // every message is cached
    };
    using Shared = queuecore::owning::SharedGroup<Body, Store>;
    std::atomic<int> last_id{0}, delivered{0};
    const auto serve = [&](Shared::Group& group, qc_queue_id queue, Store& /*store*/) {
        group.pull(queue, 10, [&](const auto& /*message*/) { delivered += 1; });
    };
    const queuecore::Usage memory(1 << 20);
    Shared groups[2] = {{memory, serve, [] {}}, {memory, serve, [] {}}};
    std::map<Shared*, qc_queue_id> subscribers;
    example::PublishLock lock;
    for (Shared& shared : groups) {
        const auto excluded = lock.exclude_publishers();
        shared.with([&](Shared::Group& group) {
            const qc_queue_id queue = subscribers[&shared] = group.add_queue(std::make_shared<Store>());
            serve(group, queue, *group.store(queue));
        });
    }

    const auto push = [](const auto& subscriber, int id) {
        subscriber.first->with([&](Shared::Group& group) { group.push(subscriber.second, id, 100, Body()); });
    };
    std::future<void> second;
    const auto store_and_pause = [&] {
        const int id = ++last_id;
        second = std::async(std::launch::async, [&] { lock.publish(subscribers, [&] { return ++last_id; }, push); });
        second.wait_for(std::chrono::milliseconds(100)); // its chance to overtake
        return id;
    };
    lock.publish(subscribers, store_and_pause, push);
    second.get();
    CHECK_EQUAL(delivered, 4);
}

#endif
