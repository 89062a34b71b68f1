// Feeds made-up measurements to the parts of the demo that judge them, and prints the result for test_demo.py.
//   decisions warning ROOT...: each ROOT is a moment, with files as in /proc and /sys. Only processor 1 is permitted.
#include "../../cpp-example/usage/disturbance.hpp"

#include <fstream>
#include <iostream>
#include <vector>

namespace {

ProcessorTimes moment(const std::string& root) {
    ProcessorTimes times = read_processor_times({1}, root);
    std::ifstream(root + "/own_seconds") >> times.own;
    return times;
}

std::string warning(const std::vector<std::string>& roots) {
    Disturbance disturbance;
    for (std::size_t i = 1; i < roots.size(); ++i) disturbance.add(moment(roots[i - 1]), moment(roots[i]));
    return disturbance.warning();
}

} // namespace

int main(int count, char** arguments) {
    const std::vector<std::string> words(arguments + 2, arguments + count);
    std::cout << warning(words);
}
