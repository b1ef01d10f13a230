/* pthread_cancel() takes effect after a call of the library, and never inside one. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>

static quorate_client_t *client;
static quorate_cancel_t *cancel;
static bool has_returned;

static int32_t lead(quorate_leadership_t *leadership, void *user_data) {
  (void)leadership;
  (void)user_data;
  pthread_testcancel();
  return QUORATE_OK;
}

/* With a pending cancellation, any cancellation point in these calls would act. */
static void *call_everything(void *server) {
  CHECK(pthread_cancel(pthread_self()) == 0);
  quorate_client_t *own = open_client(server);
  quorate_queue_t *events = open_queue();
  quorate_cancel_t *handle = NULL;
  quorate_event_t *event = NULL;
  OK(quorate_cancel_open(&handle, &error));
  OK(quorate_put(own, TEXT("k"), TEXT("v"), NULL, SOON, handle, NULL, &error));
  OK(quorate_run_as_leader(own, "chief", TEXT("a"), NULL, NULL, lead, NULL, &error));
  FAILS(QUORATE_TIMEOUT, quorate_queue_next(events, 1, handle, &event, &error));
  quorate_cancel_fire(handle);
  quorate_cancel_reset(handle);
  quorate_cancel_free(&handle);
  quorate_queue_free(&events);
  close_client(&own);
  has_returned = true;
  pthread_testcancel();
  return NULL;
}

static void *wait_for_lock(void *unused) {
  quorate_lock_t *lock = NULL;
  FAILS(QUORATE_CANCELLED, quorate_lock(client, "taken", NULL, -1, cancel, &lock, &error));
  has_returned = true;
  pthread_testcancel();
  return unused;
}

static void join_cancelled(pthread_t thread) {
  void *result;
  CHECK(pthread_join(thread, &result) == 0 && result == PTHREAD_CANCELED && has_returned);
  has_returned = false;
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  pthread_t thread;
  CHECK(pthread_create(&thread, NULL, call_everything, argv[1]) == 0);
  join_cancelled(thread);

  client = open_client(argv[1]);
  quorate_lock_t *held = NULL;
  OK(quorate_cancel_open(&cancel, &error));
  OK(quorate_lock(client, "taken", NULL, SOON, NULL, &held, &error));
  CHECK(pthread_create(&thread, NULL, wait_for_lock, NULL) == 0);
  CHECK(pthread_cancel(thread) == 0);
  quorate_cancel_fire(cancel);
  join_cancelled(thread);

  /* A call leaves the thread's own setting as it was. */
  int state;
  CHECK(pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &state) == 0);
  CHECK(state == PTHREAD_CANCEL_ENABLE);
  quorate_lock_free(&held);
  CHECK(pthread_setcancelstate(PTHREAD_CANCEL_ENABLE, &state) == 0);
  CHECK(state == PTHREAD_CANCEL_DISABLE);
  quorate_cancel_free(&cancel);
  close_client(&client);
  return 0;
}
