// Routes messages to logs, and collects the changes for the next commit. Subscriptions with the same filter share a log,
// and a message is appended to every log whose filter matches.
#ifndef FAN_OUT_TOPICS_HPP
#define FAN_OUT_TOPICS_HPP

#include "database.hpp"

#include <unordered_map>
#include <unordered_set>

namespace fan_out {

struct TopicLimits {
    std::size_t max_message_bytes = 1 << 20;
    /// If it is not 0, each log keeps only this many of its newest messages, even if they are unacknowledged.
    std::uint64_t retained_messages = 0;
};

/// A call with invalid arguments throws std::invalid_argument and changes nothing.
class Topics {
  public:
    Topics(LogCache& cache, Database& database, TopicLimits limits) : cache_(cache), limits_(limits) {
        database.recover([this](SavedLog log) { add(std::move(log)); }, [this](SavedSubscription saved) { add(std::move(saved)); });
    }

    /// Creates a durable subscription to the messages that are published from now on, unless it exists with this filter.
    /// A filter is the name of a topic, or "a/b/#" for all names that start with "a/b/", or "#" for all topics.
    /// Names have 1 to 255 bytes, and may contain any character except '#'. MQTT's wildcard '+' is not supported, so a
    /// new subscription is refused if that is a whole level of its filter.
    void subscribe(SubscriptionId id, const std::string& filter) {
        const bool is_wildcard = filter.substr(filter.rfind('/') + 1) == "#";
        if (filter != "#") check_name(is_wildcard ? filter.substr(0, filter.size() - 1) : filter);
        if (const auto found = subscribers_.find(id); found != subscribers_.end()) {
            return require(found->second.log.filter == filter, "the subscription exists with a different filter");
        }
        require(!('/' + filter + '/').contains("/+/"), "the wildcard '+' is not supported");
        const auto found = filters_.find(filter);
        const Log& log = found != filters_.end() ? *found->second : add(SavedLog{last_log_ + 1, filter});
        add(SavedSubscription{id, log.id, Position::at(log.last + 1)});
        changed_subscribers_.push_back(id);
    }

    /// Deletes the subscription and its backlog, if it exists.
    void unsubscribe(SubscriptionId id) {
        const auto found = subscribers_.find(id);
        if (found == subscribers_.end()) return;
        Subscriber& subscriber = found->second;
        subscriber.log.release(subscriber.saved_first);
        changed_logs_.insert(subscriber.log.id);
        changed_subscribers_.push_back(id);
        subscribers_.erase(found);
    }

    /// The message is delivered once it is committed. It is dropped if no subscription matches.
    void publish(const std::string& topic, std::string text) {
        check_name(topic);
        require(text.size() <= limits_.max_message_bytes, "the message exceeds max_message_bytes");
        const Body body = cache_.memory.make_body(std::move(text));
        append(topic, body);
        append("#", body);
        for (std::size_t end = 0; (end = topic.find('/', end)) != std::string::npos;) append(topic.substr(0, ++end) + '#', body);
    }

    /// Starts the deliveries to a connection, which takes over from any other. They end with Broker::disconnect().
    void attach(Connection& connection, SubscriptionId id, std::size_t prefetch) {
        require(subscribers_.count(id) > 0, "the subscription does not exist");
        // Acknowledgements out of order make the saved position grow with the prefetch.
        require(prefetch <= 65'535, "the prefetch must not exceed 65,535");
        subscribers_.at(id).subscription.attach(connection, prefetch);
    }

    /// Returns false if the message is not in flight on this connection, for example after another has taken over.
    bool ack(const Connection& connection, SubscriptionId id, Sequence sequence) {
        const auto found = subscribers_.find(id);
        if (found == subscribers_.end()) return false;
        Subscription& subscription = found->second.subscription;
        if (!subscription.is_attached_to(connection) || !subscription.ack(sequence)) return false;
        if (!std::exchange(found->second.has_unsaved_acks, true)) changed_subscribers_.push_back(id);
        return true;
    }

  private:
    friend class Broker;

    // A commit deletes at most this many messages of a log beyond those that it adds, so that dropping a large backlog
    // does not delay the confirms.
    static constexpr std::uint64_t max_extra_deletes = 256;

    struct Log : SavedLog {
        Log(LogCache& cache, SavedLog saved) : SavedLog(std::move(saved)), cached(cache, id, last), saved_last(last) {}
        void release(Sequence sequence) {
            if (--needed_from[sequence] == 0) needed_from.erase(sequence);
        }

        LogCache::Log cached;
        Sequence saved_last;
        std::map<Sequence, std::size_t> needed_from; // counts its subscribers by their `saved_first`
    };

    struct Subscriber {
        Subscriber(Log& log, SavedSubscription saved)
            : log(log), saved_first(saved.position.first()), subscription(saved.id, log.cached, std::move(saved.position)) {}
        Log& log;
        Sequence saved_first;
        bool has_unsaved_acks = false;
        Subscription subscription;
    };

    static void require(bool is_valid, const char* reason) {
        if (!is_valid) throw std::invalid_argument(reason);
    }
    static void check_name(const std::string& name) {
        require(!name.empty() && name.size() <= 255, "a topic or filter must have 1 to 255 bytes");
        require(name.find('#') == std::string::npos, "'#' is not allowed in a topic, and must be the last level of a filter");
    }

    Log& add(SavedLog saved) {
        const LogId id = saved.id;
        Log& log = logs_.try_emplace(id, cache_, std::move(saved)).first->second;
        log.cached.trim(log.first);
        last_log_ = std::max(last_log_, id);
        changed_logs_.insert(id); // after a restart, this resumes its deletes and applies a new retention limit
        return *(filters_[log.filter] = &log);
    }

    void add(SavedSubscription saved) {
        const SubscriptionId id = saved.id;
        Log& log = logs_.at(saved.log);
        log.needed_from[saved.position.first()] += 1;
        subscribers_.try_emplace(id, log, std::move(saved));
    }

    void append(const std::string& filter, const Body& body) {
        const auto found = filters_.find(filter);
        if (found == filters_.end() || found->second->needed_from.empty()) return;
        Log& log = *found->second;
        batch_.messages.emplace_back(log.id, Row{++log.last, body});
        changed_logs_.insert(log.id);
    }

    // ---- Commits, of which the broker runs one at a time

    bool has_changed_logs() const { return !changed_logs_.empty(); }
    bool has_changed_positions() const { return !changed_subscribers_.empty(); }

    Batch take_batch() {
        for (const SubscriptionId id : std::exchange(changed_subscribers_, {})) save_subscriber(id);
        for (const LogId id : std::exchange(changed_logs_, {})) save_log(logs_.at(id));
        return std::exchange(batch_, {});
    }

    void save_subscriber(SubscriptionId id) {
        const auto found = subscribers_.find(id);
        if (found == subscribers_.end()) return batch_.removed_subscriptions.push_back(id);
        auto& [log, saved_first, has_unsaved_acks, subscription] = found->second;
        has_unsaved_acks = false;
        log.release(std::exchange(saved_first, subscription.position().first()));
        log.needed_from[saved_first] += 1;
        changed_logs_.insert(log.id);
        batch_.subscriptions.push_back({id, log.id, subscription.position()});
    }

    void save_log(Log& log) {
        if (log.needed_from.empty() && log.first > log.last) {
            batch_.removed_logs.push_back(log.id);
            filters_.erase(log.filter);
            logs_.erase(batch_.removed_logs.back());
            return;
        }
        Sequence wanted = log.needed_from.empty() ? log.last + 1 : log.needed_from.begin()->first;
        if (const auto kept = limits_.retained_messages; kept > 0 && log.last > kept) wanted = std::max(wanted, log.last - kept + 1);
        const std::uint64_t added = log.last - std::exchange(log.saved_last, log.last);
        log.first = std::clamp(wanted, log.first, log.first + added + max_extra_deletes);
        if (log.first < wanted || log.needed_from.empty()) changed_logs_.insert(log.id);
        batch_.logs.push_back(static_cast<const SavedLog&>(log));
    }

    void on_committed(Batch batch) {
        for (auto& [log, row] : batch.messages) logs_.at(log).cached.append(std::move(row.body));
        cache_.dispatch(); // first, so that live subscribers get the start of a burst that exceeds the retention limit
        for (const SavedLog& log : batch.logs) logs_.at(log.id).cached.trim(log.first);
    }

    LogCache& cache_;
    const TopicLimits limits_;
    std::unordered_map<LogId, Log> logs_;
    std::unordered_map<std::string, Log*> filters_;
    std::unordered_map<SubscriptionId, Subscriber> subscribers_;
    std::unordered_set<LogId> changed_logs_;
    std::vector<SubscriptionId> changed_subscribers_; // duplicates are harmless
    Batch batch_;
    LogId last_log_ = 0;
};

} // namespace fan_out

#endif
