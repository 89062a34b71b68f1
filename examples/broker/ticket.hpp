// Confirms each producer's publishes in the order in which it sent them, as MQTT and cumulative confirms require.
// Writes finish in order anyway, but a duplicate or a rejection has its outcome earlier, and must not overtake them.
#ifndef EXAMPLE_BROKER_TICKET_HPP
#define EXAMPLE_BROKER_TICKET_HPP

#include "core.hpp"

namespace example {

/// The place of one publish in its producer's line of confirms. Do not use it, or a copy of it, after answer().
class Ticket {
  public:
    struct Place {
        Confirm confirm;
        std::optional<Outcome> outcome{};
        queuecore::Reservation budget{};
    };
    using Line = std::deque<Place>; // it keeps its elements in place while its ends change

    Ticket(std::shared_ptr<Line> line, Confirm confirm) : line_(std::move(line)), place_(&line_->emplace_back(Place{std::move(confirm)})) {}

    /// Returns whether all earlier publishes have been confirmed.
    bool is_next() const { return place_ == &line_->front(); }

    /// Releases the bytes when this publish is confirmed.
    void keep(queuecore::Reservation budget) const { place_->budget = std::move(budget); }

    void answer(Core& core, Outcome outcome) const {
        place_->outcome = outcome;
        for (; !line_->empty(); line_->pop_front()) {
            Place& next = line_->front();
            if (!next.outcome) return;
            core.answer(std::move(next.confirm), *next.outcome);
        }
    }

  private:
    std::shared_ptr<Line> line_; // it can outlive the producer
    Place* place_;
};

} // namespace example

#endif
