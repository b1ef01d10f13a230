/* The recipes' ownership rules, callbacks and misuse. The conformance scenarios test the rest. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>
#include <sched.h>
#include <semaphore.h>

#define INVALID(call) FAILS(QUORATE_INVALID_ARGUMENT, call)

static quorate_client_t *client;
static quorate_queue_t *events;
static quorate_cancel_t *fired;

static void put(const char *key, const char *value) {
  OK(quorate_put(client, TEXT(key), TEXT(value), NULL, SOON, NULL, NULL, &error));
}

static void expect_event(quorate_event_kind_t kind) {
  quorate_event_t *event = next_event(events);
  CHECK(event->kind == kind && event->config == NULL && event->error == NULL);
  quorate_event_free(&event);
}

static void shared_locks_and_permits(void) {
  quorate_lock_t *first = NULL, *second = NULL, *none = NULL;
  OK(quorate_lock_shared(client, "book", NULL, SOON, NULL, &first, &error));
  OK(quorate_try_lock_shared(client, "book", NULL, 0, NULL, &second, &error));
  FAILS(QUORATE_CONFLICT, quorate_try_lock(client, "book", NULL, SOON, NULL, &none, &error));
  quorate_lock_free(&first);
  quorate_lock_free(&second);

  OK(quorate_semaphore(client, "pool", 2, NULL, SOON, NULL, &first, &error));
  OK(quorate_try_semaphore(client, "pool", 2, NULL, SOON, NULL, &second, &error));
  FAILS(QUORATE_CONFLICT, quorate_try_semaphore(client, "pool", 2, NULL, 0, NULL, &none, &error));
  FAILS(QUORATE_TIMEOUT, quorate_semaphore(client, "pool", 2, NULL, 0, NULL, &none, &error));
  INVALID(quorate_semaphore(client, "pool", 0, NULL, SOON, NULL, &none, &error));
  INVALID(quorate_lock_shared(client, NULL, NULL, SOON, NULL, &none, &error));
  INVALID(quorate_claim_ack(first, SOON, NULL, &error));
  CHECK(none == NULL && !quorate_lock_is_lost(first));
  quorate_lock_free(&first);
  quorate_lock_free(&second);
}

static void fenced_operations(void) {
  quorate_leadership_t *leads = NULL;
  quorate_registration_t *instance = NULL;
  quorate_txn_t *txn = NULL;
  quorate_txn_result_t *done = NULL;
  quorate_put_result_t *written = NULL;
  OK(quorate_campaign(client, "chief", TEXT("a"), NULL, SOON, NULL, &leads, &error));
  OK(quorate_leadership_put(leads, TEXT("k"), TEXT("v"), NULL, SOON, NULL, &written, &error));
  OK(quorate_txn_open(&txn, &error));
  OK(quorate_txn_get(txn, QUORATE_THEN, TEXT("k"), &error));
  OK(quorate_leadership_txn(leads, txn, SOON, NULL, &done, &error));
  CHECK(done->results[0]->range->kvs[0]->mod_revision == written->revision);
  quorate_txn_result_free(&done);
  OK(quorate_leadership_register(leads, "db", "10.0.0.1:80", NULL, SOON, NULL, &instance, &error));
  OK(quorate_leadership_resign(leads, SOON, NULL, &error));
  FAILS(QUORATE_LOCK_LOST, quorate_leadership_txn(leads, txn, SOON, NULL, &done, &error));
  INVALID(quorate_leadership_txn(leads, NULL, SOON, NULL, &done, &error));
  INVALID(quorate_lock_txn((quorate_lock_t *)txn, txn, SOON, NULL, &done, &error));

  quorate_put_result_t *stale = written;
  INVALID(quorate_lock_put(NULL, TEXT("k"), TEXT("v"), NULL, SOON, NULL, &stale, &error));
  CHECK(stale == NULL);
  quorate_put_result_free(&written);
  quorate_txn_free(&txn);
  quorate_leadership_free(&leads);
  quorate_registration_free(&instance);
}

static quorate_work_queue_t *open_work_queue(const char *name, int64_t max_deliveries) {
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.max_deliveries = max_deliveries;
  quorate_work_queue_t *queue = NULL;
  OK(quorate_work_queue_open(client, name, &options, &queue, &error));
  CHECK(strcmp(quorate_work_queue_name(queue), name) == 0);
  return queue;
}

static quorate_lock_t *claim(quorate_work_queue_t *queue, uint32_t delivery) {
  quorate_lock_t *claimed = NULL;
  quorate_work_item_t *item = NULL;
  OK(quorate_work_queue_claim(queue, SOON, NULL, &claimed, &item, &error));
  CHECK(item->value_size == 3 && memcmp(item->value, "a\0b", 4) == 0 && item->name == NULL);
  CHECK(item->deliveries == delivery);
  quorate_work_item_free(&item);
  return claimed;
}

static void only_an_ack_removes_an_item(void) {
  quorate_work_queue_t *queue = open_work_queue("jobs", QUORATE_UNSET);
  OK(quorate_work_queue_put(queue, "a\0b", 3, NULL, SOON, NULL, NULL, &error));
  quorate_lock_t *claimed = claim(queue, 1);
  quorate_lock_free(&claimed);

  claimed = claim(queue, 2);
  OK(quorate_lock_unlock(claimed, SOON, NULL, &error));
  FAILS(QUORATE_LOCK_LOST, quorate_claim_ack(claimed, SOON, NULL, &error));
  quorate_lock_free(&claimed);

  claimed = claim(queue, 3);
  quorate_watch_t *watch = NULL;
  OK(quorate_lock_notify(claimed, events, NULL, &watch, &error));
  OK(quorate_delete(client, TEXT(quorate_lock_key(claimed, NULL)), false, SOON, NULL, NULL,
                    &error));
  expect_event(QUORATE_EVENT_LOST);
  quorate_lock_t *next = claim(queue, 4);
  for (int i = 0; i < 2; i++) {
    FAILS(QUORATE_LOCK_LOST, quorate_claim_ack(claimed, SOON, NULL, &error));
  }
  quorate_watch_free(&watch);
  quorate_lock_free(&claimed);

  /* A claim outlives its queue's handle, and a cancelled ack goes on. */
  claimed = next;
  quorate_work_queue_free(&queue);
  INVALID(quorate_once_done(claimed, SOON, NULL, &error));
  FAILS(QUORATE_CANCELLED, quorate_claim_ack(claimed, SOON, fired, &error));
  OK(quorate_claim_ack(claimed, SOON, NULL, &error));
  quorate_lock_free(&claimed);
  queue = open_work_queue("jobs", QUORATE_UNSET);
  quorate_work_queue_status_t *status = NULL;
  OK(quorate_work_queue_status(queue, SOON, NULL, &status, &error));
  CHECK(status->ready == 0 && status->claimed == 0 && status->dead == 0 && status->open);
  quorate_work_queue_status_free(&status);
  quorate_work_queue_free(&queue);
}

static void dead_letters_and_invalid_arguments(void) {
  quorate_work_queue_t *queue = open_work_queue("mail", 1), *none = NULL;
  OK(quorate_work_queue_put(queue, "a\0b", 3, NULL, SOON, NULL, NULL, &error));
  quorate_lock_t *claimed = claim(queue, 1), *stale = claimed;
  quorate_work_item_t *item = NULL;
  INVALID(quorate_work_queue_claim(queue, 0, NULL, &stale, NULL, &error));
  CHECK(stale == NULL);
  INVALID(quorate_work_queue_claim(queue, 0, NULL, NULL, &item, &error));
  FAILS(QUORATE_TIMEOUT, quorate_work_queue_claim(queue, 0, NULL, &stale, &item, &error));
  OK(quorate_lock_unlock(claimed, SOON, NULL, &error));
  quorate_lock_free(&claimed);
  quorate_work_item_list_t *dead = NULL;
  OK(quorate_work_queue_dead_letters(queue, 10, SOON, NULL, &dead, &error));
  CHECK(dead->item_count == 1 && dead->items[0]->value_size == 3 && dead->items[1] == NULL);
  quorate_work_item_list_free(&dead);

  /* Numbers are not truncated, and the event queue is another type. */
  quorate_work_item_options_t attributes;
  quorate_work_item_options_init(&attributes, sizeof attributes);
  attributes.priority = 65536;
  INVALID(quorate_work_queue_put(queue, TEXT("x"), &attributes, SOON, NULL, NULL, &error));
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.max_deliveries = (int64_t)UINT32_MAX + 2;
  INVALID(quorate_work_queue_open(client, "mail", &options, &none, &error));
  INVALID(quorate_work_queue_put(queue, NULL, 1, NULL, SOON, NULL, NULL, &error));
  INVALID(quorate_work_queue_reset((quorate_work_queue_t *)events, SOON, NULL, &error));
  CHECK(quorate_work_queue_name(NULL) == NULL);

  /* The struct of an older program, which ends before that field. */
  options.struct_size = offsetof(quorate_work_queue_options_t, max_deliveries);
  quorate_work_queue_free(&queue);
  OK(quorate_work_queue_open(client, "mail", &options, &queue, &error));
  uint64_t count = 0;
  OK(quorate_work_queue_purge(queue, SOON, NULL, &count, &error));
  CHECK(count == 1);
  quorate_work_queue_free(&queue);
}

static void *take_part(void *unused) {
  quorate_lock_t *participant = NULL;
  OK(quorate_double_barrier_enter(client, "step", 2, NULL, SOON, NULL, &participant, &error));
  INVALID(quorate_claim_ack(participant, SOON, NULL, &error));
  OK(quorate_double_barrier_leave(participant, SOON, NULL, &error));
  quorate_lock_free(&participant);
  return unused;
}

static void barriers(void) {
  quorate_lock_t *hold = NULL;
  OK(quorate_barrier_hold(client, "gate", NULL, SOON, NULL, &hold, &error));
  FAILS(QUORATE_TIMEOUT, quorate_barrier_wait(client, "gate", 0, NULL, &error));
  FAILS(QUORATE_CANCELLED, quorate_barrier_wait(client, "gate", SOON, fired, &error));
  INVALID(quorate_double_barrier_leave(hold, SOON, NULL, &error));
  quorate_lock_free(&hold);
  OK(quorate_barrier_wait(client, "gate", SOON, NULL, &error));
  OK(quorate_barrier_remove(client, "gate", SOON, NULL, NULL, &error));
  INVALID(quorate_barrier_set(client, NULL, SOON, NULL, &error));

  pthread_t thread;
  CHECK(pthread_create(&thread, NULL, take_part, NULL) == 0);
  take_part(NULL);
  CHECK(pthread_join(thread, NULL) == 0);
}

/* Fails without a cancel handle; otherwise fires it, as a SIGTERM during the job would. */
static bool job(const quorate_lock_t *run, void *cancel) {
  OK(quorate_lock_put(run, TEXT("report"), TEXT("x"), NULL, SOON, NULL, NULL, &error));
  quorate_cancel_fire(cancel);
  return cancel != NULL;
}

static void run_once(void) {
  quorate_cancel_t *cancel = NULL;
  OK(quorate_cancel_open(&cancel, &error));
  bool ran = false;
  FAILS(QUORATE_FAILED_PRECONDITION,
        quorate_run_once(client, "daily", 1000, NULL, SOON, NULL, job, NULL, &ran, &error));
  CHECK(ran);
  OK(quorate_run_once(client, "daily", 1000, NULL, 0, cancel, job, cancel, &ran, &error));
  CHECK(ran);
  OK(quorate_run_once(client, "daily", 1000, NULL, 0, NULL, job, NULL, &ran, &error));
  CHECK(!ran);
  INVALID(quorate_run_once(client, "daily", 2000, NULL, 0, NULL, NULL, NULL, NULL, &error));
  quorate_lock_t *run = NULL;
  INVALID(quorate_once_acquire(client, "daily", -1, NULL, 0, NULL, &run, &error));
  INVALID(quorate_once_acquire(client, "daily", INT64_MAX, NULL, 0, NULL, &run, &error));
  quorate_cancel_free(&cancel);
}

struct validation {
  quorate_config_t *_Atomic config;
  sem_t called;
};

/* Acts on the value of the key `do`. */
static const char *validate(const quorate_config_snapshot_t *candidate, void *user_data) {
  struct validation *validation = user_data;
  const quorate_config_value_t *action = quorate_config_snapshot_get(candidate, "do");
  if (action == NULL) return NULL;
  if (strcmp(action->value, "reject") == 0) return action->value;
  quorate_config_t *config = validation->config;
  if (strcmp(action->value, "free") == 0) {
    quorate_config_free(&config);
    sem_post(&validation->called);
    return NULL;
  }
  /* Runs until the main thread, which is freeing the handle, has closed it. */
  sem_post(&validation->called);
  for (bool closed = false; !closed;) {
    /* A validator may make blocking calls. */
    OK(quorate_barrier_wait(client, "gate", SOON, NULL, &error));
    quorate_config_status_t *status = NULL;
    OK(quorate_config_status(config, &status, &error));
    closed = status->error != NULL && status->error->code == QUORATE_CLOSED;
    quorate_config_status_free(&status);
  }
  return NULL;
}

static quorate_code_t open_validated(const char *prefix, struct validation *validation,
                                     quorate_error_t **error) {
  quorate_config_options_t options;
  quorate_config_options_init(&options, sizeof options);
  options.validator = validate;
  options.user_data = validation;
  quorate_config_t *config = NULL;
  quorate_code_t code = quorate_config_open(client, prefix, &options, SOON, NULL, &config, error);
  validation->config = config;
  return code;
}

static void configuration(struct validation *validation) {
  put("app/b", "2");
  put("app/a", "1");
  put("app/ab", "");
  OK(open_validated("app", validation, &error));
  quorate_config_t *config = validation->config;
  CHECK(strcmp(quorate_config_prefix(config), "app/") == 0);
  quorate_watch_t *watch = NULL;
  OK(quorate_config_watch(config, events, validation, &watch, &error));
  quorate_event_t *first = next_event(events);
  CHECK(first->kind == QUORATE_EVENT_CONFIG && first->user_data == validation);
  put("app/a", "3");
  quorate_event_t *second = next_event(events);

  put("app/do", "reject");
  quorate_config_status_t *status = NULL;
  while (status == NULL || status->rejection == NULL) {
    quorate_config_status_free(&status);
    sched_yield();
    OK(quorate_config_status(config, &status, &error));
  }
  quorate_config_value_t *value = NULL;
  quorate_config_snapshot_t *snapshot = NULL;
  OK(quorate_config_get(config, "do", &value, &error));
  CHECK(value == NULL);
  INVALID(quorate_config_get(config, NULL, &value, &error));
  OK(quorate_config_close(config, &error));
  expect_event(QUORATE_EVENT_END);
  OK(quorate_config_get(config, "a", &value, &error));
  OK(quorate_config_snapshot(config, &snapshot, &error));
  quorate_config_free(&config);
  quorate_config_free(&config);
  quorate_config_free(NULL);
  FAILS(QUORATE_FAILED_PRECONDITION, open_validated("app", validation, &error));

  /* Results outlive the configuration. */
  CHECK(strcmp(value->value, "3") == 0 && strcmp(status->rejection->message, "reject") == 0);
  CHECK(status->state == QUORATE_STATE_STALE && status->rejection->key == NULL);
  CHECK(strcmp(quorate_config_snapshot_get(first->config, "a")->value, "1") == 0);
  CHECK(strcmp(quorate_config_snapshot_get(second->config, "a")->value, "3") == 0);
  CHECK(snapshot->value_count == 3 && snapshot->values[3] == NULL);
  for (size_t i = 0; i < 3; i++) {
    CHECK(quorate_config_snapshot_get(snapshot, snapshot->values[i]->key) == snapshot->values[i]);
  }
  CHECK(!quorate_config_snapshot_get(snapshot, "") && !quorate_config_snapshot_get(snapshot, NULL));
  CHECK(!quorate_config_snapshot_get(NULL, "a"));
  quorate_config_snapshot_free(&snapshot);
  quorate_config_value_free(&value);
  quorate_config_status_free(&status);
  quorate_event_free(&first);
  quorate_event_free(&second);
  quorate_watch_free(&watch);
}

static void a_slow_reader_skips_to_the_newest_snapshot(void) {
  quorate_config_t *config = NULL;
  quorate_watch_t *watch = NULL;
  OK(quorate_config_open(client, "slow", NULL, SOON, NULL, &config, &error));
  OK(quorate_config_watch(config, events, NULL, &watch, &error));
  const char *keys[] = {"slow/a", "slow/b", "slow/c"};
  for (size_t i = 0; i < 3; i++) {
    put(keys[i], "");
    quorate_config_value_t *value = NULL;
    while (value == NULL) {
      sched_yield();
      OK(quorate_config_get(config, keys[i] + strlen("slow/"), &value, &error));
    }
    quorate_config_value_free(&value);
  }
  for (size_t read = 0, values = 0; values < 3; read++) {
    CHECK(read < 2);
    quorate_event_t *event = next_event(events);
    values = event->config->value_count;
    quorate_event_free(&event);
  }
  quorate_watch_free(&watch);
  quorate_config_free(&config);
}

static void freeing_a_configuration_during_its_validator(struct validation *validation) {
  OK(open_validated("inside", validation, &error));
  put("inside/do", "free");
  CHECK(sem_wait(&validation->called) == 0);

  OK(open_validated("outside", validation, &error));
  put("outside/do", "wait");
  CHECK(sem_wait(&validation->called) == 0);
  quorate_config_t *config = validation->config;
  quorate_config_free(&config);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  client = open_client(argv[1]);
  events = open_queue();
  OK(quorate_cancel_open(&fired, &error));
  quorate_cancel_fire(fired);
  static struct validation validation;
  CHECK(sem_init(&validation.called, 0, 0) == 0);

  shared_locks_and_permits();
  fenced_operations();
  only_an_ack_removes_an_item();
  dead_letters_and_invalid_arguments();
  barriers();
  run_once();
  configuration(&validation);
  a_slow_reader_skips_to_the_newest_snapshot();
  freeing_a_configuration_during_its_validator(&validation);

  quorate_cancel_free(&fired);
  quorate_queue_free(&events);
  close_client(&client);
  return 0;
}
