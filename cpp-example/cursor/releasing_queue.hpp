// The queue of the demo's row that follows docs/cursor.md: it has weighted quotas, and releases a body once it is sent.
// The replays do not tick, so all weights stay the same, and only the policy's larger pages have an effect.
#pragma once

#include "owning_queue.hpp"

template <typename Store>
class ReleasingQueue : public OwningQueue<Store> {
  public:
    struct Memory : OwningQueue<Store>::Memory {
        explicit Memory(std::uint64_t limit) : OwningQueue<Store>::Memory(limit) {
            this->group.set_policy(queuecore::PagingPolicy::weighted_quotas);
        }
    };

    using OwningQueue<Store>::OwningQueue;

    void on_sent(std::uint64_t sequence) {
        if (this->group_.usage(this->id_)->is_under_pressure(50)) this->group_.release_body(this->id_, sequence);
    }
};
