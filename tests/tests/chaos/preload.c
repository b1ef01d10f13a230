/* Loaded before the C library into a process under test, for what nothing else can do to it from outside. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

/* With SIMULATION_SEED, all randomness follows from it: that of hash tables, of tokio's choices, of openraft's
 * timeouts. Each thread has its own sequence (Knuth's generator of MMIX), so none depends on another's speed. */
ssize_t getrandom(void *buffer, size_t length, unsigned flags) {
  static _Thread_local uint64_t state;
  const char *seed = getenv("SIMULATION_SEED");
  if (!seed) return syscall(SYS_getrandom, buffer, length, flags);
  state += strtoull(seed, NULL, 10);
  for (size_t i = 0; i < length; i++) {
    state = state * 6364136223846793005u + 1442695040888963407u;
    ((uint8_t *)buffer)[i] = (uint8_t)(state >> 56);
  }
  return (ssize_t)length;
}

/* With CLOCK_STEP_FILE, the time of day is off by the seconds that file holds at the moment, as an int64_t. */
static const volatile int64_t *step;
/* With SYNC_DELAY_FILE, each sync takes the milliseconds that file holds at the moment; it hangs while they are negative. */
static const volatile int64_t *sync_delay;
static int (*real_clock)(clockid_t, struct timespec *);

static const volatile int64_t *map_setting(const char *variable) {
  const char *path = getenv(variable);
  if (!path) return NULL;
  int file = open(path, O_RDONLY);
  void *mapped = mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, file, 0);
  if (mapped == MAP_FAILED) abort();
  close(file);
  return mapped;
}

__attribute__((constructor)) static void set_up(void) {
  *(void **)&real_clock = dlsym(RTLD_NEXT, "clock_gettime");
  step = map_setting("CLOCK_STEP_FILE");
  sync_delay = map_setting("SYNC_DELAY_FILE");
}

static int delayed_sync(long call, int file) {
  for (int64_t waited = 0; sync_delay && (*sync_delay < 0 || waited < *sync_delay); waited += 10) usleep(10000);
  return (int)syscall(call, file);
}

int fsync(int file) { return delayed_sync(SYS_fsync, file); }
int fdatasync(int file) { return delayed_sync(SYS_fdatasync, file); }

int clock_gettime(clockid_t clock, struct timespec *time) {
  int failed = real_clock ? real_clock(clock, time) : (int)syscall(SYS_clock_gettime, clock, time);
  if (!failed && step && clock == CLOCK_REALTIME) time->tv_sec += *step;
  return failed;
}

/* OpenSSL checks certificates by this one. */
time_t time(time_t *seconds) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (seconds) *seconds = now.tv_sec;
  return now.tv_sec;
}
