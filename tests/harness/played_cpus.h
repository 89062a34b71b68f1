/* Lets a test say on which processor the library finds a thread. For C with _GNU_SOURCE, and C++. */
#ifndef PLAYED_CPUS_H
#define PLAYED_CPUS_H

#include "check.h"

#include <sched.h>
#include <string.h>
#include <unistd.h>

/* On aarch64, each thread reuses its CPU number for a while, so the library does not see every simulated move. */
#ifdef __aarch64__
#define CACHES_CPU_NUMBER 1
#else
#define CACHES_CPU_NUMBER 0
#endif

static int (*played_cpu)(void);

/* Replaces the function of the C library. */
int sched_getcpu(void) { return played_cpu ? played_cpu() : 0; } // NOLINT(misc-definitions-in-headers): one file per program

/* Starts the program anew without rseq, so that the library calls sched_getcpu(). */
static inline void play_cpus(char **arguments, int (*cpu)(void)) {
    const char *without_rseq = "glibc.pthread.rseq=0", *tunables = getenv("GLIBC_TUNABLES");
    if (!tunables || strcmp(tunables, without_rseq) != 0) {
        CHECK(setenv("GLIBC_TUNABLES", without_rseq, 1) == 0 && execv(arguments[0], arguments) == 0);
    }
    played_cpu = cpu;
}

#endif
