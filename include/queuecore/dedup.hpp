// queuecore::Deduplicator. Programs include <queuecore.hpp>.

#ifndef QUEUECORE_DEDUP_HPP
#define QUEUECORE_DEDUP_HPP

#include "history.hpp"

#include <list>
#include <optional>
#include <string_view>

namespace queuecore {
inline namespace QUEUECORE_RELEASE {

/// Returns the receipt for the writes of one transaction. Commit it in that same transaction, keep it for at least the
/// window, and pass it to Deduplicator::load() after a restart or at a replica. Any thread may call this.
///
/// It is empty if no message has an ID. It records the present time, from which the window counts after a restart, so
/// make a new one whenever you retry or split the transaction.
inline std::string receipt(const qc_dedup_write* writes, std::size_t count) {
    std::string bytes(QC_DEDUP_RECEIPT_BYTES(count), '\0');
    std::size_t size = 0;
    detail::check(qc_dedup_receipt(writes, count, bytes.data(), bytes.size(), &size));
    bytes.resize(size);
    return bytes;
}

/// Stores each message once per time window, and decides when its publish may be confirmed. One deduplicator serves all
/// queues, on one thread at a time.
///
/// `Reply` tells your broker where an answer goes, and can be a delivery tag or a callback. You get it back from
/// next_answer() exactly once, and nothing else tells you whether to confirm.
template <typename Reply = std::uint64_t>
class Deduplicator {
    static_assert(std::is_nothrow_move_constructible_v<Reply>, "moving a Reply must not throw, or its answer could be lost");

  public:
    /// The outcome of one publish. Confirm it if `is_stored`, which includes duplicates. Otherwise reject it, unless
    /// `is_closed`. The fields are those of qc_dedup_answer.
    struct Answer {
        Reply reply;
        std::uint64_t connection, value;
        bool is_stored, is_duplicate, is_refused, is_closed;
    };

    /// Creates a deduplicator that remembers each message for `window` after it has been stored. The window must be
    /// from 1 second to 400 days.
    ///
    /// `secret` is 16 random bytes that clients never see. Generate it once, store it and share it among replicas,
    /// because keys and receipts depend on it.
    template <typename Rep, typename Period>
    Deduplicator(std::chrono::duration<Rep, Period> window, const qc_key& secret, qc_dedup_options options = {}) {
        options = detail::sized(options);
        qc_dedup* dedup = nullptr;
        detail::check(qc_dedup_create(detail::window_nanoseconds(window), &secret, &options, &dedup));
        dedup_.reset(dedup);
    }

    /// Returns the key of a message. Two messages are copies of each other if all four arguments are equal, but one
    /// with an empty `id` is never a duplicate. qc_dedup_key_of() specifies the derivation.
    ///
    /// `producer` is a name that the producer keeps when it reconnects, and may be empty if IDs are unique within the
    /// queue. Leave out of `body` any header that changes in a retry, such as a timestamp.
    qc_key key_of(std::string_view queue, std::string_view producer, std::string_view id, std::string_view body) const {
        qc_key key;
        detail::check(qc_dedup_key_of(c_ptr(), queue.data(), queue.size(), producer.data(), producer.size(), id.data(), id.size(),
                                      body.data(), body.size(), &key));
        return key;
    }

    /// Registers a publish. Call it as soon as the message arrives, then apply backpressure if the result has
    /// `needs_backpressure`, and then call begin_write(). `connection` is any number that you later pass to close(). If
    /// this throws, for lack of memory, the publish gets no answer, so reject it yourself.
    [[nodiscard]] qc_dedup_publish arrive(const qc_key& key, std::uint64_t connection, Reply reply) {
        qc_dedup_publish publish;
        std::uint64_t token = 0;
        if constexpr (fits_token) {
            std::memcpy(&token, std::addressof(reply), sizeof(Reply));
            detail::check(qc_dedup_arrive(c_ptr(), &key, connection, token, &publish));
        } else {
            std::list<PendingReply> pending; // frees the reply if the call fails
            pending.push_back({std::move(reply), {}});
            pending.front().self = pending.begin();
            token = reinterpret_cast<std::uintptr_t>(&pending.front());
            detail::check(qc_dedup_arrive(c_ptr(), &key, connection, token, &publish));
            pending_replies_.splice(pending_replies_.end(), pending);
        }
        return publish;
    }

    /// Calls `submit(qc_dedup_write)` if the message has to be written. Store it together with its receipt(), and call
    /// stored() or reject(), at once or later, even if the connection has closed meanwhile. If `submit` throws, this
    /// rejects the publish and rethrows, so it must throw only if the message is not on its way to the store.
    ///
    /// If `submit` is not called, drop the message and release its bytes. Its answer comes all the same.
    template <typename Submit>
    void begin_write(qc_dedup_publish publish, Submit&& submit) {
        qc_dedup_write write;
        if (!detail::check_unless(QC_ERR_NOT_FOUND, qc_dedup_begin_write(c_ptr(), publish, &write))) return;
        try {
            std::forward<Submit>(submit)(write);
        } catch (...) {
            qc_dedup_reject(c_ptr(), publish);
            throw;
        }
    }

    /// Reports that a message and its receipt are durable. This starts its window, and answers the publish and all of
    /// its copies, including those that still wait at backpressure.
    void stored(const qc_dedup_write& write) { detail::check(qc_dedup_stored(c_ptr(), &write)); }

    /// Rejects a write that has failed, along with the copies that were waiting for it. A retry is then accepted.
    ///
    /// Call it only if the message is certainly not in the store. A write that times out may still have committed, and
    /// the producer's retry would be stored as well, so repeat such a write idempotently instead.
    void reject(const qc_dedup_write& write) { reject(write.publish); }
    /// Rejects a publish that you turn down without a write. If it already has an answer, that one stands.
    void reject(qc_dedup_publish publish) { detail::check(qc_dedup_reject(c_ptr(), publish)); }

    /// Returns the next answer, if one is ready. Take them all at the end of each event that has used the deduplicator.
    ///
    /// Answers come in the order of their outcomes, so a duplicate's can overtake that of an earlier message. If your
    /// protocol confirms in order or cumulatively, hold each answer until the connection's earlier ones have come.
    [[nodiscard]] std::optional<Answer> next_answer() {
        qc_dedup_answer raw;
        if (!detail::check_unless(QC_ERR_NOT_FOUND, qc_dedup_next_answer(c_ptr(), &raw))) return std::nullopt;
        const bool is_stored = raw.is_stored != 0, is_duplicate = raw.is_duplicate != 0;
        return Answer{take(raw.token), raw.connection, raw.value, is_stored, is_duplicate, raw.is_refused != 0, raw.is_closed != 0};
    }

    /// Reports that a connection has closed. All of its publishes whose answers you have not taken get `is_closed`, so
    /// you may reuse its number at once. Those answers are ready now, except that a pending write still has to be
    /// reported first.
    void close(std::uint64_t connection) { detail::check(qc_dedup_close(c_ptr(), connection)); }

    /// Frees expired IDs, for at most about 3 ms. Call it every 10 to 100 ms.
    void tick() { detail::check(qc_dedup_tick(c_ptr())); }

    /// Remembers the IDs in one or more concatenated receipts, oldest first, and returns how many have not expired.
    /// Call it at startup before you accept messages, and at a replica whenever it has stored some. If a receipt is
    /// corrupt, cut short or made with another secret, this throws and loads nothing. qc_dedup_load() has the details.
    std::uint64_t load(std::string_view receipts) {
        std::uint64_t loaded = 0;
        detail::check(qc_dedup_load(c_ptr(), receipts.data(), receipts.size(), &loaded));
        return loaded;
    }

    /// Remembers keys that you have saved in a format of your own, or as the records of a History, and returns how many
    /// have not expired. Their times are nanoseconds since 1970. qc_dedup_restore() has the details.
    std::uint64_t restore(const qc_record* records, std::size_t count) {
        std::uint64_t restored = 0;
        detail::check(qc_dedup_restore(c_ptr(), records, count, &restored));
        return restored;
    }

    /// Returns the next receipt of a snapshot, or an empty string at the end. Start with a position of zeros. Other
    /// calls may come in between. The snapshot has the IDs of all messages that were stored before the first call, and
    /// never one whose write is unfinished.
    std::string save(qc_dedup_position& position) const {
        std::string bytes(QC_DEDUP_RECEIPT_BYTES(1024), '\0');
        std::size_t size = 0;
        detail::check(qc_dedup_save(c_ptr(), &position, bytes.data(), bytes.size(), &size));
        return bytes.substr(0, size);
    }

    /// Returns the statistics. Any thread may call it.
    qc_dedup_stats stats() const {
        auto stats = detail::sized<qc_dedup_stats>();
        detail::check(qc_dedup_get_stats(c_ptr(), &stats));
        return stats;
    }

  private:
    // A small reply is its publish's token. For any other, the token is the address of its element in
    // `pending_replies_`.
    static constexpr bool fits_token = std::is_trivially_copyable_v<Reply> && std::is_default_constructible_v<Reply> && sizeof(Reply) <= 8;
    struct PendingReply {
        Reply reply;
        typename std::list<PendingReply>::iterator self;
    };

    Reply take(std::uint64_t token) noexcept {
        if constexpr (fits_token) {
            Reply reply{};
            std::memcpy(static_cast<void*>(std::addressof(reply)), &token, sizeof(Reply));
            return reply;
        } else {
            PendingReply& pending = *reinterpret_cast<PendingReply*>(static_cast<std::uintptr_t>(token));
            Reply reply(std::move(pending.reply));
            pending_replies_.erase(pending.self);
            return reply;
        }
    }

    qc_dedup* c_ptr() const noexcept { return dedup_.get(); }

    std::unique_ptr<qc_dedup, detail::Destroy<qc_dedup_destroy>> dedup_;
    std::list<PendingReply> pending_replies_;
};

} // namespace QUEUECORE_RELEASE
} // namespace queuecore

#endif
