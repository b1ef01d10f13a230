/* Stored data has fixed ports of loopback, such as those of a cluster's members, where a test
 * cannot listen. Preloaded, this sends the connections to port N to the port in the variable
 * MOVED_PORT_N. */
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
