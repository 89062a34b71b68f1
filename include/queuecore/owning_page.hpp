// queuecore::owning::Page and DeferredPage. Programs include <queuecore/owning.hpp>.

#ifndef QUEUECORE_OWNING_PAGE_HPP
#define QUEUECORE_OWNING_PAGE_HPP

#include "owning_reads.hpp"

#include <tuple>

namespace queuecore::owning {

template <typename Body, typename Store>
class Group;
template <typename Body>
class DeferredPage;
inline namespace read_pool_v2 {
namespace pool_detail {
template <typename Body, typename Query>
class PageRead;
} // namespace pool_detail
} // namespace read_pool_v2

// One read from a store. Add the queue's messages from first() on, in order, until add() returns false or the store has no more.
// You may stop early, but do not skip a message. A page that stays empty says that the store has none from first() to last().
template <typename Body>
class Page {
  public:
    Page(const Page&) = delete;
    Page& operator=(const Page&) = delete;

    qc_queue_id queue() const noexcept { return result_.queue; }
    // The range of sequences to read from.
    std::uint64_t first() const noexcept { return bounds_.first; }
    std::uint64_t last() const noexcept { return bounds_.last; }
    // The bounds of the page, for a query's LIMIT. add() enforces them. The first message may exceed max_bytes().
    std::size_t max_messages() const noexcept { return bounds_.max_messages; }
    std::uint64_t max_bytes() const noexcept { return bounds_.max_bytes; }

    // Adds the next message, and returns whether the page wants more. A message that does not fit or is beyond last() is left out, and
    // so is each later one: another read will ask for them. `size_bytes` is what it takes in memory, as for Group::push().
    // Throws an Error with QC_ERR_STORE if the sequence is below first() or out of order. After any exception, the read has failed.
    template <typename From = Body>
    bool add(std::uint64_t sequence, std::uint64_t size_bytes, From&& body) {
        require_open();
        try {
            wants_more_ = wants_more_ && append(sequence, size_bytes, std::forward<From>(body));
        } catch (...) {
            // A store that went on would skip this message.
            wants_more_ = false;
            result_.error = std::current_exception();
            throw;
        }
        return wants_more_;
    }

    // For a store that must not block: moves the read to a page that you can fill later, on any one thread at a time.
    // For blocking queries, use a ReadPool (<queuecore/read_pool.hpp>), which also handles timeouts and backoff.
    [[nodiscard]] std::shared_ptr<DeferredPage<Body>> defer() {
        require_open();
        return std::make_shared<DeferredPage<Body>>(Key(), *this);
    }

  private:
    template <typename, typename>
    friend class Group;
    friend class DeferredPage<Body>;
    template <typename, typename>
    friend class pool_detail::PageRead;

    using Mailbox = detail::ReadMailbox<Body>;

    struct Key {
        explicit Key() = default;
    };
    struct Bounds {
        std::uint64_t first, last;
        std::size_t max_messages;
        std::uint64_t max_bytes;
    };

    Page(Bounds bounds, detail::ReadResult<Body> result, std::shared_ptr<Mailbox> mailbox) noexcept
        : bounds_(bounds), result_(std::move(result)), mailbox_(std::move(mailbox)) {}
    ~Page() = default;

    bool is_open() const noexcept { return mailbox_ != nullptr; }
    void require_open() const {
        if (!is_open()) detail::throw_error(QC_ERR_MISUSE, "the page was deferred, or has ended");
    }
    [[noreturn]] static void throw_out_of_order(std::uint64_t sequence, std::uint64_t lowest) {
        throw Error(QC_ERR_STORE, "the page got sequence " + std::to_string(sequence) + "; it must be at least " + std::to_string(lowest));
    }
    template <typename From>
    bool append(std::uint64_t sequence, std::uint64_t size_bytes, From&& body) {
        std::vector<qc_message>& messages = result_.messages;
        const std::uint64_t lowest = messages.empty() ? first() : messages.back().sequence + 1;
        if (sequence < lowest) throw_out_of_order(sequence, lowest);
        if (sequence > last() || (!messages.empty() && bytes_ + size_bytes > max_bytes())) return false;

        auto owned = detail::make_body<Body>(std::forward<From>(body));
        messages.push_back(detail::message_for(sequence, size_bytes, owned));
        std::ignore = owned.release();
        bytes_ += size_bytes;
        return sequence < last() && messages.size() < max_messages() && bytes_ < max_bytes();
    }

    Bounds bounds_;
    detail::ReadResult<Body> result_;
    std::shared_ptr<Mailbox> mailbox_; // empty once the read is no longer this page's
    std::uint64_t bytes_ = 0;
    bool wants_more_ = true;
};

// A read that goes on in the background. Fill it, and end it with finish() or fail(); after that, both do nothing. If it is destroyed
// before, the read has failed. Each of the three gives the group's signal, and next_ready() takes the result. The page may outlive its
// queue and its group.
//
// Any thread may use the page, but only one at a time. To give up a read while its worker has the page, call Group::fail_read().
template <typename Body>
class DeferredPage : public Page<Body> {
  public:
    // Only Page::defer() can call it.
    DeferredPage(typename Page<Body>::Key /*unused*/, Page<Body>& from)
        : Page<Body>(from.bounds_, {from.result_.queue, from.result_.number}, nullptr) {
        // The only step that can throw comes before the read changes hands.
        envelope_.emplace_back(from.result_.queue, from.result_.number);
        this->result_.messages.swap(from.result_.messages);
        this->result_.error = from.result_.error;
        this->bytes_ = from.bytes_;
        this->wants_more_ = from.wants_more_;
        this->mailbox_ = std::move(from.mailbox_);
    }
    ~DeferredPage() { fail(nullptr); }

    // The read has succeeded.
    void finish() noexcept {
        if (!this->is_open()) return;
        envelope_.front().messages.swap(this->result_.messages);
        envelope_.front().error = std::exchange(this->result_.error, nullptr);
        std::exchange(this->mailbox_, nullptr)->post(std::move(envelope_));
    }
    // The read has failed. The next pull that needs the page throws `error`, such as std::current_exception(); without one, an Error
    // with QC_ERR_STORE.
    void fail(std::exception_ptr error) noexcept {
        if (!this->is_open()) return;
        if (error) this->result_.error = std::move(error);
        if (!this->result_.error) this->result_.error = dropped();
        finish();
    }

  private:
    static std::exception_ptr dropped() noexcept {
        try {
            throw Error(QC_ERR_STORE, "a deferred page has ended without finish()");
        } catch (...) {
            return std::current_exception();
        }
    }

    typename detail::ReadMailbox<Body>::Results envelope_{}; // is allocated ahead, so that the end of a read cannot fail
};

} // namespace queuecore::owning

#endif
