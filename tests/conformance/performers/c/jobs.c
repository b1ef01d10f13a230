/* The run of each recipe, with a job that follows a script. */
#define _POSIX_C_SOURCE 200809L
#include "operations.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { MAX_ACTS = 8, UNKNOWN_CODE = 12345 };

/* Never freed: an abandoned job can outlive its run. */
struct script {
  char acts[MAX_ACTS][16];
  size_t act_count, calls;
  char key[512];
  quorate_cancel_t *stop;
  atomic_int hanging;
};

/* Guards `calls` and `key`. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static void nap(void) { nanosleep(&(struct timespec){.tv_nsec = 200000000}, NULL); }

/* The guard is `lock`, or else `led`. */
static int32_t follow(struct script *script, quorate_lock_t *lock, quorate_leadership_t *led) {
  size_t size = 0;
  const char *key = lock ? quorate_lock_key(lock, &size) : quorate_leadership_key(led, &size);
  pthread_mutex_lock(&mutex);
  size_t call = ++script->calls;
  snprintf(script->key, sizeof script->key, "%.*s", (int)size, key);
  pthread_mutex_unlock(&mutex);
  const char *act = script->acts[(call < script->act_count ? call : script->act_count) - 1];
  if (strstr(act, "late")) {
    bool lost = false;
    if (lock) quorate_lock_wait_lost(lock, QUORATE_NO_LIMIT, NULL, &lost, NULL);
    if (led) quorate_leadership_wait_lost(led, QUORATE_NO_LIMIT, NULL, &lost, NULL);
  }
  if (strcmp(act, "hang") == 0) {
    script->hanging++;
    while (!quorate_cancel_is_fired(script->stop)) nap();
    nap();
    script->hanging--;
  }
  if (strcmp(act, "panic") == 0) return UNKNOWN_CODE;
  if (!strstr(act, "fail")) return QUORATE_OK;
  quorate_job_set_error(lock, "the job failed");
  return QUORATE_FAILED_PRECONDITION;
}

static int32_t on_item(quorate_lock_t *claim, const quorate_work_item_t *item, void *script) {
  (void)item;
  return follow(script, claim, NULL);
}

static int32_t on_time(quorate_lock_t *run, int64_t scheduled_ms, void *script) {
  (void)scheduled_ms;
  return follow(script, run, NULL);
}

static int32_t on_partition(quorate_lock_t *owned, void *script) {
  return follow(script, owned, NULL);
}

static int32_t on_leadership(quorate_leadership_t *led, void *script) {
  return follow(script, NULL, led);
}

/* Declares `options`, with the command's TTL and longest hold. */
#define LIMITED(kind)                                                                              \
  quorate_##kind##_options_t options;                                                              \
  quorate_##kind##_options_init(&options, sizeof options);                                         \
  options.ttl_ms = get_number(command, options.ttl_ms, 0, INT64_MAX, "ttl_ms");                    \
  options.max_hold_ms = get_number(command, options.max_hold_ms, 0, INT64_MAX, "max_hold_ms")

static quorate_code_t run(struct command *command, const quorate_client_t *client,
                          struct script *script, quorate_error_t **error) {
  const char *recipe = need_text(command, "recipe"), *name = need_text(command, "name");
  int64_t lanes = get_number(command, 1, 1, INT64_MAX, "lanes");
  quorate_code_t code = QUORATE_OK;
  if (recipe == NULL) return code;
  if (strcmp(recipe, "queue") == 0) {
    LIMITED(work_queue);
    quorate_work_run_options_t running;
    quorate_work_run_options_init(&running, sizeof running);
    running.concurrency = lanes;
    quorate_work_queue_t *queue = NULL;
    if (ready(command)) code = quorate_work_queue_open(client, name, &options, &queue, error);
    if (queue) code = quorate_work_queue_run(queue, &running, script->stop, on_item, script, error);
    quorate_work_queue_free(&queue);
  } else if (strcmp(recipe, "schedule") == 0) {
    LIMITED(schedule);
    if (!ready(command)) return code;
    code = quorate_run_schedule(client, name, "1s", &options, script->stop, on_time, script, error);
  } else if (strcmp(recipe, "partitions") == 0) {
    LIMITED(partitions);
    options.count = lanes;
    quorate_partitions_t *group = NULL;
    if (ready(command)) code = quorate_partitions_open(client, name, &options, &group, error);
    if (group) code = quorate_partitions_run(group, script->stop, on_partition, script, error);
    quorate_partitions_free(&group);
  } else {
    LIMITED(hold);
    if (!ready(command)) return code;
    code = quorate_run_as_leader(client, name, "", 0, &options, script->stop, on_leadership, script,
                                 error);
  }
  return code;
}

static void run_jobs(struct command *command) {
  struct script *script = calloc(1, sizeof *script);
  if (script == NULL || quorate_cancel_open(&script->stop, NULL) != QUORATE_OK) abort();
  const char **acts = get_list(command, &script->act_count, "script");
  if (script->act_count == 0 || script->act_count > MAX_ACTS) abort();
  for (size_t i = 0; i < script->act_count; i++) {
    snprintf(script->acts[i], sizeof script->acts[i], "%s", acts[i]);
  }
  name_it(need_text(command, "as"), (struct thing){.kind = WORKER, .script = script});
  struct thing *of = client_of(command);
  quorate_error_t *error = NULL;
  quorate_code_t code = of != NULL ? run(command, of->client, script, &error) : QUORATE_OK;
  if (code == QUORATE_FAILED_PRECONDITION) {
    put_bool(command, "failed", true);
    quorate_error_free(&error);
  } else if (succeeded(command, code, &error)) {
    put_number(command, "hanging", script->hanging);
  }
  let_go(of);
}

static void jobs(struct command *command) {
  const char *name = need_text(command, "run");
  bool stops = get_bool(command, false, "stop");
  if (!ready(command)) return;
  struct thing *of = borrow_thing(name);
  if (of != NULL && stops) quorate_cancel_fire(of->script->stop);
  pthread_mutex_lock(&mutex);
  put_number(command, "calls", of != NULL ? (int64_t)of->script->calls : 0);
  put_text(command, "key", of != NULL ? of->script->key : "");
  pthread_mutex_unlock(&mutex);
  let_go(of);
}

const struct entry job_operations[] = {{"run_jobs", run_jobs}, {"jobs", jobs}, {NULL, NULL}};
