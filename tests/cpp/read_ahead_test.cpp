// Which pull gets the exception of a read-ahead, in the raw and the owning group.
#include "../harness/check.h"
#include "../harness/page.hpp"
#include <queuecore/owning.hpp>

namespace {

constexpr std::uint32_t message_bytes = 100;
constexpr int plain_error = -1;

bool is_out_of_memory = false;

struct DiskError {
    int disk;
};

// Its second read fails. It serves both groups.
struct Disk : queuecore::Store {
    explicit Disk(int its_number) : number(its_number) {}

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        if (++reads == 2) throw DiskError{number};
        const auto message_of = [](std::uint64_t sequence) { return qc_message{sequence, 0, message_bytes, 0}; };
        return page_without_gaps(first, last, max_messages, max_bytes, message_of).copy_to(out);
    }

    void read(queuecore::owning::Page<int>& page) {
        if (++reads == 2) throw DiskError{number};
        for (std::uint64_t sequence = page.first(); page.add(sequence, message_bytes, 0);) ++sequence;
    }

    int number;
    int reads = 0;
};

// Returns the number of the disk whose exception a call throws, or `plain_error`; 0 if it throws none.
template <typename Call>
int error_of(const Call& call) {
    try {
        call();
    } catch (const DiskError& error) {
        return error.disk;
    } catch (const queuecore::Error& error) {
        CHECK_EQUAL(error.status(), QC_ERR_STORE);
        return plain_error;
    }
    return 0;
}

// The reads ahead of all queues fail before any pull needs one of those pages.
template <typename Group, typename Pull>
void check_errors(Group& group, const std::map<qc_queue_id, int>& expected_errors, const Pull& pull) {
    for (const auto& expected : expected_errors) {
        const qc_queue_id queue = expected.first;
        group.set_read_ahead(queue, true);
        group.open(queue, 1, 1'000);
        CHECK_EQUAL(pull(queue), 100);
        CHECK_EQUAL(group.queue_stats(queue).failed_fetches, 1);
    }
    for (const auto& expected : expected_errors) {
        const qc_queue_id queue = expected.first;
        CHECK_EQUAL(pull(queue), 100);
        CHECK_EQUAL(error_of([&] { pull(queue); }), expected.second);
        CHECK(pull(queue) > 0);
    }
}

void test_the_raw_group_throws_no_exception_of_another_queue() {
    Disk first(1), second(2);
    queuecore::Group group(queuecore::Usage(1 << 20));
    qc_message messages[100];
    check_errors(group, {{group.add_queue(first), plain_error}, {group.add_queue(second), plain_error}},
                 [&](qc_queue_id queue) { return group.pull(queue, messages, 100); });
}

void test_the_owning_group_throws_the_exception_of_each_queue() {
    queuecore::owning::Group<int, Disk> group(queuecore::Usage(1 << 20));
    check_errors(group, {{group.add_queue(std::make_shared<Disk>(1)), 1}, {group.add_queue(std::make_shared<Disk>(2)), 2}},
                 [&](qc_queue_id queue) { return group.pull(queue, 100, [](const auto& /*delivery*/) {}); });
}

void test_an_exception_needs_no_memory_to_reach_its_pull() {
    struct Exhausted {
        void read(queuecore::owning::Page<int>& /*page*/) {
            is_out_of_memory = true;
            throw DiskError{1};
        }
    };
    queuecore::owning::Group<int, Exhausted> group(queuecore::Usage(1 << 20));
    const qc_queue_id queue = group.add_queue(std::make_shared<Exhausted>());
    group.open(queue, 1, 1'000);
    CHECK_EQUAL(error_of([&] { group.pull(queue, 1, [](const auto& /*delivery*/) {}); }), 1);
    is_out_of_memory = false;
}

// The failed read frees the bytes of its page, which runs a producer's callback.
void test_a_refused_pull_leaves_the_exception_of_the_running_one() {
    struct Host : queuecore::Store {
        std::size_t fetch(std::uint64_t, std::uint64_t, std::size_t, std::uint64_t, qc_message* out) override {
            memory.notify_below(10, [this, out](qc_status /*status*/) {
                try {
                    group.pull(queue, out, 1);
                } catch (const queuecore::Error& error) {
                    nested = error.status();
                }
            });
            CHECK_EQUAL(nested, QC_OK);
            throw DiskError{1};
        }

        queuecore::Usage memory{2 << 20};
        queuecore::Group group{memory};
        qc_queue_id queue = group.add_queue(*this);
        qc_status nested = QC_OK;
    } host;
    qc_message message;
    host.group.open(host.queue, 1, 1'000);
    CHECK_EQUAL(error_of([&] { host.group.pull(host.queue, &message, 1); }), 1);
    CHECK_EQUAL(host.nested, QC_ERR_MISUSE);
}

} // namespace

// Not inlined, or GCC takes the pairs for mismatched.
[[gnu::noinline]] void* operator new(std::size_t size) {
    if (void* block = is_out_of_memory ? nullptr : malloc(size)) return block;
    throw std::bad_alloc();
}
[[gnu::noinline]] void operator delete(void* block) noexcept { free(block); }
[[gnu::noinline]] void operator delete(void* block, std::size_t /*size*/) noexcept { free(block); }

int main() {
    test_the_raw_group_throws_no_exception_of_another_queue();
    test_the_owning_group_throws_the_exception_of_each_queue();
    test_a_refused_pull_leaves_the_exception_of_the_running_one();
    test_an_exception_needs_no_memory_to_reach_its_pull();
}
