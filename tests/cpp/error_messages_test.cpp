// The mistakes that only C++ programs can make get a message that names their cause or their fix.
#include <queuecore/owning.hpp>

#include <cstdio>

namespace {

using Page = queuecore::owning::Page<int>;

struct Store {
    std::function<void(Page&)> read;
};
using Group = queuecore::owning::Group<int, Store>;

int unhelpful_messages = 0;

void expect_advice(const char* advice, const std::function<void()>& mistake) {
    std::string message = "no error";
    try {
        mistake();
    } catch (const queuecore::Error& error) {
        message = error.what();
    }
    std::puts(message.c_str());
    if (message.find(advice) != std::string::npos) return;
    std::printf("    FAILED: the message lacks \"%s\"\n", advice);
    ++unhelpful_messages;
}

void pull_with(const std::function<void(Page&)>& read) {
    Group group{queuecore::Usage(1 << 20)};
    const qc_queue_id queue = group.add_queue(std::make_shared<Store>(Store{read}));
    group.open(queue, 5, 9);
    group.pull(queue, 10, [](const auto&) {});
    if (group.next_ready()) group.pull(queue, 10, [](const auto&) {});
}

void page_errors_say_how_to_fill_a_page() {
    expect_advice("ascending order", [] { pull_with([](Page& page) { std::ignore = page.add(7, 10, 0) && page.add(6, 10, 0); }); });
    expect_advice("first()", [] { pull_with([](Page& page) { std::ignore = page.add(1, 10, 0); }); });
    expect_advice("destroyed", [] { pull_with([](Page& page) { std::ignore = page.defer(); }); });
    expect_advice("defer()", [] {
        pull_with([](Page& page) {
            const auto deferred = page.defer();
            std::ignore = page.add(5, 10, 0);
        });
    });
}

void tracker_errors_say_what_to_check() {
    const auto memory = std::make_unique<queuecore::Usage>(100);
    expect_advice("check", [&] { memory->try_acquire(60).merge(memory->try_acquire(60)); });
    const queuecore::Usage new_owner(std::move(*memory));
    expect_advice("moved from", [&] { memory->increase(1); });
}

} // namespace

int main() {
    page_errors_say_how_to_fill_a_page();
    tracker_errors_say_what_to_check();
    return unhelpful_messages > 0 ? 1 : 0;
}
