/* The C worker whose jobs misbehave. jobs.py describes the settings, and job_judge.py the lines. */
#include "steps.h"

#include <math.h>
#include <pthread.h>
#include <quorate.h>
#include <signal.h>
#include <stdatomic.h>

enum { STEP_US = 200000, STEPS_PER_WRITE = 5 };

static quorate_client_t *client;
static quorate_cancel_t *stop;
static atomic_int turns;
static int orders;
static int64_t ttl_ms, max_hold_ms;

/* Returns the seconds for which the job then makes steps. */
static double misbehave(void) {
  note("act", SETTING(ACT));
  if (IS(ACT, "work")) return atof(SETTING(SECONDS));
  if (IS(ACT, "die")) exit(0);
  struct timespec left = {.tv_sec = atoi(SETTING(SECONDS))};
  while (IS(ACT, "block") && nanosleep(&left, &left)) continue;
  while (IS(ACT, "hang") && access("release", F_OK)) usleep(STEP_US);
  return 0;
}

static quorate_code_t write_fenced(quorate_lock_t *lock, quorate_leadership_t *leadership) {
  quorate_put_result_t *result = NULL;
  quorate_code_t code =
      lock ? quorate_lock_put(lock, "fenced", 6, "", 0, NULL, QUORATE_NO_LIMIT, NULL, &result, NULL)
           : quorate_leadership_put(leadership, "fenced", 6, "", 0, NULL, QUORATE_NO_LIMIT, NULL,
                                    &result, NULL);
  quorate_put_result_free(&result);
  return code;
}

static int32_t fail(quorate_code_t code) {
  note("failed", quorate_code_name(code));
  return code;
}

/* One of `lock` and `leadership` is NULL. */
static int32_t job(quorate_lock_t *lock, quorate_leadership_t *leadership, const char *subject) {
  turn = ++turns;
  note("begin", subject);
  bool is_side = strcmp(subject, "side") == 0, is_partition = !is_side && IS(LOOP, "partitions");
  bool is_long = leadership || (is_partition && !(max_hold_ms && max_hold_ms < ttl_ms));
  bool lost = false;
  double deadline = INFINITY;
  for (int count = 0;; count++) {
    if (!lost &&
        (lost = lock ? quorate_lock_is_lost(lock) : quorate_leadership_is_lost(leadership)))
      note("lost", "");
    if (isinf(deadline)) {
      bool is_over = !is_long || (is_partition && quorate_partition_is_stopping(lock));
      if (lost || (count && is_over)) break;
      char order;
      if (!is_side && read(orders, &order, 1) > 0) {
        deadline = misbehave();
        deadline += now();
        if (IS(ACT, "fail")) return fail(QUORATE_IO);
      }
    }
    /* A leader that returns would end its loop. */
    if (now() >= deadline && (lost || !leadership || !IS(STORY, "switch"))) break;
    note("step", "");
    if (IS(STORY, "switch") && count % STEPS_PER_WRITE == 0) {
      quorate_code_t code = write_fenced(lock, leadership);
      if (code) return fail(code);
    }
    usleep(STEP_US);
  }
  note("done", "");
  return QUORATE_OK;
}

static int32_t on_item(quorate_lock_t *claim, const quorate_work_item_t *item, void *unused) {
  (void)unused;
  return job(claim, NULL, item->value);
}

static int32_t on_time(quorate_lock_t *run, int64_t scheduled_ms, void *subject) {
  char time[24];
  snprintf(time, sizeof time, "%lld", (long long)scheduled_ms);
  return job(run, NULL, subject ? subject : time);
}

static int32_t on_partition(quorate_lock_t *partition, void *unused) {
  (void)unused;
  return job(partition, NULL, quorate_partition_name(partition));
}

static int32_t on_leadership(quorate_leadership_t *leadership, void *unused) {
  (void)unused;
  return job(NULL, leadership, "leader");
}

static quorate_code_t run_queue(quorate_error_t **error) {
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.ttl_ms = ttl_ms;
  options.max_hold_ms = max_hold_ms;
  options.max_deliveries = atoi(SETTING(MAX_DELIVERIES));
  static quorate_work_queue_t *queue;
  if (quorate_work_queue_open(client, SETTING(GUARD), &options, &queue, NULL)) abort();
  quorate_work_run_options_t run;
  quorate_work_run_options_init(&run, sizeof run);
  run.concurrency = atoi(SETTING(CONCURRENCY));
  return quorate_work_queue_run(queue, &run, stop, on_item, NULL, error);
}

static quorate_code_t run_schedule(const char *name, char *side, quorate_error_t **error) {
  quorate_schedule_options_t options;
  quorate_schedule_options_init(&options, sizeof options);
  options.ttl_ms = ttl_ms;
  options.max_hold_ms = side ? 0 : max_hold_ms;
  return quorate_run_schedule(client, name, "1s", &options, stop, on_time, side, error);
}

static quorate_code_t run_partitions(quorate_error_t **error) {
  quorate_partitions_options_t options;
  quorate_partitions_options_init(&options, sizeof options);
  options.ttl_ms = ttl_ms;
  options.max_hold_ms = max_hold_ms;
  options.count = atoi(SETTING(CONCURRENCY));
  static quorate_partitions_t *group;
  if (quorate_partitions_open(client, SETTING(GUARD), &options, &group, NULL)) abort();
  return quorate_partitions_run(group, stop, on_partition, NULL, error);
}

static quorate_code_t run_election(quorate_error_t **error) {
  quorate_hold_options_t options;
  quorate_hold_options_init(&options, sizeof options);
  options.ttl_ms = ttl_ms;
  options.max_hold_ms = max_hold_ms;
  return quorate_run_as_leader(client, SETTING(GUARD), "", 0, &options, stop, on_leadership, NULL,
                               error);
}

static void note_quit(quorate_code_t code, const quorate_error_t *error) {
  char outcome[256];
  snprintf(outcome, sizeof outcome, "%s %s", quorate_code_name(code), error ? error->message : "");
  turn = 0;
  note("quit", outcome);
}

static void *run_side(void *unused) {
  char name[64];
  snprintf(name, sizeof name, "%s-%s", SETTING(GUARD), SETTING(PROGRAM));
  quorate_error_t *error = NULL;
  quorate_code_t code = *SETTING(SIDE) ? run_schedule(name, "side", &error) : QUORATE_OK;
  if (code) note_quit(code, error);
  return unused;
}

static void on_signal(int number) {
  (void)number;
  quorate_cancel_fire(stop);
}

int main(void) {
  steps = open("steps", O_WRONLY | O_APPEND);
  orders = open(SETTING(PIPE), O_RDONLY | O_NONBLOCK);
  ttl_ms = 1000 * atoi(SETTING(TTL));
  max_hold_ms = 1000 * atoi(SETTING(MAX_HOLD));
  if (quorate_cancel_open(&stop, NULL) || quorate_client_open(NULL, &client, NULL)) abort();
  signal(SIGTERM, on_signal);
  note("ready", "");
  pthread_t side;
  pthread_create(&side, NULL, run_side, NULL);
  quorate_error_t *error = NULL;
  quorate_code_t code = IS(LOOP, "queue")        ? run_queue(&error)
                        : IS(LOOP, "schedule")   ? run_schedule(SETTING(GUARD), NULL, &error)
                        : IS(LOOP, "partitions") ? run_partitions(&error)
                                                 : run_election(&error);
  bool is_stopped = code == QUORATE_OK || code == QUORATE_CANCELLED;
  if (is_stopped) pthread_join(side, NULL);
  note_quit(code, error);
  return !is_stopped;
}
