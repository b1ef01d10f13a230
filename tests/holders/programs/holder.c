/* The C holder. scenario.py describes the settings, and judge.py the lines. */
#include "steps.h"

#include <pthread.h>
#include <quorate.h>
#include <signal.h>

/* The arguments of a call without a timeout or a cancel handle. */
#define WAIT QUORATE_NO_LIMIT, NULL

static quorate_client_t *client;
static quorate_work_queue_t *queue;
static quorate_hold_options_t options;
/* At most one of these two is held. */
static quorate_lock_t *lock;
static quorate_leadership_t *leadership;
static pthread_t worker;

static bool is_stopping(void) { return IS(PROGRAM, "first") && access("first.stop", F_OK) == 0; }

static void write_fenced(void) {
  quorate_put_result_t *result;
  if (lock ? quorate_lock_put(lock, "fenced", 6, "", 0, NULL, WAIT, &result, NULL)
           : quorate_leadership_put(leadership, "fenced", 6, "", 0, NULL, WAIT, &result, NULL))
    return;
  char revision[24];
  snprintf(revision, sizeof revision, "%lld", (long long)result->revision);
  note("wrote", revision);
  quorate_put_result_free(&result);
}

static void work(void) {
  turn++;
  note("begin", lock ? quorate_lock_key(lock, NULL) : quorate_leadership_key(leadership, NULL));
  double deadline = now() + atof(SETTING(LONGEST_TURN)), linger = atof(SETTING(LINGER));
  bool lost = false;
  for (int count = 0;; count++) {
    if (!lost &&
        (lost = lock ? quorate_lock_is_lost(lock) : quorate_leadership_is_lost(leadership)))
      note("lost", "");
    if ((lost || is_stopping()) && now() + linger < deadline) deadline = now() + linger;
    if (now() >= deadline) break;
    note("step", "");
    if (*SETTING(FENCED) && count % 5 == 0) write_fenced();
    usleep(PAUSE_US);
  }
  note("done", "");
  if (IS(STOP, "exit-after-work") && is_stopping()) {
    note("end", "exit");
    exit(0);
  }
}

static void acquire(void) {
  const char *name = SETTING(GUARD);
  quorate_work_item_t *item = NULL;
  if (IS(RECIPE, "lock")) quorate_lock(client, name, &options, WAIT, &lock, NULL);
  if (IS(RECIPE, "permit"))
    quorate_semaphore(client, name, atoi(SETTING(LIMIT)), &options, WAIT, &lock, NULL);
  if (IS(RECIPE, "leadership"))
    quorate_campaign(client, name, "", 0, &options, WAIT, &leadership, NULL);
  if (IS(RECIPE, "once"))
    quorate_once_acquire(client, name, 2000000000000, &options, WAIT, &lock, NULL);
  if (IS(RECIPE, "claim")) quorate_work_queue_claim(queue, WAIT, &lock, &item, NULL);
  quorate_work_item_free(&item);
}

static quorate_code_t finish(void) {
  if (IS(RECIPE, "once")) return quorate_once_done(lock, WAIT, NULL);
  if (IS(RECIPE, "claim")) return quorate_claim_ack(lock, WAIT, NULL);
  return lock ? quorate_lock_unlock(lock, WAIT, NULL)
              : quorate_leadership_resign(leadership, WAIT, NULL);
}

static void *contend(void *unused) {
  note("ready", "");
  for (;;) {
    acquire();
    if (lock || leadership) {
      work();
      note("end", quorate_code_name(finish()));
      quorate_lock_free(&lock);
      quorate_leadership_free(&leadership);
    }
    if (is_stopping()) return unused;
    usleep(5 * PAUSE_US);
  }
}

static void wait_for_stop(void) {
  while (!is_stopping()) usleep(PAUSE_US);
}

static void *close_at_stop(void *unused) {
  wait_for_stop();
  quorate_client_close(client, WAIT, NULL);
  return unused;
}

static void join_worker(void) {
  static bool joined;
  if (!joined) pthread_join(worker, NULL);
  joined = true;
}

static void let_work_finish(int number) { (void)number; }

int main(void) {
  steps = open("steps", O_WRONLY | O_APPEND);
  quorate_work_queue_options_t queue_options;
  quorate_work_queue_options_init(&queue_options, sizeof queue_options);
  quorate_hold_options_init(&options, sizeof options);
  options.ttl_ms = queue_options.ttl_ms = 1000 * atoi(SETTING(TTL));

  if (IS(SHAPE, "exit-handler-before")) atexit(join_worker);
  if (quorate_client_open(NULL, &client, NULL)) abort();
  if (quorate_work_queue_open(client, SETTING(GUARD), &queue_options, &queue, NULL)) abort();
  if (IS(SHAPE, "exit-handler-after")) atexit(join_worker);
  if (*SETTING(GRACEFUL)) {
    signal(SIGTERM, let_work_finish);
    signal(SIGINT, let_work_finish);
  }
  pthread_t closer;
  if (IS(STOP, "close")) pthread_create(&closer, NULL, close_at_stop, NULL);

  if (IS(SHAPE, "plain") || IS(SHAPE, "first-process")) {
    contend(NULL);
  } else {
    pthread_create(&worker, NULL, contend, NULL);
    wait_for_stop();
    if (!IS(STOP, "exit-under-work")) join_worker();
  }
}
