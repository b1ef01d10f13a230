/* Closing a client releases no lock whose work may be running, and limits end a lock. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>
#include <stdatomic.h>

static quorate_client_t *rival;
static quorate_hold_options_t hold;

static bool is_held(const char *name) {
  quorate_lock_t *lock = NULL;
  quorate_code_t code = quorate_try_lock(rival, name, NULL, SOON, NULL, &lock, NULL);
  CHECK(code == QUORATE_OK || code == QUORATE_CONFLICT);
  quorate_lock_free(&lock);
  return code == QUORATE_CONFLICT;
}

static quorate_lock_t *acquire(quorate_client_t *client, const char *name) {
  quorate_lock_t *lock = NULL;
  OK(quorate_lock(client, name, &hold, SOON, NULL, &lock, &error));
  return lock;
}

/* The loss is signalled first, and the lock passes on when its work has ended. */
static void outlasts_its_loss(quorate_lock_t *lock) {
  bool lost = false;
  OK(quorate_lock_wait_lost(lock, SOON, NULL, &lost, &error));
  CHECK(lost && is_held(quorate_lock_name(lock)));
  FAILS(QUORATE_LOCK_LOST, quorate_lock_unlock(lock, SOON, NULL, &error));
  quorate_lock_t *next = NULL;
  OK(quorate_lock(rival, quorate_lock_name(lock), NULL, SOON, NULL, &next, &error));
  quorate_lock_free(&next);
  quorate_lock_free(&lock);
}

static void *close_with_own_lock(void *client) {
  quorate_lock_t *own = acquire(client, "own"), *unmarked = acquire(client, "unmarked");
  quorate_lock_release_at_close(own);
  OK(quorate_client_close(client, SOON, NULL, &error));
  CHECK(!is_held("own"));
  quorate_lock_free(&own);
  outlasts_its_loss(unmarked);
  return NULL;
}

static void *acquire_and_end(void *client) { return acquire(client, "passed-on"); }

static void closing(quorate_client_t *client) {
  quorate_lock_t *busy = acquire(client, "busy");
  pthread_t acquirer, closer;
  void *passed_on = NULL;
  CHECK(pthread_create(&acquirer, NULL, acquire_and_end, client) == 0);
  CHECK(pthread_join(acquirer, &passed_on) == 0);
  CHECK(pthread_create(&closer, NULL, close_with_own_lock, client) == 0);
  CHECK(pthread_join(closer, NULL) == 0);
  outlasts_its_loss(busy);
  outlasts_its_loss(passed_on);
  quorate_client_free(&client);
}

static atomic_bool healthy = true;

static void report(const quorate_event_t *event, void *check) {
  CHECK(event->kind == QUORATE_EVENT_CHECK);
  quorate_hold_check_report(check, healthy);
}

static void limits(void) {
  quorate_lock_t *lock = NULL;
  hold.max_hold_ms = -2;
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_lock(rival, "long", &hold, SOON, NULL, &lock, &error));
  hold.max_hold_ms = 1;
  outlasts_its_loss(acquire(rival, "long"));
  hold.max_hold_ms = 0;

  quorate_queue_t *queue = open_queue();
  quorate_hold_check_t *check = NULL;
  OK(quorate_hold_check_open(10, queue, NULL, &check, &error));
  OK(quorate_queue_dispatch(queue, report, check, &error));
  hold.check = check;
  lock = acquire(rival, "sick");
  healthy = false;
  outlasts_its_loss(lock);
  FAILS(QUORATE_FAILED_PRECONDITION,
        quorate_try_lock(rival, "free", &hold, SOON, NULL, &lock, &error));
  OK(quorate_queue_close(queue, &error));
  quorate_queue_free(&queue);
  quorate_hold_check_free(&check);
}

struct leader {
  quorate_cancel_t *cancel;
  int turns;
};

/* The first turn is lost, the second fails, the third succeeds, and the fourth is cancelled. */
static int32_t lead(quorate_leadership_t *leadership, void *data) {
  struct leader *leader = data;
  size_t size = 0;
  const char *key = quorate_leadership_key(leadership, &size);
  bool lost = false;
  switch (++leader->turns) {
  case 1:
    OK(quorate_delete(rival, key, size, false, SOON, NULL, NULL, &error));
    return quorate_leadership_put(leadership, "k", 1, "", 0, NULL, SOON, NULL, NULL, NULL);
  case 2:
    return QUORATE_CONFLICT;
  case 3:
    return QUORATE_OK;
  default:
    quorate_cancel_fire(leader->cancel);
    OK(quorate_leadership_wait_lost(leadership, SOON, NULL, &lost, &error));
    CHECK(lost && is_held("leader"));
    return QUORATE_OK;
  }
}

static void leading(void) {
  struct leader leader = {NULL, 0};
  OK(quorate_cancel_open(&leader.cancel, &error));
#define RUN(job)                                                                                   \
  quorate_run_as_leader(rival, "leader", "me", 2, &hold, leader.cancel, job, &leader, &error)
  FAILS(QUORATE_INVALID_ARGUMENT, RUN(NULL));
  FAILS(QUORATE_CONFLICT, RUN(lead));
  OK(RUN(lead));
  FAILS(QUORATE_CANCELLED, RUN(lead));
  CHECK(leader.turns == 4 && !is_held("leader"));
  quorate_cancel_free(&leader.cancel);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate_hold_options_init(&hold, sizeof hold);
  hold.ttl_ms = 600000;
  rival = open_client(argv[1]);
  closing(open_client(argv[1]));
  leading();
  limits();
  close_client(&rival);
  return 0;
}
