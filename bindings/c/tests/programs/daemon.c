/* A daemon whose parent has used the library closes all descriptors, reuses their numbers as its
 * second argument says, and opens a client. */
#define _GNU_SOURCE
#include "check.h"

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum { REUSED = 64 };

struct handles {
  quorate_client_t *client;
  quorate_queue_t *queue;
  quorate_cancel_t *cancel;
  quorate_watch_t *watch;
};

static struct handles use_library(const char *server) {
  struct handles h = {.client = open_client(server), .queue = open_queue()};
  OK(quorate_cancel_open(&h.cancel, &error));
  OK(quorate_watch_service(h.client, "shop", h.queue, NULL, &h.watch, &error));
  quorate_event_t *event = next_event(h.queue);
  quorate_event_free(&event);
  OK(quorate_put(h.client, TEXT("k"), TEXT("v"), NULL, SOON, h.cancel, NULL, &error));
  return h;
}

static void free_handles(struct handles *h) {
  quorate_cancel_fire(h->cancel);
  quorate_cancel_free(&h->cancel);
  quorate_watch_free(&h->watch);
  quorate_queue_free(&h->queue);
  quorate_client_free(&h->client);
}

static void run_daemon(const char *server, const char *reuse) {
  bool sockets = !strcmp(reuse, "sockets"), files = !strcmp(reuse, "files");
  struct handles inherited = use_library(server);
  /* daemon(3) ends its parent with _exit(). */
  CHECK(daemon(0, 1) == 0);
  if (fork() != 0) exit(0);
  /* The harness cannot kill a process in another session. */
  alarm(240);
  for (int fd = sockets || files ? 3 : 0; fd < 1024; fd++) close(fd);

  int own[REUSED];
  for (int i = 0; sockets && i < REUSED; i += 2) {
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, &own[i]) == 0);
    CHECK(write(own[i], "x", 1) == 1 && write(own[i + 1], "x", 1) == 1);
  }
  for (int i = 0; files && i < REUSED; i++) own[i] = open("/dev/null", O_RDWR);

  struct handles fresh = use_library(server);
  free_handles(&inherited);
  OK(quorate_client_connected(fresh.client, SOON, fresh.cancel, &error));
  close_client(&fresh.client);
  free_handles(&fresh);

  /* None of them was read, written or closed. */
  char bytes[2];
  for (int i = 0; (sockets || files) && i < REUSED; i++)
    CHECK(read(own[i], bytes, sizeof bytes) == (sockets ? 1 : 0));
  exit(0);
}

int main(int argc, char **argv) {
  CHECK(argc == 3);
  CHECK(prctl(PR_SET_CHILD_SUBREAPER, 1) == 0);
  if (fork() == 0) run_daemon(argv[1], argv[2]);
  for (int generation = 0; generation < 3; generation++) {
    int status;
    CHECK(wait(&status) > 0 && status == 0);
  }
  return 0;
}
