/* The connection's state, and where notices go. */
#define _GNU_SOURCE
#include "check.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <sys/wait.h>
#include <unistd.h>

static void connection_states(const char *server) {
  quorate_client_t *client = open_client(server);
  CHECK(quorate_client_connection_state(client) == QUORATE_CONNECTION_IDLE);
  OK(quorate_client_connected(client, SOON, NULL, &error));
  CHECK(quorate_client_connection_state(client) == QUORATE_CONNECTION_CONNECTED);
  close_client(&client);
  CHECK(quorate_client_connection_state(NULL) == QUORATE_CONNECTION_CLOSED);

  /* A bound socket that does not listen refuses connections. */
  int refusing = socket(AF_INET, SOCK_STREAM, 0);
  struct sockaddr_in bound = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
  socklen_t size = sizeof bound;
  CHECK(bind(refusing, (struct sockaddr *)&bound, size) == 0);
  CHECK(getsockname(refusing, (struct sockaddr *)&bound, &size) == 0);
  char address[32];
  snprintf(address, sizeof address, "127.0.0.1:%d", ntohs(bound.sin_port));
  client = open_client(address);
  while (quorate_client_connection_state(client) != QUORATE_CONNECTION_DISCONNECTED)
    CHECK(quorate_client_connected(client, 100, NULL, NULL) != QUORATE_OK);
  close_client(&client);
}

/* Has one client replace the instance of another, and looks for the notice on standard error. */
static bool prints_eviction(const char *server) {
  int original = dup(STDERR_FILENO), captured[2];
  CHECK(pipe2(captured, O_NONBLOCK) == 0 && dup2(captured[1], STDERR_FILENO) >= 0);
  quorate_client_t *clients[2];
  quorate_registration_t *instances[2];
  for (int i = 0; i < 2; i++) {
    clients[i] = open_client(server);
    OK(quorate_register(clients[i], "shop", "127.0.0.1:80", NULL, SOON, NULL, &instances[i],
                        &error));
  }
  quorate_queue_t *queue = open_queue();
  quorate_watch_t *watch = NULL;
  OK(quorate_registration_notify(instances[0], queue, NULL, &watch, &error));
  CHECK(next_event(queue)->kind == QUORATE_EVENT_EVICTED);
  for (int i = 0; i < 2; i++) close_client(&clients[i]);
  CHECK(dup2(original, STDERR_FILENO) >= 0);
  char text[1024] = {0};
  return read(captured[0], text, sizeof text - 1) > 0 && strstr(text, "quorate: warning: instance");
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  const char *server = argv[1];
  CHECK(prints_eviction(server));

  quorate_queue_t *log = open_queue();
  OK(quorate_log(log, QUORATE_LOG_WARN, &error));
  CHECK(!prints_eviction(server));
  while (strcmp(next_event(log)->log->target, "quorate::notice")) continue;
  if (fork() == 0) exit(!prints_eviction(server));
  int status;
  CHECK(wait(&status) > 0 && status == 0);

  /* This one is unread when the queue is closed. */
  CHECK(!prints_eviction(server));
  quorate_queue_free(&log);
  CHECK(prints_eviction(server));
  OK(quorate_log(NULL, QUORATE_LOG_OFF, &error));
  CHECK(!prints_eviction(server));

  connection_states(server);
  return 0;
}
