// Confirms each producer's publishes in the order in which it sent them, as MQTT and cumulative confirms require.
// Writes finish in order anyway, but a duplicate or a rejection has its outcome earlier, and must not overtake them.
#ifndef EXAMPLE_BROKER_TICKET_HPP
#define EXAMPLE_BROKER_TICKET_HPP

#include "core.hpp"

namespace example {

/// The place of one publish in its producer's line of confirms. Copies refer to the same place.
class Ticket {
  public:
    struct Place {
        Confirm confirm;
        std::optional<Outcome> outcome{};
        queuecore::Reservation budget{};
    };
    struct Line {
        std::deque<Place> places;
        std::uint64_t confirmed = 0; // how many places have left the front
    };

    Ticket(std::shared_ptr<Line> line, Confirm confirm) : line_(std::move(line)), number_(line_->confirmed + line_->places.size()) {
        line_->places.push_back({std::move(confirm)});
    }

    /// Returns whether this publish and all earlier ones have their outcomes.
    bool is_confirmed() const { return number_ < line_->confirmed; }
    bool has_outcome() const { return is_confirmed() || place().outcome; }

    /// Releases the bytes when this publish is confirmed.
    void keep(queuecore::Reservation budget) const {
        if (!is_confirmed()) place().budget = std::move(budget);
    }

    /// Call it once.
    void answer(Core& core, Outcome outcome) const {
        place().outcome = outcome;
        for (auto& [places, confirmed] = *line_; !places.empty(); places.pop_front(), ++confirmed) {
            Place& next = places.front();
            if (!next.outcome) return;
            core.answer(std::move(next.confirm), *next.outcome);
        }
    }

  private:
    Place& place() const { return line_->places[number_ - line_->confirmed]; }

    std::shared_ptr<Line> line_; // it can outlive the producer
    std::uint64_t number_;
};

} // namespace example

#endif
