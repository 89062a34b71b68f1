// A thread that runs tasks in order. It stands in for one of your broker's event loops, or for the worker of a store.
#ifndef EXAMPLE_EVENT_LOOP_HPP
#define EXAMPLE_EVENT_LOOP_HPP

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <future>
#include <mutex>
#include <thread>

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

    // Runs `on_timer` every 10 ms from now on, even while the loop is busy.
    void start_timer(Task on_timer) {
        post([this, on_timer = std::move(on_timer)] { on_timer_ = on_timer; });
    }

    // Waits for the tasks that were posted until now. Later ones never run.
    void stop() {
        if (!thread_.joinable()) return;
        post(nullptr);
        thread_.join();
    }

  private:
    using Clock = std::chrono::steady_clock;

    Task next() {
        std::unique_lock lock(mutex_);
        const auto has_task = [this] { return !tasks_.empty(); };
        if (on_timer_ && (Clock::now() >= timer_due_ || !has_task_.wait_until(lock, timer_due_, has_task))) {
            return [this] {
                on_timer_();
                timer_due_ = Clock::now() + std::chrono::milliseconds(10);
            };
        }
        has_task_.wait(lock, has_task);
        Task task = std::move(tasks_.front());
        tasks_.pop_front();
        return task;
    }

    Task on_timer_; // only the loop's thread uses the timer
    Clock::time_point timer_due_;
    std::mutex mutex_;
    std::condition_variable has_task_;
    std::deque<Task> tasks_;
    // A task runs and is destroyed without the mutex: either can make queuecore post another one.
    std::thread thread_{[this] {
        while (const Task task = next()) task();
    }};
};

#endif
