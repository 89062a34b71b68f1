// A limit that queues share, and that the busy ones cannot use up.
//
// A queue may continue only if it leaves as much of the limit free as it uses itself, or an eighth of the limit if that
// is less. One busy queue thus gets 7/8 of the limit, many get equal shares, and a quiet queue finds room beside them.
//
// An admitted queue can overshoot, for example by a prefetch window or by a large message. That excess must not take the
// room that was left for the others, so the limit is *charged* only with what each queue used when it was last admitted.
//
// Invariant: admit() keeps the total charge below the limit. So the queues use less than the limit, plus whatever each
// has added since its last admission.
#ifndef EXAMPLE_BROKER_FAIR_LIMIT_HPP
#define EXAMPLE_BROKER_FAIR_LIMIT_HPP

#include <algorithm>
#include <cstdint>

namespace example {

class FairLimit {
  public:
    /// One queue's part.
    struct Share {
        std::uint64_t used = 0, charged = 0;
    };

    explicit FairLimit(std::uint64_t limit) : limit_(limit) {}

    std::uint64_t used() const { return used_; }

    bool has_room(const Share& share) const {
        const std::uint64_t of_others = charged_ - share.charged;
        return of_others + share.used + std::min(share.used, max_headroom()) < limit_;
    }

    /// Returns whether the queue may continue.
    bool admit(Share& share) {
        if (!has_room(share)) return false;
        charge(share);
        return true;
    }

    /// Charges all that the queue uses, even beyond the limit.
    void charge(Share& share) {
        charged_ = charged_ - share.charged + share.used;
        share.charged = share.used;
    }

    void add(Share& share, std::uint64_t amount) {
        share.used += amount;
        used_ += amount;
    }

    void release(Share& share, std::uint64_t amount) {
        share.used -= amount;
        used_ -= amount;
        if (share.used < share.charged) charge(share);
    }

  private:
    std::uint64_t max_headroom() const { return limit_ / 8; }

    const std::uint64_t limit_;
    std::uint64_t used_ = 0, charged_ = 0;
};

} // namespace example

#endif
