// Counts the transient bodies that the group has dropped, but that stay in memory until they are spilled.
//
// The group evicts until the memory tracker is below 85 %. If the tracker kept counting these bodies, no eviction would
// lower it, and the smallest excess would evict every cache. If it never counted them, the group would reuse their memory,
// and a stuck spill could almost double the usage. So they have an allowance of their own, within which the group evicts
// only its excess, and the tracker counts whatever exceeds that allowance.
#ifndef EXAMPLE_BROKER_EVICTED_BODIES_HPP
#define EXAMPLE_BROKER_EVICTED_BODIES_HPP

#include <queuecore.hpp>

#include <algorithm>

namespace example {

class EvictedBodies {
  public:
    EvictedBodies(const queuecore::Usage& memory, int allowed_percent)
        : one_percent_(memory.limit() / 100), allowance_(one_percent_ * allowed_percent), beyond_allowance_(0, &memory) {}
    ~EvictedBodies() { qc_usage_set_bytes(beyond_allowance_.c_ptr(), 0); } // unlike the C++ method, this never throws

    void increase(std::uint64_t bytes) {
        bytes_ += bytes;
        if (bytes_ > allowance_) beyond_allowance_.increase(std::min(bytes, bytes_ - allowance_));
    }

    void decrease(std::uint64_t bytes) {
        if (bytes_ > allowance_) beyond_allowance_.decrease(std::min(bytes, bytes_ - allowance_));
        bytes_ -= bytes;
    }

    /// Returns whether the memory tracker would be at this percentage if it counted all of these bodies. Transient
    /// producers go by this, so that they do not refill the memory before it is really free.
    bool is_under_pressure(int percent) const {
        const auto uncounted = static_cast<int>(allowance_ == 0 ? 0 : std::min(bytes_, allowance_) / one_percent_);
        return beyond_allowance_.is_under_pressure(std::max(percent - uncounted, 0));
    }

  private:
    const std::uint64_t one_percent_, allowance_;
    queuecore::Usage beyond_allowance_; // a child of the memory tracker
    std::uint64_t bytes_ = 0;
};

} // namespace example

#endif
