/* The C owner of partitions. partitioned.py describes the settings, and partition_judge.py the
 * lines. */
#include "steps.h"

#include <math.h>
#include <quorate.h>
#include <signal.h>
#include <stdatomic.h>

enum { PAUSE_MS = 200, STEPS_PER_SAVE = 10, TIMEOUT_MS = 10000 };

static quorate_cancel_t *stop;
static atomic_int turns;

static bool is_ordered(const char *order, const quorate_lock_t *partition) {
  char path[64];
  snprintf(path, sizeof path, "%s.%s", order, quorate_partition_name(partition));
  return access(path, F_OK) == 0;
}

static void begin(const quorate_lock_t *partition) {
  quorate_text_t *checkpoint = NULL;
  if (quorate_partition_checkpoint(partition, &checkpoint, NULL)) abort();
  char detail[128];
  snprintf(detail, sizeof detail, "%s %lld %s", quorate_partition_name(partition),
           (long long)quorate_lock_token(partition), checkpoint ? checkpoint->text : "none");
  quorate_text_free(&checkpoint);
  turn = ++turns;
  note("begin", detail);
}

static void save(const quorate_lock_t *partition, int count) {
  char value[48];
  snprintf(value, sizeof value, "%lld.%d", (long long)quorate_lock_token(partition), count);
  note("saving", value);
  quorate_code_t code =
      quorate_partition_save(partition, value, strlen(value), TIMEOUT_MS, NULL, NULL);
  note(code ? "refused" : "saved", code ? quorate_code_name(code) : value);
}

static int32_t work(quorate_lock_t *partition, void *unused) {
  (void)unused;
  begin(partition);
  double deadline = INFINITY;
  bool lost = false;
  for (int count = 0;; count++) {
    bool stopping = quorate_partition_is_stopping(partition);
    if (stopping && isinf(deadline)) {
      note("stopping", "");
      deadline = now() + atof(SETTING(WORK));
    }
    if (!lost && (lost = quorate_lock_is_lost(partition))) note("lost", "");
    if (is_ordered("fail", partition)) {
      note("failed", "");
      return QUORATE_IO;
    }
    if ((lost && !*SETTING(STUBBORN)) || is_ordered("return", partition)) break;
    note("step", "");
    bool is_last = stopping && (now() >= deadline || access("hurry", F_OK) == 0);
    if (is_last || count % STEPS_PER_SAVE == 0) save(partition, count);
    if (is_last) break;
    if (stopping)
      usleep(1000 * PAUSE_MS);
    else if (quorate_partition_wait_stopping(partition, PAUSE_MS, NULL, &stopping, NULL))
      abort();
  }
  note("done", "");
  return QUORATE_OK;
}

/* Tries until the servers answer. */
static quorate_code_t edit(const quorate_partitions_t *group) {
  const char *names[16];
  size_t count = 0;
  for (char *name = strtok(strdup(SETTING(NAMES)), " "); name; name = strtok(NULL, " "))
    names[count++] = name;
  note(SETTING(EDIT), SETTING(NAMES));
  while ((IS(EDIT, "add") ? quorate_partitions_add
                          : quorate_partitions_remove)(group, names, count, TIMEOUT_MS, NULL, NULL))
    usleep(1000 * PAUSE_MS);
  note(IS(EDIT, "add") ? "added" : "removed", SETTING(NAMES));
  return QUORATE_OK;
}

static void on_signal(int number) {
  (void)number;
  quorate_cancel_fire(stop);
}

int main(void) {
  steps = open("steps", O_WRONLY | O_APPEND);
  quorate_partitions_options_t options;
  quorate_partitions_options_init(&options, sizeof options);
  if (!IS(COUNT, "0")) options.count = atoi(SETTING(COUNT));
  options.ttl_ms = 1000 * atoi(SETTING(TTL));
  options.weight = atoi(SETTING(WEIGHT));
  options.handover_timeout_ms = 1000 * atoi(SETTING(HANDOVER_TIMEOUT));
  if (!IS(GRACE, "0")) {
    options.worker = SETTING(WORKER);
    options.grace_ms = 1000 * atoi(SETTING(GRACE));
  }
  static quorate_client_t *client;
  static quorate_partitions_t *group;
  if (quorate_cancel_open(&stop, NULL) || quorate_client_open(NULL, &client, NULL) ||
      quorate_partitions_open(client, SETTING(GUARD), &options, &group, NULL))
    abort();
  signal(SIGTERM, on_signal);
  note("ready", "");
  quorate_code_t code =
      *SETTING(EDIT) ? edit(group) : quorate_partitions_run(group, stop, work, NULL, NULL);
  note("quit", quorate_code_name(code));
}
