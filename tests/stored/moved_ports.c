/* The members of a stored cluster know each other at ports 1 to 3 of loopback, where a test cannot listen.
 * Preloaded, this sends their connections to the ports in the variables MOVED_PORT_1 to MOVED_PORT_3. */
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int connect(int fd, const struct sockaddr *address, socklen_t length) {
  if (address->sa_family != AF_INET) return (int)syscall(SYS_connect, fd, address, length);
  struct sockaddr_in target = *(const struct sockaddr_in *)address;
  char name[32];
  snprintf(name, sizeof name, "MOVED_PORT_%d", ntohs(target.sin_port));
  const char *moved = getenv(name);
  if (moved) target.sin_port = htons((uint16_t)atoi(moved));
  return (int)syscall(SYS_connect, fd, &target, length);
}
