// The result of a blocking request works as a qc_status, but not as a condition, where success would be false.
// tests/tooling/test_cpp_mistakes.py checks the compilers' messages, and this file in other standards.
#include "../harness/check.h"
#include <queuecore.hpp>

#include <atomic>
#include <future>
#include <optional>
#include <sstream>
#include <tuple>

using namespace std::chrono_literals;
using queuecore::Usage;

namespace {

// Only a template can ask whether an expression compiles.
template <typename Use, typename Result>
constexpr bool compiles = std::is_invocable_v<Use, Result> || std::is_invocable_v<Use, Result&> || std::is_invocable_v<Use, const Result&>;

template <typename Result>
void success_cannot_be_taken_for_failure() {
    const auto negate = [](auto&& result) -> decltype(!result) { return !result; };
    const auto conjoin = [](auto&& result) -> decltype(result&& true) { return result && true; };
    const auto disjoin = [](auto&& result) -> decltype(false || result) { return false || result; };
    const auto choose = [](auto&& result) -> decltype(result ? 1 : 2) { return result ? 1 : 2; };
    const auto is_true = [](auto&& result) -> decltype(result == true) { return result == true; };
    const auto is_not_false = [](auto&& result) -> decltype(false != result) { return false != result; };
    static_assert(!compiles<decltype(negate), Result> && compiles<decltype(negate), qc_status>);
    static_assert(!compiles<decltype(conjoin), Result> && compiles<decltype(conjoin), qc_status>);
    static_assert(!compiles<decltype(disjoin), Result> && compiles<decltype(disjoin), qc_status>);
    static_assert(!compiles<decltype(choose), Result> && compiles<decltype(choose), qc_status>);
    static_assert(!compiles<decltype(is_true), Result> && compiles<decltype(is_true), int>);
    static_assert(!compiles<decltype(is_not_false), Result> && compiles<decltype(is_not_false), int>);
    static_assert(!std::is_constructible_v<bool, Result> && !std::is_constructible_v<bool, const Result&>);
    static_assert(!std::is_convertible_v<Result, bool> && !std::is_convertible_v<const Result&, bool>);
}

qc_status time_out(Usage& full) { return full.admit(1, 0s); }

void comparisons_keep_their_meaning() {
    Usage memory(100);
    CHECK(memory.admit(50) == QC_OK);
    CHECK(QC_OK == memory.reserve(50));
    CHECK(memory.wait_for_space(0s) != QC_OK);
    CHECK(QC_OK != memory.admit(1, 0s));
    CHECK(memory.admit(1, 0s) == memory.wait_for_space(0s));
    CHECK(memory.admit(1, 0s) != memory.reserve(101));
    CHECK(memory.admit(0) == 0);
    CHECK(memory.admit(1, 0s) > QC_OK);
    switch (memory.admit(1, 0s)) {
        case QC_ERR_TIMEOUT: break;
        default: CHECK(false);
    }
}

void the_result_is_usable_as_a_status() {
    Usage full(100);
    (void)full.admit(50);
    std::ignore = full.admit(50);
    const qc_status status = full.admit(1, 0s);
    CHECK_EQUAL(status, QC_ERR_TIMEOUT);
    CHECK_EQUAL(time_out(full), QC_ERR_TIMEOUT);
    CHECK(std::string(qc_status_string(full.admit(1, 0s))) == qc_status_string(QC_ERR_TIMEOUT));
    CHECK_EQUAL(queuecore::Error(full.admit(1, 0s)).status(), QC_ERR_TIMEOUT);
    CHECK_EQUAL(full.is_full() ? full.admit(1, 0s) : QC_OK, QC_ERR_TIMEOUT);
    CHECK_EQUAL(full.is_full() ? status : full.admit(1), QC_ERR_TIMEOUT);

    auto result = full.admit(1, 0s);
    result = QC_ERR_STOPPED;
    CHECK_EQUAL(result, QC_ERR_STOPPED);
    result = full.reserve(101);
    CHECK_EQUAL(result, QC_ERR_FULL);
}

void the_result_can_be_stored_and_logged() {
    Usage full(100);
    full.increase(100);
    std::atomic<qc_status> shared{full.admit(0)};
    shared = full.admit(1, 0s);
    CHECK_EQUAL(shared.load(), QC_ERR_TIMEOUT);
    std::promise<qc_status> promise;
    promise.set_value(full.admit(1, 0s));
    CHECK_EQUAL(promise.get_future().get(), QC_ERR_TIMEOUT);
    CHECK_EQUAL(std::async([&] { return full.admit(1, 0s); }).get(), QC_ERR_TIMEOUT);
    const std::function<qc_status()> function = [&] { return full.admit(1, 0s); };
    CHECK_EQUAL(function(), QC_ERR_TIMEOUT);
    const std::optional<qc_status> optional = full.admit(1, 0s);
    CHECK(optional == QC_ERR_TIMEOUT);

    const long number = full.admit(1, 0s);
    CHECK_EQUAL(number, static_cast<int>(full.admit(1, 0s)));
    std::ostringstream log;
    log << full.admit(1, 0s);
    CHECK(log.str() == std::to_string(QC_ERR_TIMEOUT));
    CHECK(log.str() == std::to_string(full.admit(1, 0s)));
}

} // namespace

int main() {
    success_cannot_be_taken_for_failure<decltype(std::declval<Usage>().admit(1))>();
    success_cannot_be_taken_for_failure<decltype(std::declval<Usage>().reserve(1))>();
    success_cannot_be_taken_for_failure<decltype(std::declval<Usage>().wait_for_space())>();
    comparisons_keep_their_meaning();
    the_result_is_usable_as_a_status();
    the_result_can_be_stored_and_logged();
}
