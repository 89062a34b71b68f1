// A queue of a group with the calls of a cursor, so that random_brokers.cpp can play the same brokers with groups.
#ifndef QUEUECORE_TESTS_GROUPED_CURSOR_HPP
#define QUEUECORE_TESTS_GROUPED_CURSOR_HPP

#include <queuecore.hpp>

#include <map>

// One group for each parent.
class Groups {
  public:
    queuecore::Group& below(const queuecore::Usage& parent) {
        const auto [place, is_new] = places_.try_emplace(&parent, groups_.size());
        if (is_new) groups_.push_back(std::make_unique<queuecore::Group>(parent));
        return *groups_[place->second];
    }
    void tick() {
        for (const auto& group : groups_) group->tick();
    }
    // Calls on_ready of each queue that can go on, and returns whether there was any.
    bool ask() {
        bool was_any_ready = false;
        for (const auto& group : groups_) {
            while (const auto ready = group->next_ready()) {
                on_ready.at(ready.queue)();
                was_any_ready = true;
            }
        }
        return was_any_ready;
    }

    std::map<qc_queue_id, std::function<void()>> on_ready;

  private:
    std::map<const queuecore::Usage*, std::size_t> places_;
    std::vector<std::unique_ptr<queuecore::Group>> groups_;
};

class GroupedCursor {
  public:
    GroupedCursor(Groups& groups, const queuecore::Usage& parent, std::uint64_t limit, queuecore::Store& store)
        : groups_(groups), group_(groups.below(parent)), limit_(limit), store_(store) {}
    GroupedCursor(const GroupedCursor&) = delete;
    GroupedCursor& operator=(const GroupedCursor&) = delete;
    ~GroupedCursor() { group_.remove_queue(id_); }

    // This has to be the first call.
    void configure(const qc_cursor_options& given) {
        qc_queue_options options{};
        options.limit_bytes = limit_;
        options.page_messages = given.page_messages;
        options.lazy_dispatch = given.lazy_dispatch;
        options.hard_limit = given.hard_limit;
        id_ = group_.add_queue(store_, options);
    }
    queuecore::Usage& usage() { return *group_.usage(id_); }
    void on_ready(std::function<void()> ready) { groups_.on_ready[id_] = std::move(ready); }
    void open(std::uint64_t first, std::uint64_t last) { group_.open(id_, first, last); }
    bool push(const qc_message& message, bool is_open) { return group_.push(id_, message, is_open); }
    bool push_reserved(const qc_message& message, queuecore::Reservation& bytes, bool is_open) {
        return group_.push_reserved(id_, message, bytes, is_open);
    }
    void committed(std::uint64_t sequence) { group_.committed(id_, sequence); }
    std::size_t pull(qc_message* out, std::size_t max, qc_wait* wait) {
        const std::size_t count = group_.pull(id_, out, max);
        *wait = static_cast<qc_wait>(stats().last_wait);
        return count;
    }
    void fetched(const qc_message* page, std::size_t count) { group_.fetched(id_, page, count); }
    bool ack(std::uint64_t sequence) { return group_.ack(id_, sequence); }
    void consumers_left() { group_.consumers_left(id_); }
    qc_cursor_stats stats() const { return group_.queue_stats(id_); }

  private:
    Groups& groups_;
    queuecore::Group& group_;
    std::uint64_t limit_;
    queuecore::Store& store_;
    qc_queue_id id_ = 0;
};

#endif
