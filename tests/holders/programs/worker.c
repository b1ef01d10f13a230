/* The C worker and producer. loops.py describes the settings, and loop_judge.py the lines. */
#include "steps.h"

#include <quorate.h>
#include <signal.h>
#include <stdatomic.h>

static quorate_client_t *client;
static quorate_cancel_t *stop;
static atomic_int turns;

static int32_t work(quorate_lock_t *guard, const char *subject) {
  turn = ++turns;
  note("begin", subject);
  if (access("failing", F_OK) == 0) {
    note("failed", "");
    return QUORATE_IO;
  }
  bool lost = false;
  for (int count = 0; count * PAUSE_US < 1e6 * atof(SETTING(WORK)); count++) {
    if (!lost && (lost = quorate_lock_is_lost(guard))) {
      note("lost", "");
      if (!*SETTING(STUBBORN)) return QUORATE_LOCK_LOST;
    }
    if (strcmp(subject, "poison") == 0 && count == 2) {
      turn = 0;
      note("kill", "");
      raise(SIGKILL);
    }
    note("step", "");
    usleep(PAUSE_US);
  }
  note("done", "");
  return QUORATE_OK;
}

static int32_t on_item(quorate_lock_t *claim, const quorate_work_item_t *item, void *unused) {
  (void)unused;
  return work(claim, item->value);
}

static int32_t on_time(quorate_lock_t *run, int64_t scheduled_ms, void *unused) {
  (void)unused;
  char seconds[24];
  snprintf(seconds, sizeof seconds, "%lld", (long long)scheduled_ms / 1000);
  return work(run, seconds);
}

static quorate_code_t produce(quorate_work_queue_t *queue) {
  quorate_work_item_options_t options;
  quorate_work_item_options_init(&options, sizeof options);
  char value[32], detail[96];
  double delay;
  int length;
  for (const char *rest = SETTING(ITEMS); sscanf(rest, "%31s %lf%n", value, &delay, &length) == 2;
       rest += length) {
    snprintf(detail, sizeof detail, "%s %g", value, delay);
    note("put", detail);
    options.delay_ms = 1000 * delay;
    quorate_code_t code = quorate_work_queue_put(queue, value, strlen(value), &options,
                                                 QUORATE_NO_LIMIT, NULL, NULL, NULL);
    snprintf(detail, sizeof detail, "%s %s", value, quorate_code_name(code));
    note(code ? "refused" : "accepted", code ? detail : value);
    usleep(1e6 * atof(SETTING(PACE)));
  }
  return QUORATE_OK;
}

static quorate_code_t use_queue(void) {
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.ttl_ms = 1000 * atoi(SETTING(TTL));
  options.max_deliveries = atoi(SETTING(MAX_DELIVERIES));
  static quorate_work_queue_t *queue;
  if (quorate_work_queue_open(client, SETTING(GUARD), &options, &queue, NULL)) abort();
  if (IS(PROGRAM, "producer")) return produce(queue);
  quorate_work_run_options_t run;
  quorate_work_run_options_init(&run, sizeof run);
  run.concurrency = atoi(SETTING(CONCURRENCY));
  return quorate_work_queue_run(queue, &run, stop, on_item, NULL, NULL);
}

static quorate_code_t follow_schedule(void) {
  quorate_schedule_options_t options;
  quorate_schedule_options_init(&options, sizeof options);
  options.ttl_ms = 1000 * atoi(SETTING(TTL));
  options.grace_ms = 1000 * atoi(SETTING(GRACE));
  options.overlap = *SETTING(OVERLAP);
  return quorate_run_schedule(client, SETTING(GUARD), SETTING(WHEN), &options, stop, on_time, NULL,
                              NULL);
}

static void on_signal(int number) {
  (void)number;
  quorate_cancel_fire(stop);
}

int main(void) {
  steps = open("steps", O_WRONLY | O_APPEND);
  if (quorate_cancel_open(&stop, NULL) || quorate_client_open(NULL, &client, NULL)) abort();
  signal(SIGTERM, on_signal);
  note("ready", "");
  quorate_code_t code = IS(LOOP, "queue") ? use_queue() : follow_schedule();
  turn = 0;
  note("quit", quorate_code_name(code));
}
