// For LD_PRELOAD: shifts one process's wall clock by the seconds in the file SHIFTED_CLOCK_FILE, a native int64.
// The machine's clock and the monotonic clocks stay as they are. It is C23, the default of GCC 16.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

static int (*true_clock)(clockid_t, struct timespec *);
static const volatile int64_t *seconds_ahead;

[[gnu::constructor]] static void load() {
    true_clock = dlsym(RTLD_NEXT, "clock_gettime");

    FILE *file = fopen(getenv("SHIFTED_CLOCK_FILE"), "r");
    if (!file) abort();

    seconds_ahead = mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, fileno(file), 0);
    if (seconds_ahead == MAP_FAILED) abort();
    fclose(file);
}

int clock_gettime(clockid_t id, struct timespec *reading) {
    if (true_clock(id, reading) != 0) return -1;

    if (id == CLOCK_REALTIME) reading->tv_sec += *seconds_ahead;
    return 0;
}
