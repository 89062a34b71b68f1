// A message, and what it counts in memory and on disk.
#ifndef EXAMPLE_STORE_MESSAGE_HPP
#define EXAMPLE_STORE_MESSAGE_HPP

#include <queuecore.h>

#include <cstdint>
#include <memory>
#include <string>

namespace example {

struct Message {
    std::string id, text; // the ID is optional, and may be empty
};
using Body = std::shared_ptr<const Message>; // the cache, the writer and the sockets share one copy

inline std::size_t size_of(const Body& body) {
    return sizeof(Body) + sizeof(Message) + body->id.size() + body->text.size() + QC_MESSAGE_OVERHEAD_BYTES;
}

inline Body make_body(std::string id, std::string text) { return std::make_shared<Message>(Message{std::move(id), std::move(text)}); }

inline constexpr std::uint64_t row_overhead_bytes = 32;

/// What a message counts against the disk quota. Unlike size_of(), it must be the same in every build, because the
/// store saves the total.
inline std::uint64_t disk_size_of(const Body& body) { return body->id.size() + body->text.size() + row_overhead_bytes; }

} // namespace example

#endif
