// Marks delivered messages, so that a consumer can republish one without it being dropped as a producer's retry.
//
// The mark is on the pointer that a consumer receives, and not on the shared message, because the producer may still
// publish that again, or to another queue.
#ifndef EXAMPLE_BROKER_DELIVERED_BODY_HPP
#define EXAMPLE_BROKER_DELIVERED_BODY_HPP

#include "../store/message.hpp"

#include <memory>

namespace example {

/// The deleter of a delivered pointer.
struct Delivered {
    Body original;
    void operator()(const Message* /*message*/) { original = nullptr; }
};

inline bool was_delivered(const Body& body) { return std::get_deleter<Delivered>(body) != nullptr; }

/// A message without an ID needs no mark, because it is never a duplicate.
inline Body mark_delivered(const Body& body) { return body->id.empty() || was_delivered(body) ? body : Body(body.get(), Delivered{body}); }

} // namespace example

#endif
