// Rust's standard library imports ProcessPrng, which Wine 8 lacks. wine.sh adds this library to its Wine prefix.
// It needs no header of Windows, so that clang-tidy can check it on Linux.
#include <stddef.h>
#include <stdint.h>

// RtlGenRandom, by the name under which advapi32.dll exports it.
unsigned char SystemFunction036(void* bytes, uint32_t size);

int ProcessPrng(unsigned char* bytes, size_t size) { return SystemFunction036(bytes, (uint32_t)size); }
