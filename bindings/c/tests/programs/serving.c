/* A server's registration and drain: blocking, polled by an event loop, and as an operation. */
#define _POSIX_C_SOURCE 200809L
#include <poll.h>
#include <time.h>

#include "check.h"

static int64_t now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void await_instances(quorate_client_t *client, size_t wanted) {
  for (int64_t began = now_ms();; poll(NULL, 0, 10)) {
    quorate_view_t *view = NULL;
    OK(quorate_discover(client, "shop", SOON, NULL, &view, &error));
    size_t count = view->instance_count;
    quorate_view_free(&view);
    if (count == wanted) return;
    CHECK(now_ms() - began < SOON);
  }
}

static quorate_serving_t *serve(quorate_client_t *client) {
  quorate_serving_t *serving = NULL;
  OK(quorate_serving_open(client, "shop", "127.0.0.1:80", NULL, &serving, &error));
  await_instances(client, 1);
  return serving;
}

static void blocking(quorate_client_t *client) {
  quorate_serving_t *serving = serve(client);
  quorate_registration_t *registration = NULL;
  OK(quorate_serving_registered(serving, SOON, NULL, &registration, &error));
  CHECK(strcmp(quorate_registration_address(registration), "127.0.0.1:80") == 0);
  quorate_registration_free(&registration);
  OK(quorate_serving_registered(serving, SOON, NULL, &registration, &error));
  CHECK(quorate_registration_revision(registration) > 0);
  quorate_registration_free(&registration);

  int64_t last_call = now_ms();
  CHECK(!quorate_serving_note_call(serving));
  OK(quorate_serving_drain(serving, SOON, NULL, &error));
  CHECK(now_ms() - last_call >= 990);
  await_instances(client, 0);
  OK(quorate_serving_drain(serving, 0, NULL, &error));
  OK(quorate_serving_registered(serving, SOON, NULL, &registration, &error));
  CHECK(registration == NULL);
  quorate_serving_free(&serving);
  CHECK(serving == NULL);
}

/* The calls that arrive while the loop is stalled prolong the drain. */
static void polled(quorate_client_t *client) {
  quorate_serving_t *serving = serve(client);
  int64_t began = now_ms();
  FAILS(QUORATE_TIMEOUT, quorate_serving_drain(serving, 0, NULL, &error));
  await_instances(client, 0);
  poll(NULL, 0, 400);
  int64_t last_call = now_ms();
  CHECK(quorate_serving_note_call(serving));
  while (quorate_serving_drain(serving, 0, NULL, NULL) != QUORATE_OK) {
    CHECK(now_ms() - began < SOON);
    poll(NULL, 0, 50);
  }
  CHECK(now_ms() - last_call >= 990 || now_ms() - began >= 3000);
  quorate_serving_free(&serving);
}

static void as_operation(quorate_client_t *client) {
  quorate_serving_t *serving = serve(client);
  quorate_queue_t *queue = open_queue();
  quorate_cancel_t *operation = NULL;
  OK(quorate_operation_open(queue, NULL, &operation, &error));
  CHECK(quorate_serving_drain(serving, SOON, operation, NULL) == QUORATE_PENDING);
  quorate_event_t *event = next_event(queue);
  OK(quorate_operation_finish(operation, &error));
  await_instances(client, 0);
  quorate_event_free(&event);
  quorate_cancel_free(&operation);
  quorate_queue_free(&queue);
  quorate_serving_free(&serving);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate_client_t *client = open_client(argv[1]);
  blocking(client);
  polled(client);
  as_operation(client);

  quorate_serving_t *serving = serve(client);
  quorate_serving_free(&serving);
  await_instances(client, 0);

  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_serving_open(client, "no name", "80", NULL, &serving, &error));
  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_serving_open(client, "shop", "a b", NULL, &serving, &error));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_serving_drain(NULL, 0, NULL, &error));
  CHECK(!quorate_serving_note_call(NULL));
  close_client(&client);
  return 0;
}
