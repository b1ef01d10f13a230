/* Groups of partitions: handovers, checkpoints, failures, names, and picks that reach the owner. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#define COUNT 4

#define EVENTUALLY(condition)                                                                      \
  for (int tries = 0; !(condition); tries++) {                                                     \
    CHECK(tries < SOON / 10);                                                                      \
    nanosleep(&(struct timespec){.tv_nsec = 10000000}, NULL);                                      \
  }

struct worker {
  quorate_partition_job_t job;
  const char *address;
  quorate_partitions_t *group;
  quorate_cancel_t *stop;
  pthread_t thread;
  atomic_int running;
};

static quorate_client_t *client;
/* By partition. */
static struct worker *_Atomic owners[COUNT];
static _Atomic int64_t tokens[COUNT];
static atomic_int starts[COUNT];

static quorate_partitions_options_t with_count(int64_t count) {
  quorate_partitions_options_t options;
  quorate_partitions_options_init(&options, sizeof options);
  options.count = count;
  options.ttl_ms = SOON;
  return options;
}

static quorate_partitions_t *open_group(const char *name, quorate_partitions_options_t options) {
  quorate_partitions_t *group = NULL;
  OK(quorate_partitions_open(client, name, &options, &group, &error));
  return group;
}

static void *run(void *data) {
  struct worker *worker = data;
  OK(quorate_partitions_run(worker->group, worker->stop, worker->job, worker, &error));
  CHECK(worker->running == 0);
  return NULL;
}

static void start(struct worker *worker, const char *name, int64_t count) {
  quorate_partitions_options_t options = with_count(count);
  options.service = worker->address ? name : NULL;
  options.address = worker->address;
  worker->group = open_group(name, options);
  OK(quorate_cancel_open(&worker->stop, &error));
  CHECK(pthread_create(&worker->thread, NULL, run, worker) == 0);
}

static void stop(struct worker *worker) {
  quorate_cancel_fire(worker->stop);
  CHECK(pthread_join(worker->thread, NULL) == 0);
  quorate_cancel_free(&worker->stop);
  quorate_partitions_free(&worker->group);
}

static void forget_starts(void) {
  for (int i = 0; i < COUNT; i++) starts[i] = 0;
}

static void work_until_stopping(quorate_lock_t *partition) {
  bool stopping = false;
  OK(quorate_partition_wait_stopping(partition, QUORATE_NO_LIMIT, NULL, &stopping, &error));
  CHECK(stopping && quorate_partition_is_stopping(partition));
}

/* The checkpoint is the number of earlier starts, and is saved only once the job is asked to stop.
 */
static int32_t count_starts(quorate_lock_t *partition, void *data) {
  struct worker *worker = data;
  int64_t index = quorate_partition_index(partition);
  CHECK(index >= 0 && index < COUNT && atoi(quorate_partition_name(partition)) == index);
  CHECK(atomic_exchange(&owners[index], worker) == NULL);
  CHECK(atomic_exchange(&tokens[index], quorate_lock_token(partition)) <
        quorate_lock_token(partition));
  int earlier = starts[index]++, next = earlier + 1;
  quorate_text_t *checkpoint = NULL;
  OK(quorate_partition_checkpoint(partition, &checkpoint, &error));
  CHECK((checkpoint == NULL) == (earlier == 0));
  CHECK(checkpoint == NULL || (checkpoint->size == sizeof earlier &&
                               memcmp(checkpoint->text, &earlier, sizeof earlier) == 0));
  quorate_text_free(&checkpoint);
  worker->running++;
  work_until_stopping(partition);
  CHECK(!quorate_lock_is_lost(partition));
  OK(quorate_lock_put(partition, TEXT("fenced"), TEXT(""), NULL, SOON, NULL, NULL, &error));
  OK(quorate_partition_save(partition, &next, sizeof next, SOON, NULL, &error));
  owners[index] = NULL;
  worker->running--;
  return QUORATE_OK;
}

static bool picks_reach_owners(quorate_partitions_t *group) {
  bool reached = true;
  for (char key = 'a'; key <= 'z' && reached; key++) {
    quorate_text_t *name = NULL;
    OK(quorate_partition_of(group, &key, 1, &name, &error));
    quorate_pick_options_t options;
    quorate_pick_options_init(&options, sizeof options);
    options.sticky = &key;
    options.sticky_size = 1;
    quorate_pick_t *pick = NULL;
    reached = quorate_pick(client, "shards", &options, &pick, NULL) == QUORATE_OK &&
              strcmp(quorate_pick_address(pick), owners[atoi(name->text)]->address) == 0;
    quorate_pick_free(&pick);
    quorate_text_free(&name);
  }
  return reached;
}

static void handover(void) {
  struct worker first = {.job = count_starts, .address = "10.0.0.1:80"};
  struct worker second = {.job = count_starts, .address = "10.0.0.2:80"};
  start(&first, "shards", COUNT);
  EVENTUALLY(first.running == COUNT);
  start(&second, "shards", COUNT);
  EVENTUALLY(second.running == COUNT / 2);
  for (int i = 0; i < COUNT; i++) CHECK(starts[i] == (owners[i] == &first ? 1 : 2));
  EVENTUALLY(picks_reach_owners(first.group));
  stop(&first);
  EVENTUALLY(second.running == COUNT);
  for (int i = 0; i < COUNT; i++) CHECK(starts[i] == 2);
  EVENTUALLY(picks_reach_owners(second.group));
  stop(&second);
}

static void another_count(void) {
  quorate_partitions_t *group = open_group("shards", with_count(COUNT + 1));
  FAILS(QUORATE_CONFLICT, quorate_partitions_run(group, NULL, count_starts, NULL, &error));
  quorate_partitions_free(&group);
  group = open_group("shards", with_count(QUORATE_UNSET));
  const char *name = "ada";
  FAILS(QUORATE_CONFLICT, quorate_partitions_add(group, &name, 1, SOON, NULL, &error));
  quorate_partitions_free(&group);
}

static int32_t fail_first(quorate_lock_t *partition, void *data) {
  struct worker *worker = data;
  int64_t index = quorate_partition_index(partition);
  if (starts[index]++ == 0 && index == 0) {
    static const char too_large[16 * 1024 + 1];
    FAILS(QUORATE_INVALID_ARGUMENT,
          quorate_partition_save(partition, too_large, sizeof too_large, SOON, NULL, &error));
    FAILS(QUORATE_INVALID_ARGUMENT, quorate_claim_ack(partition, SOON, NULL, &error));
    FAILS(QUORATE_INVALID_ARGUMENT,
          quorate_partition_wait_stopping(partition, 0, NULL, NULL, &error));
    bool stopping = true;
    OK(quorate_partition_wait_stopping(partition, 0, NULL, &stopping, &error));
    CHECK(!stopping && !quorate_partition_is_stopping(partition));
    quorate_job_set_error(partition, "the disk is full");
    return QUORATE_IO;
  }
  worker->running++;
  work_until_stopping(partition);
  worker->running--;
  return QUORATE_OK;
}

static void one_failure(void) {
  forget_starts();
  struct worker worker = {.job = fail_first};
  start(&worker, "failing", COUNT);
  EVENTUALLY(worker.running == COUNT);
  stop(&worker);
  for (int i = 0; i < COUNT; i++) CHECK(starts[i] == (i == 0 ? 2 : 1));
}

/* The names are "a" and "b". */
static int32_t by_name(quorate_lock_t *partition, void *data) {
  struct worker *worker = data;
  CHECK(quorate_partition_index(partition) == -1);
  quorate_text_t *checkpoint = NULL;
  OK(quorate_partition_checkpoint(partition, &checkpoint, &error));
  CHECK(checkpoint == NULL);
  OK(quorate_partition_save(partition, TEXT("removed with its name"), SOON, NULL, &error));
  starts[quorate_partition_name(partition)[0] - 'a']++;
  worker->running++;
  work_until_stopping(partition);
  worker->running--;
  return QUORATE_OK;
}

static void names(void) {
  forget_starts();
  struct worker worker = {.job = by_name};
  start(&worker, "tenants", QUORATE_UNSET);
  const char *names[] = {"a", "b", ""};
  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_partitions_add(worker.group, names, 3, SOON, NULL, &error));
  FAILS(QUORATE_INVALID_ARGUMENT,
        quorate_partitions_add(worker.group, NULL, 1, SOON, NULL, &error));
  OK(quorate_partitions_add(worker.group, names, 2, SOON, NULL, &error));
  EVENTUALLY(worker.running == 2);
  OK(quorate_partitions_remove(worker.group, names, 1, SOON, NULL, &error));
  EVENTUALLY(worker.running == 1);
  OK(quorate_partitions_add(worker.group, names, 2, SOON, NULL, &error));
  EVENTUALLY(worker.running == 2);
  stop(&worker);
  CHECK(starts[0] == 2 && starts[1] == 1);
}

static void misuse(void) {
  quorate_partitions_options_t invalid[] = {
      with_count(0), with_count(16385), with_count((INT64_C(1) << 32) + 1),
      with_count(1), with_count(1),     with_count(1)};
  invalid[3].weight = 65536 + 100;
  invalid[4].grace_ms = 5000;
  invalid[5].address = "10.0.0.1:80";
  quorate_partitions_t *group = NULL;
  for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
    FAILS(QUORATE_INVALID_ARGUMENT,
          quorate_partitions_open(client, "misuse", &invalid[i], &group, &error));
  }
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_partitions_run(NULL, NULL, by_name, NULL, &error));
  group = open_group("misuse", with_count(1));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_partitions_run(group, NULL, NULL, NULL, &error));
  quorate_partitions_free(&group);

  quorate_lock_t *lock = NULL;
  OK(quorate_lock(client, "no-partition", NULL, SOON, NULL, &lock, &error));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_partition_save(lock, TEXT(""), SOON, NULL, &error));
  CHECK(quorate_partition_index(lock) == -1 && quorate_partition_is_stopping(NULL));
  quorate_lock_free(&lock);
}

static int32_t close_it(quorate_lock_t *partition, void *data) {
  (void)data;
  OK(quorate_client_close(client, SOON, NULL, &error));
  work_until_stopping(partition);
  CHECK(quorate_lock_is_lost(partition));
  return QUORATE_CLOSED;
}

static void closing(void) {
  quorate_partitions_t *group = open_group("closing", with_count(1));
  FAILS(QUORATE_CLOSED, quorate_partitions_run(group, NULL, close_it, NULL, &error));
  quorate_partitions_free(&group);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  client = open_client(argv[1]);
  handover();
  another_count();
  one_failure();
  names();
  misuse();
  closing();
  quorate_client_free(&client);
  return 0;
}
