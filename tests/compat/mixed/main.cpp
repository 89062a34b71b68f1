// Runs the steps in each combination of the two builds. In the first and the last, the builds share no object, and only the loader
// mixes their inline functions.
#include "steps.hpp"

int main() {
    for (unsigned combination = 0; combination < 1U << steps_of_today.size(); ++combination) {
        Objects* objects = nullptr;
        for (unsigned step = 0; step < steps_of_today.size(); ++step) {
            const Steps& build = (combination >> step) % 2 == 0 ? steps_of_release : steps_of_today;
            build[step](objects);
        }
    }
}
