/* Closing a client closes its connection, also while the program keeps the handle. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <sys/socket.h>
#include <time.h>

static int tcp_sockets(void) {
  int count = 0;
  for (int fd = 3; fd < 256; fd++) {
    struct sockaddr_storage address;
    socklen_t size = sizeof address;
    count += !getsockname(fd, (struct sockaddr *)&address, &size) && address.ss_family == AF_INET;
  }
  return count;
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  int inherited = tcp_sockets();
  quorate_client_t *client = open_client(argv[1]);
  quorate_lock_t *lock = NULL;
  quorate_registration_t *instance = NULL;
  OK(quorate_lock(client, "ledger", NULL, SOON, NULL, &lock, &error));
  OK(quorate_register(client, "shop", "10.0.0.1:80", NULL, SOON, NULL, &instance, &error));
  CHECK(tcp_sockets() > inherited);
  OK(quorate_client_close(client, SOON, NULL, &error));
  for (int waited_ms = 0; tcp_sockets() > inherited; waited_ms += 10) {
    CHECK(waited_ms < SOON);
    nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);
  }
  quorate_registration_free(&instance);
  quorate_lock_free(&lock);
  quorate_client_free(&client);
  return 0;
}
