// Shows on standard error how far a long run has come. A short one shows nothing.
#pragma once

#include <chrono>
#include <string>

class Progress {
  public:
    explicit Progress(std::string label);
    Progress(const Progress&) = delete;
    Progress& operator=(const Progress&) = delete;
    ~Progress();

    // `done` is from 0 to 1. Reads the clock, so it is not for each message.
    void update(double done);

  private:
    std::string label_;
    std::chrono::steady_clock::time_point next_;
};
