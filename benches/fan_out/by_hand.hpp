// A pager without the library, with the calls of fan_out::Broker. It has neither a cache nor a limit. A subscriber that keeps up gets
// each message directly, and any other reads when half of its window is free. Those that have the same body at once share it.
#ifndef QUEUECORE_BENCHES_FAN_OUT_BY_HAND_HPP
#define QUEUECORE_BENCHES_FAN_OUT_BY_HAND_HPP

#include "../../examples/fan_out/broker.hpp"

#include <list>

namespace fan_out {

class ByHand {
  public:
    class Pager {
      public:
        Pager(ByHand& broker, SubscriberId id) : broker_(broker), id_(id) {}

        void connect(std::size_t window, Socket socket) {
            window_ = credit_ = window;
            socket_ = std::move(socket);
            unsent_.clear();
            offset_ = last_taken_ = 0;
            dispatch();
        }

        void disconnect() { connect(0, nullptr); }

        void ack(MessageId id) {
            broker_.database_.delete_entry(id_, id);
            credit_ += 1;
            dispatch();
        }

        void push(MessageId id, const Body& body) {
            if (std::exchange(newest_, id) == last_taken_ && credit_ > 0) take(id, body);
            dispatch();
        }

        void dispatch() {
            if (last_taken_ < newest_ && credit_ > 0 && 2 * credit_ >= window_) read();
            for (; !unsent_.empty(); unsent_.pop_front()) {
                const auto& [id, body] = unsent_.front();
                offset_ += socket_(id, *body, offset_);
                if (offset_ < body->size()) return;
                offset_ = 0;
            }
        }

      private:
        void read() {
            broker_.database_.read_shared_bodies(id_, last_taken_ + 1, credit_, [this](const Database::Row& row) {
                take(row.number(0), broker_.share(row.number(0), row.bytes(1)));
                return true;
            });
        }

        void take(MessageId id, const Body& body) {
            unsent_.emplace_back(id, body);
            last_taken_ = id;
            credit_ -= 1;
        }

        ByHand& broker_;
        SubscriberId id_;
        Socket socket_;
        std::size_t window_ = 0, credit_ = 0, offset_ = 0;
        MessageId newest_ = 0, last_taken_ = 0;
        std::list<std::pair<MessageId, Body>> unsent_;
    };

    ByHand(Database& database, const Options& /*options*/) : database_(database) {}

    void subscribe(SubscriberId id, TopicId topic) {
        database_.subscribe(id, topic);
        topics_[topic].push_back(&pagers_.try_emplace(id, *this, id).first->second);
    }

    Pager& subscriber(SubscriberId id) { return pagers_.at(id); }

    void publish(TopicId topic, std::string text) {
        const MessageId id = database_.add_message(topic, true, text);
        const Body body = share(id, std::move(text));
        for (Pager* pager : topics_[topic]) pager->push(id, body);
    }

    void tick() {}

    void dispatch_ready() {}

  private:
    Body share(MessageId id, std::string text) {
        if (Body body = live_[id].lock()) return body;
        Body body(new std::string(std::move(text)), [this, id](const std::string* last) {
            live_.erase(id);
            delete last;
        });
        live_[id] = body;
        return body;
    }

    Database& database_;
    std::map<MessageId, std::weak_ptr<const std::string>> live_;
    std::map<SubscriberId, Pager> pagers_;
    std::map<TopicId, std::vector<Pager*>> topics_;
};

} // namespace fan_out

#endif
