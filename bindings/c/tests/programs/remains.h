/* Counts the threads and descriptors of this process. */
#include "check.h"

#include <dirent.h>
#include <time.h>

/* The entries of a directory of /proc whose number is below `limit`. */
static int count(const char *path, long limit) {
  DIR *directory = opendir(path);
  CHECK(directory != NULL);
  int found = 0;
  for (struct dirent *entry; (entry = readdir(directory));)
    found += entry->d_name[0] != '.' && atol(entry->d_name) < limit;
  closedir(directory);
  return found;
}

/* A build together with the server keeps a socket pair from 512 on: see signal_pipe.rs. */
static int remains(void) {
  return count("/proc/self/task", 1L << 30) + count("/proc/self/fd", 512);
}

static void await_remains(int expected) {
  for (int waited_ms = 0; remains() != expected; waited_ms++) {
    CHECK(waited_ms < SOON);
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
  }
}
