// A thread that runs tasks in order. It stands in for one of your broker's event loops, or for the worker of a store.
#ifndef EXAMPLE_EVENT_LOOP_HPP
#define EXAMPLE_EVENT_LOOP_HPP

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>

class EventLoop {
  public:
    using Task = std::function<void()>;

    // Any thread may call it. It never waits for a task.
    void post(Task task) {
        const std::lock_guard lock(mutex_);
        tasks_.push_back(std::move(task));
        has_task_.notify_one();
    }

    // Waits for the tasks that were posted until now. Later ones never run.
    void stop() {
        post(nullptr);
        thread_.join();
    }

  private:
    Task next() {
        std::unique_lock lock(mutex_);
        has_task_.wait(lock, [this] { return !tasks_.empty(); });
        Task task = std::move(tasks_.front());
        tasks_.pop_front();
        return task;
    }

    std::mutex mutex_;
    std::condition_variable has_task_;
    std::deque<Task> tasks_;
    // A task runs and is destroyed without the mutex: either can make queuecore post another one.
    std::thread thread_{[this] {
        while (const Task task = next()) task();
    }};
};

#endif
