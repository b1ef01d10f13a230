/* Non-blocking calls: their arguments and results, cancellation at each stage, and misuse. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <dirent.h>
#include <semaphore.h>

#define INVALID(call) FAILS(QUORATE_INVALID_ARGUMENT, call)
#define PENDING(call)                                                                              \
  do {                                                                                             \
    quorate_error_t *error = NULL;                                                                 \
    CHECK((call) == QUORATE_PENDING && !error);                                                    \
  } while (0)
/* Runs a call that was given `op` to its end. */
#define RUN(call) OK(settle(call, &error))

static quorate_client_t *client;
static quorate_queue_t *events;
static quorate_cancel_t *op;

/* Arguments that are overwritten as soon as the call has returned. */
static char scratch[2][32];
#define NAME(text) strcpy(scratch[0], text)
#define KEY(text) NAME(text), strlen(text)
#define VALUE(text) strcpy(scratch[1], text), strlen(text)

static quorate_cancel_t *open_operation(void *user_data) {
  quorate_cancel_t *operation = NULL;
  OK(quorate_operation_open(events, user_data, &operation, &error));
  return operation;
}

static void await_done(void *user_data) {
  quorate_event_t *event = next_event(events);
  CHECK(event->kind == QUORATE_EVENT_DONE && event->user_data == user_data);
  quorate_event_free(&event);
}

static quorate_code_t settle(quorate_code_t code, quorate_error_t **error) {
  memset(scratch, '?', sizeof scratch);
  if (code != QUORATE_PENDING) return code;
  await_done(&op);
  return quorate_operation_finish(op, error);
}

static void expect_no_event(void) {
  quorate_event_t *event = NULL;
  FAILS(QUORATE_TIMEOUT, quorate_queue_next(events, 0, NULL, &event, &error));
}

/* With a client that is not connected yet, so that the first call waits before it sends. */
static void keys(void) {
  quorate_key_value_t *found = NULL;
  uint64_t deleted = 0;
  RUN(quorate_put(client, KEY("k"), VALUE("v"), NULL, SOON, op, NULL, &error));
  RUN(quorate_get(client, KEY("k"), 0, false, SOON, op, &found, &error));
  CHECK(strcmp(found->value, "v") == 0);
  quorate_key_value_free(&found);
  RUN(quorate_delete(client, KEY("k"), false, SOON, op, &deleted, &error));
  CHECK(deleted == 1);
  FAILS(QUORATE_OUT_OF_RANGE, settle(quorate_compact(client, 1 << 30, SOON, op, &error), &error));
}

static void elections_and_discovery(void) {
  quorate_leadership_t *leads = NULL;
  quorate_leader_t *leader = NULL;
  quorate_registration_t *instance = NULL;
  quorate_view_t *view = NULL;
  quorate_admission_t *admission = NULL;
  RUN(quorate_campaign(client, NAME("chief"), VALUE("ada"), NULL, SOON, op, &leads, &error));
  CHECK(strcmp(quorate_leadership_name(leads), "chief") == 0);
  RUN(quorate_leader(client, NAME("chief"), SOON, op, &leader, &error));
  CHECK(strcmp(leader->value, "ada") == 0);
  RUN(quorate_leadership_register(leads, NAME("Db"), "10.0.0.1:80", NULL, SOON, op, &instance,
                                  &error));
  RUN(quorate_discover(client, NAME("Db"), SOON, op, &view, &error));
  CHECK(view->instance_count == 1);
  RUN(quorate_admit_or_refuse(client, NAME("unknown"), NULL, SOON, op, &admission, NULL, NULL,
                              &error));
  CHECK(admission != NULL);
  quorate_admission_free(&admission);
  /* Decided from memory, so it ends at once. */
  OK(quorate_admit_or_refuse(client, "unknown", NULL, SOON, op, &admission, NULL, NULL, &error));

  quorate_service_t *host = NULL;
  quorate_text_t *name = NULL;
  OK(quorate_service_open(client, "db", &host, &error));
  OK(quorate_service_match_host(host, &name, &error));
  CHECK(name == NULL);
  RUN(quorate_service_find_host(host, SOON, op, &name, &error));
  CHECK(strcmp(name->text, "Db") == 0);

  RUN(quorate_leadership_resign(leads, SOON, op, &error));
  quorate_text_free(&name);
  quorate_service_free(&host);
  quorate_admission_free(&admission);
  quorate_view_free(&view);
  quorate_registration_free(&instance);
  quorate_leader_free(&leader);
  quorate_leadership_free(&leads);
}

static void a_result_is_written_only_by_finish(const char *server) {
  quorate_lock_t *held = NULL, *next = NULL;
  quorate_client_t *other = open_client(server);
  OK(quorate_lock(client, "ledger", NULL, SOON, NULL, &held, &error));
  PENDING(quorate_lock(other, "ledger", NULL, SOON, op, &next, &error));
  /* The call keeps its client. */
  quorate_client_free(&other);
  PENDING(quorate_operation_finish(op, &error));
  FAILS(QUORATE_FAILED_PRECONDITION, quorate_client_connected(client, SOON, op, &error));
  quorate_lock_free(&held);
  await_done(&op);
  CHECK(next == NULL);
  OK(quorate_operation_finish(op, &error));
  CHECK(next != NULL && !quorate_lock_is_lost(next));
  FAILS(QUORATE_FAILED_PRECONDITION, quorate_operation_finish(op, &error));
  RUN(quorate_lock_unlock(next, SOON, op, &error));
  quorate_lock_free(&next);
}

static void cancellation_and_timeouts(void) {
  quorate_lock_t *held = NULL, *none = NULL;
  OK(quorate_lock(client, "gate", NULL, SOON, NULL, &held, &error));
  FAILS(QUORATE_TIMEOUT, settle(quorate_lock(client, "gate", NULL, 1, op, &none, &error), &error));
  PENDING(quorate_lock(client, "gate", NULL, QUORATE_NO_LIMIT, op, &none, &error));
  quorate_cancel_fire(op);
  FAILS(QUORATE_CANCELLED, settle(QUORATE_PENDING, &error));
  CHECK(quorate_cancel_is_fired(op));
  FAILS(QUORATE_CANCELLED, quorate_client_connected(client, SOON, op, &error));
  quorate_cancel_reset(op);

  quorate_cancel_t *dropped = open_operation(NULL);
  PENDING(quorate_lock(client, "gate", NULL, QUORATE_NO_LIMIT, dropped, &none, &error));
  quorate_cancel_free(&dropped);
  /* An unlock goes on without its operation, and no waiter is left to get the lock. */
  dropped = open_operation(NULL);
  quorate_lock_unlock(held, SOON, dropped, NULL);
  quorate_cancel_free(&dropped);
  quorate_lock_t *again = NULL;
  OK(quorate_lock(client, "gate", NULL, SOON, NULL, &again, &error));
  CHECK(none == NULL);
  expect_no_event();
  quorate_lock_free(&again);
  quorate_lock_free(&held);
}

/* A wait for the loss ends at once if the release has begun. */
#define STILL_HELD(wait_lost, handle)                                                              \
  do {                                                                                             \
    bool lost;                                                                                     \
    quorate_cancel_t *probe = open_operation(NULL);                                                \
    PENDING(wait_lost(handle, QUORATE_NO_LIMIT, probe, &lost, &error));                            \
    quorate_cancel_free(&probe);                                                                   \
  } while (0)

static void a_rejected_release_has_no_effect(quorate_cancel_t *rejected, quorate_code_t code) {
  quorate_lock_t *guards[3] = {NULL};
  quorate_lease_t *lease = NULL;
  quorate_leadership_t *leads = NULL;
  quorate_registration_t *instance = NULL;
  OK(quorate_lock(client, "kept", NULL, SOON, NULL, &guards[0], &error));
  OK(quorate_once_acquire(client, "kept-run", 1, NULL, SOON, NULL, &guards[1], &error));
  OK(quorate_double_barrier_enter(client, "kept-round", 1, NULL, SOON, NULL, &guards[2], &error));
  OK(quorate_lease(client, SOON, SOON, NULL, &lease, &error));
  OK(quorate_campaign(client, "kept-office", TEXT("ada"), NULL, SOON, NULL, &leads, &error));
  OK(quorate_register(client, "kept", "10.0.0.1:80", NULL, SOON, NULL, &instance, &error));

  FAILS(code, quorate_lock_unlock(guards[0], SOON, rejected, &error));
  FAILS(code, quorate_once_done(guards[1], SOON, rejected, &error));
  FAILS(code, quorate_double_barrier_leave(guards[2], SOON, rejected, &error));
  FAILS(code, quorate_lease_revoke(lease, SOON, rejected, &error));
  FAILS(code, quorate_leadership_resign(leads, SOON, rejected, &error));
  FAILS(code, quorate_registration_deregister(instance, SOON, rejected, &error));
  FAILS(code, quorate_client_close(client, SOON, rejected, &error));

  for (size_t i = 0; i < 3; i++) {
    STILL_HELD(quorate_lock_wait_lost, guards[i]);
    OK(quorate_lock_unlock(guards[i], SOON, NULL, &error));
    quorate_lock_free(&guards[i]);
  }
  STILL_HELD(quorate_lease_wait_lost, lease);
  STILL_HELD(quorate_leadership_wait_lost, leads);
  CHECK(quorate_registration_revision(instance) != 0);
  quorate_lease_free(&lease);
  quorate_leadership_free(&leads);
  quorate_registration_free(&instance);
}

static void releases_with_a_busy_operation_or_an_invalid_handle(void) {
  quorate_cancel_t *busy = open_operation(NULL);
  OK(quorate_barrier_set(client, "occupied", SOON, NULL, &error));
  PENDING(quorate_barrier_wait(client, "occupied", QUORATE_NO_LIMIT, busy, &error));
  a_rejected_release_has_no_effect(busy, QUORATE_FAILED_PRECONDITION);
  quorate_cancel_free(&busy);
  a_rejected_release_has_no_effect((quorate_cancel_t *)client, QUORATE_INVALID_ARGUMENT);
}

static void an_untaken_result_is_released(void) {
  quorate_lock_t *held = NULL, *lock = NULL;
  quorate_cancel_t *granted = open_operation(&lock);
  OK(quorate_lock(client, "granted", NULL, SOON, NULL, &held, &error));
  PENDING(quorate_lock(client, "granted", NULL, SOON, granted, &lock, &error));
  quorate_lock_free(&held);
  await_done(&lock);
  quorate_cancel_free(&granted);
  OK(quorate_lock(client, "granted", NULL, SOON, NULL, &lock, &error));
  quorate_lock_free(&lock);

  quorate_work_queue_t *jobs = NULL;
  quorate_work_item_t *item = NULL;
  OK(quorate_work_queue_open(client, "jobs", NULL, &jobs, &error));
  granted = open_operation(&lock);
  PENDING(quorate_work_queue_claim(jobs, SOON, granted, &lock, &item, &error));
  OK(quorate_work_queue_put(jobs, TEXT("job"), NULL, SOON, NULL, NULL, &error));
  await_done(&lock);
  quorate_cancel_free(&granted);
  RUN(quorate_work_queue_claim(jobs, SOON, op, &lock, &item, &error));
  CHECK(item->deliveries == 1);
  RUN(quorate_claim_ack(lock, SOON, op, &error));
  quorate_work_item_free(&item);
  quorate_lock_free(&lock);
  quorate_work_queue_free(&jobs);
}

static size_t entries(const char *path) {
  DIR *directory = opendir(path);
  size_t count = 0;
  while (directory != NULL && readdir(directory) != NULL) count++;
  if (directory != NULL) closedir(directory);
  return count;
}

static void ten_thousand_calls_wait_without_threads_or_descriptors(void) {
  enum { CALLS = 10000 };
  static quorate_cancel_t *operations[CALLS];
  static bool lost[CALLS];
  quorate_lease_t *lease = NULL;
  RUN(quorate_lease(client, SOON, SOON, op, &lease, &error));
  for (size_t i = 0; i < CALLS; i++) {
    operations[i] = open_operation(&operations[i]);
    lost[i] = true;
    PENDING(quorate_lease_wait_lost(lease, QUORATE_NO_LIMIT, operations[i], &lost[i], &error));
  }
  CHECK(entries("/proc/self/task") < 100 && entries("/proc/self/fd") < 100);
  quorate_lease_free(&lease);
  for (size_t i = 0; i < CALLS; i++) {
    quorate_event_t *event = next_event(events);
    quorate_cancel_t **ended = event->user_data;
    OK(quorate_operation_finish(*ended, &error));
    CHECK(!lost[ended - operations]);
    quorate_cancel_free(ended);
    quorate_event_free(&event);
  }
}

static void a_configuration_is_validated_without_a_callback(void) {
  quorate_config_t *config = NULL;
  quorate_config_snapshot_t *candidate = NULL;
  quorate_config_status_t *status = NULL;
  quorate_config_value_t *value = NULL;
  OK(quorate_put(client, TEXT("app/size"), TEXT("1"), NULL, SOON, NULL, NULL, &error));
  OK(quorate_config_start(client, "app", NULL, SOON, &config, &error));
  RUN(quorate_config_next_candidate(config, SOON, op, &candidate, &error));
  quorate_config_snapshot_free(&candidate);
  OK(quorate_config_decide(config, NULL, &error));
  RUN(quorate_config_saved(config, SOON, op, &error));

  FAILS(QUORATE_TIMEOUT,
        settle(quorate_config_next_candidate(config, 1, op, &candidate, &error), &error));
  OK(quorate_put(client, TEXT("app/size"), TEXT("-1"), NULL, SOON, NULL, NULL, &error));
  RUN(quorate_config_next_candidate(config, SOON, op, &candidate, &error));
  CHECK(strcmp(quorate_config_snapshot_get(candidate, "size")->value, "-1") == 0);
  quorate_config_snapshot_free(&candidate);
  OK(quorate_config_decide(config, "negative", &error));
  PENDING(quorate_config_next_candidate(config, SOON, op, &candidate, &error));
  OK(quorate_config_status(config, &status, &error));
  OK(quorate_config_get(config, "size", &value, &error));
  CHECK(strcmp(status->rejection->message, "negative") == 0 && strcmp(value->value, "1") == 0);
  quorate_config_status_free(&status);
  quorate_config_value_free(&value);

  quorate_config_free(&config);
  FAILS(QUORATE_CLOSED, settle(QUORATE_PENDING, &error));
  RUN(quorate_config_open(client, NAME("app"), NULL, SOON, op, &config, &error));
  INVALID(quorate_config_decide(config, NULL, &error));
  quorate_config_free(&config);
}

static void a_watch_pauses_until_its_events_are_freed(void) {
  enum { AHEAD = 16 };
  quorate_event_t *kept[AHEAD];
  quorate_watch_t *watch = NULL;
  quorate_put_result_t *first = NULL;
  quorate_watch_options_t options;
  quorate_watch_options_init(&options, sizeof options);
  OK(quorate_queue_pause_until_freed(events, &error));
  OK(quorate_put(client, TEXT("w"), TEXT("v"), NULL, SOON, NULL, &first, &error));
  options.start_revision = first->revision;
  OK(quorate_watch(client, TEXT("w"), &options, events, &watch, &watch, &error));
  for (size_t i = 0; i < AHEAD; i++) {
    kept[i] = next_event(events);
    OK(quorate_put(client, TEXT("w"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
  }
  /* Calls still end, and this one gives the watch time to overrun its limit. */
  RUN(quorate_put(client, TEXT("other"), TEXT("v"), NULL, SOON, op, NULL, &error));
  expect_no_event();
  for (size_t i = 0; i < AHEAD; i++) quorate_event_free(&kept[i]);
  kept[0] = next_event(events);
  CHECK(kept[0]->keys->revision == first->revision + AHEAD);
  quorate_event_free(&kept[0]);
  quorate_put_result_free(&first);
  quorate_watch_free(&watch);
}

static void free_operation(const quorate_event_t *event, void *freed) {
  quorate_cancel_free(event->user_data);
  sem_post(freed);
}

/* The callback can run before the call has returned. */
static void a_callback_frees_the_operation(void) {
  sem_t freed;
  sem_init(&freed, 0, 0);
  quorate_queue_t *queue = open_queue();
  OK(quorate_queue_dispatch(queue, free_operation, &freed, &error));
  for (int i = 0; i < 20; i++) {
    quorate_cancel_t *operation = NULL;
    OK(quorate_operation_open(queue, &operation, &operation, &error));
    quorate_code_t code = quorate_barrier_remove(client, "none", SOON, operation, NULL, NULL);
    if (code == QUORATE_PENDING) sem_wait(&freed);
    quorate_cancel_free(&operation);
  }
  quorate_queue_free(&queue);
  sem_destroy(&freed);
}

static bool job(const quorate_lock_t *run, void *user_data) { return run == user_data; }

static void misuse(void) {
  quorate_cancel_t *plain = NULL;
  quorate_event_t *event = NULL;
  INVALID(quorate_operation_open(NULL, NULL, &plain, &error));
  INVALID(quorate_operation_finish(NULL, &error));
  OK(quorate_cancel_open(&plain, &error));
  INVALID(quorate_operation_finish(plain, &error));
  quorate_cancel_free(&plain);
  INVALID(quorate_queue_next(events, 0, op, &event, &error));
  INVALID(quorate_run_once(client, "job", 1, NULL, SOON, op, job, NULL, NULL, &error));
  INVALID(quorate_barrier_set(client, NULL, SOON, op, &error));
  expect_no_event();
}

static void closing_the_queue_cancels_its_calls(void) {
  OK(quorate_barrier_set(client, "shut", SOON, NULL, &error));
  PENDING(quorate_barrier_wait(client, "shut", QUORATE_NO_LIMIT, op, &error));
  quorate_queue_free(&events);
  quorate_code_t code;
  do code = quorate_operation_finish(op, NULL);
  while (code == QUORATE_PENDING);
  CHECK(code == QUORATE_CLOSED);
  FAILS(QUORATE_CLOSED, quorate_client_connected(client, SOON, op, &error));
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  client = open_client(argv[1]);
  events = open_queue();
  op = open_operation(&op);
  keys();
  elections_and_discovery();
  a_result_is_written_only_by_finish(argv[1]);
  cancellation_and_timeouts();
  releases_with_a_busy_operation_or_an_invalid_handle();
  an_untaken_result_is_released();
  ten_thousand_calls_wait_without_threads_or_descriptors();
  a_configuration_is_validated_without_a_callback();
  a_watch_pauses_until_its_events_are_freed();
  a_callback_frees_the_operation();
  misuse();
  closing_the_queue_cancels_its_calls();
  quorate_cancel_free(&op);
  close_client(&client);
  return 0;
}
