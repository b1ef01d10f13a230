/* Linked into another program with --wrap=main: runs it on a thread with musl's default stack, of
 * which the caller has used a part. */
#include "check.h"

#include <pthread.h>

enum { STACK = 128 * 1024, USED = 32 * 1024 };

/* The labels keep the names when this is compiled as C++. */
int real_main(int argc, char **argv) __asm__("__real_main");
int wrap_main(int argc, char **argv) __asm__("__wrap_main");

static int argument_count;

static void *run(void *arguments) {
  volatile char used[USED];
  used[0] = 0;
  exit(real_main(argument_count, (char **)arguments) + used[0]);
}

int wrap_main(int argc, char **argv) {
  argument_count = argc;
  pthread_attr_t attributes;
  pthread_t thread;
  CHECK(pthread_attr_init(&attributes) == 0);
  CHECK(pthread_attr_setstacksize(&attributes, STACK) == 0);
  CHECK(pthread_create(&thread, &attributes, run, argv) == 0);
  return pthread_join(thread, NULL);
}
