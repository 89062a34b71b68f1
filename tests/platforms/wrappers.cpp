// Instantiates every method of the C++ wrappers for compare_calls.py, with the headers of any release. As a program, it
// pretends to run on each older library, and prints the oldest version that each class's constructor accepts.
#include <bmqc_orderedhashmapwithhistory.h>
#include <queuecore.hpp>

#include <cstdint>
#include <string>

template class queuecore::History<int>;
template class queuecore::History<std::string>;
template class BloombergLP::bmqc::OrderedHashMapWithHistory<std::uint64_t, int, std::hash<std::uint64_t>>;

void instantiate_member_templates(queuecore::History<int>& history, std::uint64_t position) {
    history.scan(position, 1, [](const auto&... /*entry*/) {});
}

#if __has_include(<queuecore/chrono_history.hpp>)
template class queuecore::ChronoHistory<std::string>;

void instantiate_member_templates(queuecore::ChronoHistory<int>& history) {
    history.original({}, std::chrono::steady_clock::now());
    history.set_window(std::chrono::seconds(1));
    history = queuecore::ChronoHistory<int>(std::chrono::seconds(1));
}
#endif

#if __has_include(<queuecore/owning.hpp>)
#include "../harness/owning_host.hpp"

template class queuecore::owning::Group<Body, Journal>;
template class queuecore::owning::Page<Body>;
template class queuecore::owning::DeferredPage<Body>;

void instantiate_member_templates(Group& group) {
    group.push(1, 1, 1, Body(1));
    group.push_reserved(1, 2, {}, Body(2));
    group.pull(1, 1, std::function<void(const Delivery&)>());
#if QC_VERSION >= (2 << 8 | 10)
    group.set_reclaim_percent(50);
    group.sent(1, 1);
#endif
}
#endif

#if __has_include(<queuecore/shared_group.hpp>)
#include <queuecore/shared_group.hpp>

template class queuecore::owning::SharedGroup<Body, Journal>;
#endif

#if __has_include(<queuecore/read_pool.hpp>)
#include <queuecore/read_pool.hpp>

template void queuecore::owning::ReadPool::Reader::submit(::Page&, std::function<void(::Page&, std::size_t)>);
#endif

#ifndef IS_RELEASE

namespace {

constexpr std::uint32_t first_release = 2 << 8;
std::uint32_t pretended_version = 0;

struct EmptyStore : queuecore::Store {
    std::size_t fetch(std::uint64_t /*first*/, std::uint64_t /*last*/, std::size_t /*max_messages*/, std::uint64_t /*max_bytes*/,
                      qc_message* /*out*/) override {
        return 0;
    }
};

std::string text_of(std::uint32_t version) { return "0.2." + std::to_string(version - first_release); }

// Also checks that each refusal names both versions.
template <typename Construct>
std::uint32_t oldest_accepted(const Construct& construct) {
    std::vector<std::string> refusals;
    for (pretended_version = first_release;; ++pretended_version) {
        CHECK_AT_MOST(pretended_version, QC_VERSION);
        try {
            construct();
            break;
        } catch (const queuecore::Error& error) {
            refusals.emplace_back(error.what());
        }
    }
    for (std::uint32_t index = 0; index < refusals.size(); ++index) {
        CHECK(refusals[index].find(text_of(first_release + index)) != std::string::npos);
        CHECK(refusals[index].find(text_of(pretended_version)) != std::string::npos);
    }
    return pretended_version;
}

template <typename Construct>
void print_oldest_accepted(const char* name, const Construct& construct) {
    std::printf("%s %s\n", name, text_of(oldest_accepted(construct)).c_str());
}

} // namespace

extern "C" std::uint32_t qc_version() { return pretended_version; }

int main() {
    using namespace queuecore;
    const auto serve = [](::Group& /*group*/, qc_queue_id /*queue*/, Journal& /*store*/) {};
    EmptyStore store;
    print_oldest_accepted("queuecore::Usage", [] { const Usage usage(1000); });
    print_oldest_accepted("queuecore::History", [] { const History<int> history(1); });
    print_oldest_accepted("queuecore::Cursor", [&] { const Cursor cursor(Usage(1000), store); });
    print_oldest_accepted("queuecore::Group", [] { const queuecore::Group group(Usage(1000)); });
    const auto construct_owning = [] { const ::Group group(Usage(1000)); };
    const auto construct_shared = [&] { const owning::SharedGroup<Body, Journal> group(Usage(1000), serve, [] {}); };
    print_oldest_accepted("queuecore::owning::Group", construct_owning);
    CHECK_EQUAL(oldest_accepted(construct_shared), oldest_accepted(construct_owning));
    CHECK_EQUAL(oldest_accepted([] { queuecore::Group(Usage(1000)).set_reclaim_percent(50); }), first_release + 10);
    const auto open_counted = [] {
        ::Group group(Usage(1000));
        group.open_counted(group.add_queue(std::make_shared<Journal>()), 1, 1, 1);
    };
    pretended_version = first_release + 11;
    CHECK_EQUAL(status_of(open_counted), QC_ERR_MISUSE);
    pretended_version = first_release + 12;
    CHECK_EQUAL(status_of(open_counted), QC_OK);
}

#endif
