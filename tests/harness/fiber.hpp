// A stackful fiber whose stack is inaccessible while it is suspended, so that a pointer into it crashes the test. Some
// runtimes really do move such a stack away, in order to share it between fibers.
#ifndef QUEUECORE_TESTS_HARNESS_FIBER_HPP
#define QUEUECORE_TESTS_HARNESS_FIBER_HPP

#include "check.h"

#include <functional>
#include <sys/mman.h>
#include <ucontext.h>
#include <utility>

// AddressSanitizer has to be told about each switch of the stack. These are null without it.
extern "C" {
// NOLINTBEGIN(bugprone-reserved-identifier)
[[gnu::weak]] void __sanitizer_start_switch_fiber(void** saved, const void* bottom, std::size_t size);
[[gnu::weak]] void __sanitizer_finish_switch_fiber(void* saved, const void** old_bottom, std::size_t* old_size);
// NOLINTEND(bugprone-reserved-identifier)
}

class Fiber {
  public:
    // Runs `work` until it first yields.
    explicit Fiber(std::function<void()> work) : work_(std::move(work)) {
        CHECK(stack_ != MAP_FAILED && getcontext(&context_) == 0);
        context_.uc_stack = {stack_, 0, stack_bytes};
        makecontext(&context_, run, 0);
        resume();
    }
    Fiber(const Fiber&) = delete;
    Fiber& operator=(const Fiber&) = delete;
    // The stack stays mapped, so that no later one gets its addresses.
    ~Fiber() { CHECK(has_ended_); }

    // Runs the fiber until it yields or ends. Call it outside any fiber.
    void resume() {
        CHECK(current == nullptr && !has_ended_);
        current = this;
        CHECK(mprotect(stack_, stack_bytes, PROT_READ | PROT_WRITE) == 0);
        switch_to(context_, scheduler);
        CHECK(mprotect(stack_, stack_bytes, PROT_NONE) == 0);
        current = nullptr;
    }

    void finish() {
        while (!has_ended_) resume();
    }

    bool has_ended() const { return has_ended_; }

    // Does nothing outside a fiber.
    static void yield() {
        if (current != nullptr) switch_to(scheduler, current->context_);
    }

  private:
    static constexpr std::size_t stack_bytes = 512 << 10;
    static inline thread_local Fiber* current = nullptr;
    static inline thread_local ucontext_t scheduler{};

    static void run() {
        finish_switch(&scheduler, nullptr);
        current->work_();
        current->has_ended_ = true;
        yield();
    }

    // AddressSanitizer intercepts swapcontext(), and then warns that it does not support it.
    static void switch_to(ucontext_t& to, ucontext_t& from) {
        void* saved = nullptr;
        volatile bool is_back = false;
        if (__sanitizer_start_switch_fiber) __sanitizer_start_switch_fiber(&saved, to.uc_stack.ss_sp, to.uc_stack.ss_size);
        getcontext(&from);
        if (!is_back) {
            is_back = true;
            setcontext(&to);
        }
        finish_switch(&from == &scheduler ? nullptr : &scheduler, saved);
    }

    // `left` receives the bounds of the previous stack.
    static void finish_switch(ucontext_t* left, void* saved) {
        if (!__sanitizer_finish_switch_fiber) return;
        const void* bottom = nullptr;
        std::size_t size = 0;
        __sanitizer_finish_switch_fiber(saved, &bottom, &size);
        if (left != nullptr) left->uc_stack = {const_cast<void*>(bottom), 0, size};
    }

    std::function<void()> work_;
    void* const stack_ = mmap(nullptr, stack_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ucontext_t context_{};
    bool has_ended_ = false;
};

#endif
