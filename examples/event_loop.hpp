// A thread that runs tasks in order, and a timer ahead of them. It stands in for one of your broker's event loops, or
// for the worker of a store.
#ifndef EXAMPLE_EVENT_LOOP_HPP
#define EXAMPLE_EVENT_LOOP_HPP

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <future>
#include <mutex>
#include <thread>

namespace example {

class EventLoop {
  public:
    using Task = std::function<void()>;

    ~EventLoop() { stop(); }

    // Any thread may call it. It never waits for a task.
    void post(Task task) {
        const std::lock_guard lock(mutex_);
        tasks_.push_back(std::move(task));
        has_task_.notify_one();
    }

    // Runs a task on the loop, and waits for its result. Only other threads may call it, and only before stop().
    template <typename Work>
    auto call(Work work) {
        const auto task = std::make_shared<std::packaged_task<decltype(work())()>>(std::move(work));
        auto result = task->get_future();
        post([task] { (*task)(); });
        return result.get();
    }

    // Runs `on_timer` on the loop with pauses of 10 ms, ahead of any waiting tasks. Call it at most once, before stop().
    //
    // The timer sleeps on its own thread, because a timed wait on a std::condition_variable uses the wall clock on musl
    // and before glibc 2.30. Setting that clock back would suspend the timer.
    void start_timer(Task on_timer) {
        timer_ = std::thread([this, on_timer = std::move(on_timer)] {
            while (!is_stopping_) {
                call_first(on_timer);
                std::this_thread::sleep_for(std::chrono::milliseconds(10));
            }
        });
    }

    // Waits for the tasks that were posted until now. No task runs after it has returned.
    void stop() {
        if (!thread_.joinable()) return;
        is_stopping_ = true;
        if (timer_.joinable()) timer_.join(); // first, because it may be waiting for the loop
        post(nullptr);
        thread_.join();
    }

  private:
    void call_first(const Task& task) {
        const auto done = std::make_shared<std::promise<void>>();
        const std::future<void> is_done = done->get_future();
        std::unique_lock lock(mutex_);
        tasks_.emplace_front([&task, done] {
            task();
            done->set_value();
        });
        has_task_.notify_one();
        lock.unlock();
        is_done.wait();
    }

    Task next() {
        std::unique_lock lock(mutex_);
        has_task_.wait(lock, [this] { return !tasks_.empty(); });
        Task task = std::move(tasks_.front());
        tasks_.pop_front();
        return task;
    }

    std::atomic<bool> is_stopping_{false};
    std::thread timer_;
    std::mutex mutex_;
    std::condition_variable has_task_;
    std::deque<Task> tasks_;
    // A task runs and is destroyed without the mutex: either can make queuecore post another one.
    std::thread thread_{[this] {
        while (const Task task = next()) task();
    }};
};

} // namespace example

#endif
