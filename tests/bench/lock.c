/* Prints the seconds to acquire and to release an uncontended lock, one line per lock. */
#define _DEFAULT_SOURCE
#include "measure.h"

enum { LOCKS = 1000 };

int main(int argc, char **argv) {
  if (argc != 2) {
    fprintf(stderr, "usage: %s HOST:PORT\n", argv[0]);
    return EXIT_FAILURE;
  }
  quorate_error_t *error = NULL;
  quorate_client_t *client = connected(argv[1]);
  double acquired[LOCKS], released[LOCKS];
  for (int count = 0; count < LOCKS; count++) {
    quorate_lock_t *lock = NULL;
    double began = nanoseconds();
    must(quorate_lock(client, "bench/alone", NULL, QUORATE_NO_LIMIT, NULL, &lock, &error), &error);
    double held = nanoseconds();
    must(quorate_lock_unlock(lock, QUORATE_NO_LIMIT, NULL, &error), &error);
    acquired[count] = held - began;
    released[count] = nanoseconds() - held;
    quorate_lock_free(&lock);
  }
  for (int count = 0; count < LOCKS; count++) {
    printf("%.9f %.9f\n", acquired[count] / 1e9, released[count] / 1e9);
  }
  close_client(&client);
  return EXIT_SUCCESS;
}
