// What the C++ tests of the owning group share: a body that counts its lives, and a store.
#ifndef QUEUECORE_TESTS_OWNING_HOST_HPP
#define QUEUECORE_TESTS_OWNING_HOST_HPP

#include "check.h"
#include <queuecore/owning.hpp>

#include <set>

// It can only be moved, and not even assigned.
struct Body {
    static inline std::atomic<long> alive{0};

    explicit Body(std::uint64_t of_sequence) : sequence(of_sequence) { alive += 1; }
    Body(Body&& other) noexcept : sequence(std::exchange(other.sequence, 0)) { alive += 1; }
    ~Body() { CHECK(alive-- > 0); }

    std::uint64_t sequence;
};

using Page = queuecore::owning::Page<Body>;
using DeferredPage = std::shared_ptr<queuecore::owning::DeferredPage<Body>>;
using Delivery = queuecore::owning::Delivery<Body>;
using queuecore::owning::Flow;
using queuecore::owning::Pushed;
using queuecore::owning::Settled;
using queuecore::owning::Write;

struct DiskError {};

constexpr std::uint64_t message_bytes = 100;

struct Journal {
    Journal() = default;
    Journal(const Journal&) = delete; // on_read points to this object
    Journal& operator=(const Journal&) = delete;

    void read(Page& page) { on_read(page); }
    void fill(Page& page) const {
        for (auto row = rows.lower_bound(page.first()); row != rows.end(); ++row) {
            if (!page.add(*row, message_bytes, Body(*row))) break;
        }
    }

    std::set<std::uint64_t> rows;
    std::function<void(Page&)> on_read = [this](Page& page) { fill(page); };
};

using Group = queuecore::owning::Group<Body, Journal>;

template <typename Exception, typename Call>
bool throws(const Call& call) {
    try {
        call();
    } catch (const Exception&) {
        return true;
    }
    return false;
}

template <typename Call>
qc_status status_of(const Call& call) {
    try {
        call();
    } catch (const queuecore::Error& error) {
        return error.status();
    }
    return QC_OK;
}

#endif
