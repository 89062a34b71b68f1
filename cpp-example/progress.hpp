// Shows the progress of a long run on standard error. A short run prints nothing.
#pragma once

#include <chrono>
#include <string>

class Progress {
  public:
    explicit Progress(std::string label);
    Progress(const Progress&) = delete;
    Progress& operator=(const Progress&) = delete;
    ~Progress();

    // `done` ranges from 0 to 1. This function reads the clock, so do not call it per message.
    void update(double done);

  private:
    std::string label_;
    std::chrono::steady_clock::time_point next_;
};
