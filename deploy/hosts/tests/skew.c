// For LD_PRELOAD: adds the seconds in SKEW_FILE, which may change at any time, to the wall clock of one process.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <threads.h>
#include <time.h>

static long no_skew;
static volatile long *skew = &no_skew;
#define REAL(name) ({ static typeof(name) *real; if (!real) real = dlsym(RTLD_NEXT, #name); real; })

__attribute__((constructor)) static void map_skew(void) {
  skew = mmap(0, sizeof *skew, PROT_READ, MAP_SHARED, open(getenv("SKEW_FILE"), O_RDONLY), 0);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = REAL(clock_gettime)(clock, now);
  if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE) now->tv_sec += *skew;
  return result;
}

int timespec_get(struct timespec *now, int base) {
  clock_gettime(CLOCK_REALTIME, now);
  return base;
}

time_t time(time_t *out) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return out ? *out = now.tv_sec : now.tv_sec;
}

int gettimeofday(struct timeval *out, void *zone) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  *out = (struct timeval){now.tv_sec, now.tv_nsec / 1000};
  return 0;
}

// librdkafka waits until a time of the wall clock, which the kernel reads without the skew.
int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *until) {
  struct timespec real_until = {until->tv_sec - *skew, until->tv_nsec};
  return REAL(cnd_timedwait)(condition, mutex, &real_until);
}
