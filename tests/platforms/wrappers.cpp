// Instantiates every method of the C++ headers, for the checks that have to compile all of them.
#include "../harness/owning_host.hpp"

#include <bmqc_orderedhashmapwithhistory.h>
#include <queuecore/read_pool.hpp>
#include <queuecore/shared_group.hpp>

#include <cstdint>
#include <string>

template class queuecore::Deduplicator<int>;
template class queuecore::Deduplicator<std::string>;

void instantiate_member_templates(queuecore::Deduplicator<int>& dedup) {
    dedup.begin_write({}, [](const qc_dedup_write& /*write*/) {});
    dedup = queuecore::Deduplicator<int>(std::chrono::seconds(1), {});
}

template class queuecore::History<int>;
template class queuecore::History<std::string>;
template class BloombergLP::bmqc::OrderedHashMapWithHistory<std::uint64_t, int, std::hash<std::uint64_t>>;

void instantiate_member_templates(queuecore::History<int>& history, std::uint64_t position) {
    history.scan(position, 1, [](const auto&... /*entry*/) {});
}

template class queuecore::ChronoHistory<std::string>;

void instantiate_member_templates(queuecore::ChronoHistory<int>& history) {
    history.original({}, std::chrono::steady_clock::now());
    history.set_window(std::chrono::seconds(1));
    history = queuecore::ChronoHistory<int>(std::chrono::seconds(1));
}

template class queuecore::owning::Group<Body, Journal>;
template class queuecore::owning::Page<Body>;
template class queuecore::owning::DeferredPage<Body>;

void instantiate_member_templates(Group& group) {
    group.push(1, 1, 1, Body(1));
    group.push_reserved(1, 2, {}, Body(2));
    group.pull(1, 1, std::function<void(const Delivery&)>());
    group.sent(1, 1);
}

template class queuecore::owning::SharedGroup<Body, Journal>;

template void queuecore::owning::ReadPool::Reader::submit(::Page&, std::function<void(::Page&, std::size_t)>);
