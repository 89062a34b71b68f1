// A broker with topics, which keeps the body of a message with many subscribers in memory only once. One thread runs it.
//
// Subscriptions are indexed by subscriber as well as by topic, in memory and in the store, so that removing a
// subscriber does not scan every topic. A topic is deleted with its last subscriber, or temporary reply topics would
// leak memory.
#ifndef FAN_OUT_BROKER_HPP
#define FAN_OUT_BROKER_HPP

#include "subscriber.hpp"

namespace fan_out {

struct Options {
    std::size_t queue_bytes = 7 << 20; // the limit for IDs and whole messages
    std::size_t cache_bytes = 1 << 20; // the budget for shared bodies, beside that limit
    std::size_t min_to_share = 8;      // with fewer subscribers, each queue gets the whole message
    std::size_t groups = 2;
    queuecore::PagingPolicy policy = queuecore::PagingPolicy::weighted_quotas;
};

// A call that throws a DatabaseError has changed nothing. After any other exception, start anew from the database.
class Broker {
  public:
    // Recovers the subscribers and their messages.
    explicit Broker(Database& database, const Options& options = {})
        : min_to_share_(options.min_to_share), memory_(options.queue_bytes), shared_{database, BodyCache(options.cache_bytes)} {
        while (groups_.size() < options.groups) groups_.emplace_back(memory_).set_policy(options.policy);
        for (Subscriber::Group& group : groups_) group.set_reclaim_percent(50);
        database.read_subscriptions([this](const Database::Row& row) {
            add_subscription(row.number(0), row.number(1), row.number(2));
            return true;
        });
    }
    Broker(const Broker&) = delete;
    Broker& operator=(const Broker&) = delete;

    void subscribe(SubscriberId id, TopicId topic) {
        shared_.database.subscribe(id, topic);
        add_subscription(id, topic, 0);
    }

    // Deletes a subscriber with its messages.
    void remove_subscriber(SubscriberId id) {
        shared_.database.remove_subscriber(id);
        subscriber(id).close();
        for (const TopicId topic : topics_of_[id]) {
            topics_[topic].erase(id);
            if (topics_[topic].empty()) topics_.erase(topic);
        }
        topics_of_.erase(id);
        shared_.postponed.erase(id);
        subscribers_.erase(id);
    }

    Subscriber& subscriber(SubscriberId id) { return *subscribers_.at(id); }

    // Writes first and pushes afterwards, which is correct only for one publisher at a time: see publish_lock.hpp.
    // If the write fails, retry it before the producer's next message, unless the error is Unstorable.
    void publish(TopicId topic, std::string text) {
        const auto found = topics_.find(topic);
        if (found == topics_.end()) return;
        const bool is_shared = found->second.size() >= min_to_share_;
        const Body body = std::make_shared<std::string>(std::move(text));
        const MessageId id = shared_.database.add_message(topic, is_shared, *body);
        if (is_shared) shared_.cache.add(id, body);
        for (const auto& entry : found->second) entry.second->push(id, is_shared ? nullptr : body);
        dispatch_ready(); // while the cache still has the body
    }

    // Call it every 10 ms.
    void tick() {
        for (Subscriber::Group& group : groups_) group.tick();
        if (++ticks_ % 10 != 0) return;
        for (const SubscriberId id : std::exchange(shared_.postponed, {})) subscriber(id).resume();
    }

    // Call it before the loop sleeps. One group can make a queue of another ready, so it asks until none has any.
    void dispatch_ready() {
        for (bool was_any_ready = true; std::exchange(was_any_ready, false);) {
            for (Subscriber::Group& group : groups_) {
                if (const auto ready = group.next_ready()) {
                    ready.store->dispatch();
                    was_any_ready = true;
                }
            }
        }
    }

    // The tracker of all queues.
    queuecore::Usage& memory() { return memory_; }

    const Shared& shared() const { return shared_; }

  private:
    void add_subscription(SubscriberId id, TopicId topic, MessageId newest) {
        auto& subscriber = subscribers_[id];
        if (!subscriber) {
            subscriber = std::make_shared<Subscriber>(id, shared_, groups_[id % groups_.size()]);
            subscriber->open(newest);
        }
        if (topics_[topic].emplace(id, subscriber.get()).second) topics_of_[id].push_back(topic);
    }

    std::size_t min_to_share_;
    queuecore::Usage memory_;
    Shared shared_;
    std::deque<Subscriber::Group> groups_;
    std::unordered_map<SubscriberId, std::shared_ptr<Subscriber>> subscribers_;
    std::unordered_map<TopicId, std::map<SubscriberId, Subscriber*>> topics_; // only those with subscribers
    std::unordered_map<SubscriberId, std::vector<TopicId>> topics_of_;
    std::uint64_t ticks_ = 0;
};

} // namespace fan_out

#endif
