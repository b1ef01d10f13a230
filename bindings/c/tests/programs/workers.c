/* Delayed items, and the calls that run a job for each item or scheduled time. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

#define DAY 86400000
#define LANES 3

static quorate_client_t *client;
static quorate_cancel_t *stop;
static atomic_int calls;

static quorate_work_queue_t *open_work_queue(const char *name) {
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.max_deliveries = 2;
  quorate_work_queue_t *queue = NULL;
  OK(quorate_work_queue_open(client, name, &options, &queue, &error));
  quorate_cancel_reset(stop);
  calls = 0;
  return queue;
}

static void put(quorate_work_queue_t *queue, const char *value) {
  OK(quorate_work_queue_put(queue, TEXT(value), NULL, SOON, NULL, NULL, &error));
}

static void close_with_counts(quorate_work_queue_t *queue, uint64_t delayed, uint64_t dead) {
  quorate_work_queue_status_t *status = NULL;
  OK(quorate_work_queue_status(queue, SOON, NULL, &status, &error));
  CHECK(status->ready == 0 && status->claimed == 0);
  CHECK(status->delayed == delayed && status->dead == dead);
  quorate_work_queue_status_free(&status);
  quorate_work_queue_free(&queue);
}

static void delays(void) {
  quorate_work_queue_t *queue = open_work_queue("delays");
  quorate_work_item_options_t options;
  quorate_work_item_options_init(&options, sizeof options);
  options.delay_ms = -1;
  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_work_queue_put(queue, TEXT("never"), &options, SOON, NULL, NULL, &error));
  options.delay_ms = DAY;
  OK(quorate_work_queue_put(queue, TEXT("tomorrow"), &options, SOON, NULL, NULL, &error));
  /* The struct of a program that was built with the header of 0.4.0. */
  options.struct_size = offsetof(quorate_work_item_options_t, delay_ms);
  OK(quorate_work_queue_put(queue, TEXT("now"), &options, SOON, NULL, NULL, &error));

  quorate_lock_t *claim = NULL;
  quorate_work_item_t *item = NULL;
  OK(quorate_work_queue_claim(queue, SOON, NULL, &claim, &item, &error));
  CHECK(strcmp(item->value, "now") == 0 && item->last_error == NULL);
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_claim_release(claim, -2, "no", SOON, NULL, &error));
  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_claim_release(claim, INT64_MAX, "no", SOON, NULL, &error));
  OK(quorate_claim_release(claim, 1, "busy", SOON, NULL, &error));
  quorate_lock_free(&claim);
  quorate_work_item_free(&item);
  OK(quorate_work_queue_claim(queue, SOON, NULL, &claim, &item, &error));
  CHECK(item->deliveries == 2 && strcmp(item->last_error, "busy") == 0);
  OK(quorate_claim_ack(claim, SOON, NULL, &error));
  quorate_lock_free(&claim);
  quorate_work_item_free(&item);
  close_with_counts(queue, 1, 0);
}

/* Ends each item as its value says. The seventh call is the last. */
static int32_t obey(quorate_lock_t *claim, const quorate_work_item_t *item, void *data) {
  CHECK(data == &calls);
  if (++calls == 7) quorate_cancel_fire(stop);
  if (strcmp(item->value, "ack") == 0) return quorate_claim_ack(claim, SOON, NULL, NULL);
  if (strcmp(item->value, "release") == 0) {
    return quorate_claim_release(claim, DAY, NULL, SOON, NULL, NULL);
  }
  if (strcmp(item->value, "code") == 0) return QUORATE_CONFLICT;
  quorate_job_set_error(claim, NULL);
  quorate_job_set_error(claim, "not UTF-8: \xff");
  return strcmp(item->value, "text") == 0 ? -1 : QUORATE_OK;
}

static void outcomes(void) {
  quorate_work_queue_t *queue = open_work_queue("outcomes");
  const char *values[] = {"code", "text", "ack", "release", "ok"};
  for (size_t i = 0; i < 5; i++) put(queue, values[i]);
  quorate_work_run_options_t options;
  quorate_work_run_options_init(&options, sizeof options);
  options.retry_delay_ms = 0;
  OK(quorate_work_queue_run(queue, &options, stop, obey, &calls, &error));
  CHECK(calls == 7);
  quorate_work_item_list_t *dead = NULL;
  OK(quorate_work_queue_dead_letters(queue, 10, SOON, NULL, &dead, &error));
  CHECK(dead->item_count == 2);
  CHECK(strcmp(dead->items[0]->last_error, "the job returned 4 (conflict)") == 0);
  CHECK(strcmp(dead->items[1]->last_error, "not UTF-8: \xef\xbf\xbd") == 0);
  quorate_work_item_list_free(&dead);
  close_with_counts(queue, 1, 2);
}

/* Stops the call while every lane has an item. */
static int32_t meet(quorate_lock_t *claim, const quorate_work_item_t *item, void *barrier) {
  (void)item;
  calls++;
  pthread_barrier_wait(barrier);
  quorate_cancel_fire(stop);
  return quorate_lock_put(claim, TEXT("finished"), TEXT(""), NULL, SOON, NULL, NULL, NULL);
}

static void lanes(void) {
  quorate_work_queue_t *queue = open_work_queue("lanes");
  for (int i = 0; i < LANES; i++) put(queue, "");
  pthread_barrier_t barrier;
  CHECK(pthread_barrier_init(&barrier, NULL, LANES) == 0);
  quorate_work_run_options_t options;
  quorate_work_run_options_init(&options, sizeof options);
#define RUN(job) quorate_work_queue_run(queue, &options, stop, job, &barrier, &error)
  FAILS(QUORATE_INVALID_ARGUMENT, RUN(NULL));
  const int64_t invalid[] = {-1, 0, 1025, (INT64_C(1) << 32) + 1};
  for (size_t i = 0; i < 4; i++) {
    options.concurrency = invalid[i];
    FAILS(QUORATE_INVALID_ARGUMENT, RUN(meet));
  }
  options.concurrency = LANES;
  quorate_cancel_fire(stop);
  OK(RUN(meet));
  CHECK(calls == 0);
  quorate_cancel_reset(stop);
  OK(RUN(meet));
  CHECK(calls == LANES);
  pthread_barrier_destroy(&barrier);
  close_with_counts(queue, 0, 0);
}

struct overlap {
  pthread_barrier_t barrier;
  int64_t times[2];
};

/* The first run waits for the second, and fails. */
static int32_t tick(quorate_lock_t *run, int64_t scheduled_ms, void *data) {
  struct overlap *overlap = data;
  int call = calls++;
  if (call > 1) return QUORATE_OK;
  overlap->times[call] = scheduled_ms;
  pthread_barrier_wait(&overlap->barrier);
  quorate_cancel_fire(stop);
  quorate_job_set_error(run, "no paper");
  return call == 0 ? QUORATE_IO : QUORATE_OK;
}

static void schedule(void) {
  struct overlap overlap;
  CHECK(pthread_barrier_init(&overlap.barrier, NULL, 2) == 0);
  quorate_cancel_reset(stop);
  calls = 0;
  quorate_schedule_options_t options;
  quorate_schedule_options_init(&options, sizeof options);
  options.overlap = true;
  options.grace_ms = 0;
#define SCHEDULE(when, job)                                                                        \
  quorate_run_schedule(client, "tick", when, &options, stop, job, &overlap, &error)
  FAILS(QUORATE_INVALID_ARGUMENT, SCHEDULE("1s", NULL));
  FAILS(QUORATE_INVALID_ARGUMENT, SCHEDULE(NULL, tick));
  OK(SCHEDULE("* * * * * *", tick));
  CHECK(overlap.times[0] != overlap.times[1]);
  for (size_t i = 0; i < 2; i++) {
    quorate_lock_t *run = NULL;
    OK(quorate_once_acquire(client, "tick", overlap.times[i], NULL, SOON, NULL, &run, &error));
    CHECK(run == NULL);
  }
  pthread_barrier_destroy(&overlap.barrier);
}

static int32_t close_it(quorate_lock_t *claim, const quorate_work_item_t *item, void *data) {
  (void)item, (void)data;
  OK(quorate_client_close(client, SOON, NULL, &error));
  CHECK(quorate_lock_is_lost(claim));
  return QUORATE_CLOSED;
}

static void closing(void) {
  quorate_work_queue_t *queue = open_work_queue("closing");
  put(queue, "");
  quorate_work_run_options_t options;
  quorate_work_run_options_init(&options, sizeof options);
  options.concurrency = LANES;
  FAILS(QUORATE_CLOSED, quorate_work_queue_run(queue, &options, NULL, close_it, NULL, &error));
  FAILS(QUORATE_CLOSED, quorate_run_schedule(client, "tick", "1s", NULL, NULL, tick, NULL, &error));
  quorate_work_queue_free(&queue);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  client = open_client(argv[1]);
  OK(quorate_cancel_open(&stop, &error));
  delays();
  outcomes();
  lanes();
  schedule();
  closing();
  quorate_cancel_free(&stop);
  quorate_client_free(&client);
  return 0;
}
