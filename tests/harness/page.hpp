// The page that a store's `fetch` returns, with the rules for its size.
#ifndef QUEUECORE_TESTS_HARNESS_PAGE_HPP
#define QUEUECORE_TESTS_HARNESS_PAGE_HPP

#include <queuecore.h>

#include <algorithm>
#include <cstdint>
#include <vector>

class Page {
  public:
    Page(std::size_t max_messages, std::uint64_t max_bytes) : max_messages_(max_messages), max_bytes_(max_bytes) {}

    // Returns false if the message does not fit. The first one fits at any size.
    bool add(const qc_message& message) {
        bytes_ += message.size_bytes;
        if (messages.size() == max_messages_ || (!messages.empty() && bytes_ > max_bytes_)) return false;
        messages.push_back(message);
        return true;
    }

    // Returns the number of messages.
    std::size_t copy_to(qc_message* out) const {
        std::copy(messages.begin(), messages.end(), out);
        return messages.size();
    }

    std::vector<qc_message> messages;

  private:
    std::size_t max_messages_;
    std::uint64_t max_bytes_;
    std::uint64_t bytes_ = 0;
};

// The page of a store that has each sequence from `first` to `last`. `message_of` returns the message of a sequence.
template <typename MessageOf>
Page page_without_gaps(std::uint64_t first, std::uint64_t last, std::size_t max_messages, std::uint64_t max_bytes,
                       const MessageOf& message_of) {
    Page page(max_messages, max_bytes);
    for (std::uint64_t sequence = first; sequence <= last; ++sequence) {
        if (!page.add(message_of(sequence))) break;
    }
    return page;
}

#endif
