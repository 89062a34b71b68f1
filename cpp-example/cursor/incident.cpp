#include "incident.hpp"

#include "../conclusions.hpp"
#include "../median.hpp"
#include "../output/text.hpp"
#include "../progress.hpp"
#include "../summary.hpp"
#include "bare_queue.hpp"
#include "database.hpp"
#include "many_queues.hpp"
#include "releasing_queue.hpp"
#include "baselines.hpp"

#include <deque>
#include <filesystem>

namespace {

// Producers send to a queue without consumers for as long as it caches their messages.
template <typename Queue>
void fill(Queue& idle, const CursorSettings& settings) {
    qc_message message{1, 0, static_cast<std::uint32_t>(settings.message_size), 0};
    while (idle.push(message)) ++message.sequence;
}

// Serves the queues round-robin. A consumer pulls everything available, and acknowledges one message whenever a pull
// returns nothing. A real broker would pull only after on_ready, and would delete the message from the store, whereas
// the demo keeps it for the next run. Socket writes complete immediately after the peak memory has been sampled.
template <typename Queue>
Row drain(const Label& label, Database& database, const CursorSettings& settings, bool has_idle_queue) {
    typename Queue::Memory broker(settings.limit);
    std::optional<Queue> idle;
    if (has_idle_queue) fill(idle.emplace(broker, database, settings), settings);
    const std::uint64_t each = settings.messages_per_queue();
    std::deque<Queue> queues;
    for (std::uint64_t i = 0; i < settings.queues; ++i) queues.emplace_back(broker, database, settings).open(i * each + 1, (i + 1) * each);

    const auto backlog = static_cast<double>(each * settings.queues);
    std::vector<std::deque<qc_message>> in_flight(queues.size());
    std::vector<qc_message> page(settings.page);
    std::uint64_t delivered = 0;
    double most_bytes = 0;
    Progress progress("Paging, " + label.name);
    database.reads = 0;
    const auto begin = std::chrono::steady_clock::now();
    for (bool is_moving = true; std::exchange(is_moving, false);) {
        for (std::size_t i = 0; i < queues.size(); ++i) {
            const auto pulled = static_cast<std::ptrdiff_t>(queues[i].pull(page.data(), page.size()));
            most_bytes = std::max(most_bytes, static_cast<double>(broker.bytes()));
            std::for_each(page.begin(), page.begin() + pulled, [&](const qc_message& sent) { queues[i].on_sent(sent.sequence); });
            in_flight[i].insert(in_flight[i].end(), page.begin(), page.begin() + pulled);
            is_moving = is_moving || !in_flight[i].empty();
            if (pulled > 0 || in_flight[i].empty()) continue;
            queues[i].ack(in_flight[i].front().sequence);
            database.discard(in_flight[i].front());
            in_flight[i].pop_front();
            if (++delivered % 1024 == 0) progress.update(static_cast<double>(delivered) / backlog);
        }
    }
    const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - begin;
    const auto messages = static_cast<double>(delivered);
    const double most_percent = 100 * most_bytes / static_cast<double>(settings.limit);
    return {label, {messages, static_cast<double>(database.reads), messages / seconds.count(), most_percent}};
}

// The proposed fix and queuecore are so close that noise would decide a single run. These rows therefore alternate for
// several rounds, and each reports its median throughput. Their counts are the same in every round.
std::vector<Row> drain_in_turns(Database& database, const CursorSettings& settings, bool has_idle_queue) {
    constexpr std::size_t throughput_column = 2;
    const int max_rounds = has_idle_queue ? 1 : 9; // beside that queue, the fix has no throughput to compare
    const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(6);
    std::vector<Row> rows;
    std::vector<std::vector<double>> throughputs;
    int round = 0;
    do {
        rows = {drain<BaselineQueue<Reads::whole_pages>>({"whole pages below 70 %", fix_label}, database, settings, has_idle_queue),
                drain<BareQueue>({"queuecore", our_bare_cursors}, database, settings, has_idle_queue),
                drain<OwningQueue<Database>>(keeping_group, database, settings, has_idle_queue),
                drain<LimitedQueue<Database>>(limited_group, database, settings, has_idle_queue),
                drain<ReleasingQueue<Database>>(releasing_group, database, settings, has_idle_queue)};
        throughputs.resize(rows.size());
        for (std::size_t i = 0; i < rows.size(); ++i) throughputs[i].push_back(rows[i].values[throughput_column].value_or(0));
    } while (++round < max_rounds && std::chrono::steady_clock::now() < end);
    for (std::size_t i = 0; i < rows.size(); ++i) rows[i].values[throughput_column] = median(throughputs[i]);
    return rows;
}

Table compare(const std::string& key, const std::string& caption, Database& database, const CursorSettings& settings, bool has_idle_queue) {
    std::vector<Row> rows{
        drain<BaselineQueue<Reads::what_is_free>>({"what an ack has freed", before_label}, database, settings, has_idle_queue)};
    for (const Row& row : drain_in_turns(database, settings, has_idle_queue)) rows.push_back(row);
    return {key,
            caption,
            {{"delivered", "delivered"},
             {"reads", "store reads"},
             {"messages_per_second", "messages per second"},
             {"most_percent", "peak memory (%)"}},
            rows};
}

// Extracts the results from a row of compare_many_queues.
Drain drain_of(const Row& row) { return {row.values[1].value_or(0), row.values[3].value_or(0)}; }

} // namespace

Report replay_cursor(const CursorSettings& settings, const std::string& folder) {
    const std::uint64_t messages = settings.messages_per_queue() * settings.queues;
    const auto stored = static_cast<double>(messages * settings.message_size);
    if (stored > static_cast<double>(std::filesystem::space(folder).available) / 2) {
        throw std::runtime_error("--limit: the backlog of " + size_text(stored) + " may not fit in the free disk space of " + folder);
    }
    Database database(folder + "/backlog.db", messages, settings.message_size);
    const Table alone =
        compare("backlog", "The reported workload, with no idle queue. Peak memory is relative to the limit.", database, settings, false);
    const Table beside = compare("beside_an_idle_queue", "The same workload, after an idle queue has filled 70 % of the memory limit.",
                                 database, settings, true);
    const Table many = compare_many_queues(database, settings.with_many_queues());

    const auto queues = static_cast<double>(settings.queues), limit = static_cast<double>(settings.limit);
    const auto message_size = static_cast<double>(settings.message_size);
    const auto many_queues = static_cast<double>(settings.with_many_queues().queues);
    Report report;
    report.name = "cursor";
    report.component = "Paging";
    report.title = "A queue reads its backlog one message at a time, or starves";
    report.url = "https://issues.apache.org/jira/browse/AMQ-4495";
    report.legend = {{before_label, "ActiveMQ's original design, which reads whatever fits after each acknowledgement"},
                     {fix_label, "reads whole pages, but only while memory use is below 70 % of the limit"},
                     {our_bare_cursors, "queuecore's cursors, used without a group"},
                     {keeping_group.name, "queuecore's owning group, which holds each body until it is acknowledged"},
                     {limited_group.name, "the same, but each queue stops reading when it alone holds 70 % of the limit"},
                     {releasing_group.name, "frees sent bodies once memory is half full, as the manual teaches"}};
    report.summary_note = "The paging rows show the group that releases sent bodies. That is a different technique, which the original "
                          "broker did not have. It makes each requeue cost a store read, but these consumers never requeue.";
    const CursorOutcomes outcomes{outcome_of(alone, 1), outcome_of(alone, 3), outcome_of(alone, 2), outcome_of(beside, 0),
                                  outcome_of(beside, 1)};
    report.findings = summarize_cursor(outcomes);
    report.conclusion = "Here, queuecore means the group that releases bodies. " + conclude_cursor(outcomes) + " " +
                        conclude_group(many_queues, drain_of(many.rows.front()), drain_of(many.rows.back()));
    report.setup = "Consumers drain a backlog of " + count_of(static_cast<double>(messages), "message") + " of " + size_text(message_size) +
                   " from " + count_of(queues, "queue") + ", in pages of up to " + count_of(settings.page, "message") +
                   ". The broker has a memory limit of " + size_text(limit) +
                   ". Consumers have unlimited "
                   "prefetch and acknowledge one message at a time.";
    report.simulated = "the single-threaded broker and its consumers, which process messages instantly. The SQLite store, its reads and "
                       "the timings are real. queuecore may use up to 110 % of the limit, plus one message per queue.";
    report.settings = {{"queues", queues}, {"limit", limit}, {"page", settings.page}, {"message_size", message_size}};
    report.tables = {alone, beside, many};
    const std::string with_many = "With " + count_of(many_queues, "queue");
    report.bar_charts = {{"Store reads to drain a backlog", {bars_of(alone, 1)}},
                         {"Throughput (messages per second)", {bars_of(alone, 2)}},
                         {"Peak memory (% of the limit)", {bars_of(alone, 3)}},
                         {"Throughput while an idle queue fills memory (messages per second)", {bars_of(beside, 2)}},
                         {with_many + ": round trips to drain the backlog (fewer is faster)", {bars_of(many, 3)}},
                         {with_many + ": store reads", {bars_of(many, 1)}}};
    return report;
}
