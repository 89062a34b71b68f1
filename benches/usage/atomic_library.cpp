#include "atomic_library.hpp"

void AtomicInLibrary::increase(std::int64_t bytes) { counter_.increase(bytes); }
void AtomicInLibrary::decrease(std::int64_t bytes) { counter_.decrease(bytes); }
int AtomicInLibrary::percent() const { return counter_.percent(); }
bool AtomicInLibrary::is_full() const { return counter_.is_full(); }
