/* The C programs' settings, and their record of work. judge.py describes the lines. */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define SETTING(name) getenv("HOLDER_" #name)
#define IS(name, value) (strcmp(SETTING(name), value) == 0)
#define PAUSE_US 50000

static int steps;
static _Thread_local int turn;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

/* Uses no stream, since exit() on another thread could flush a line twice. */
static void note(const char *event, const char *detail) {
  char line[512];
  snprintf(line, sizeof line, "%f %s %d %s %s\n", now(), SETTING(PROGRAM), turn, event, detail);
  if (write(steps, line, strlen(line)) < 0) abort();
}
