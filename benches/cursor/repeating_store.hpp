#pragma once

#include "../../cpp-example/cursor/database.hpp"
#include "../../cpp-example/cursor/incident.hpp"

/// Repeats the rows of one table, so that a longer backlog needs no larger file.
class RepeatingStore : public queuecore::Store {
  public:
    RepeatingStore(const std::string& file, const CursorSettings& settings)
        : rows_(settings.messages_per_queue()), database_(file, rows_, settings.message_size) {}

    std::size_t fetch(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                      qc_message* out) override {
        const std::uint64_t offset = offset_of(first);
        const std::size_t count = database_.fetch(first - offset, last - offset, max_messages, max_bytes, out);
        for (std::size_t i = 0; i < count; ++i) out[i].sequence += offset;
        return count;
    }
    void discard(const qc_message& message) noexcept override { database_.discard(message); }
    void read(queuecore::owning::Page<std::string>& page) { database_.read(page, offset_of(page.first())); }

  private:
    std::uint64_t offset_of(std::uint64_t sequence) const { return (sequence - 1) / rows_ * rows_; }

    std::uint64_t rows_;
    Database database_;
};
