/* The commands of partitions. */
#include "operations.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>

static quorate_partitions_options_t default_options(void) {
  quorate_partitions_options_t options;
  quorate_partitions_options_init(&options, sizeof options);
  return options;
}

/* Reads the command's last keys, and opens its group; NULL after a failure. */
static quorate_partitions_t *open_group(struct command *command,
                                        quorate_partitions_options_t options) {
  const char *name = need_text(command, "name");
  options.count = get_number(command, options.count, INT64_MIN, INT64_MAX, "count");
  quorate_partitions_t *group = NULL;
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    succeeded(command, quorate_partitions_open(of->client, name, &options, &group, &error), &error);
  }
  let_go(of);
  return group;
}

struct worker {
  const char *prefix;
  struct bytes save;
  atomic_int calls, saved;
};

static int32_t work(quorate_lock_t *partition, void *data) {
  struct worker *worker = data;
  worker->calls++;
  quorate_text_t *checkpoint = NULL;
  quorate_code_t code = quorate_partition_checkpoint(partition, &checkpoint, NULL);
  if (code != QUORATE_OK) return code;
  char key[512], value[512], index[32] = "none";
  if (quorate_partition_index(partition) >= 0) {
    snprintf(index, sizeof index, "%" PRId64, quorate_partition_index(partition));
  }
  int key_size =
      snprintf(key, sizeof key, "%s%s", worker->prefix, quorate_partition_name(partition));
  int size = snprintf(value, sizeof value, "%s:%s", index, checkpoint ? checkpoint->text : "none");
  quorate_text_free(&checkpoint);
  if (key_size >= (int)sizeof key || size >= (int)sizeof value) return QUORATE_INVALID_ARGUMENT;
  code = quorate_lock_put(partition, key, (size_t)key_size, value, (size_t)size, NULL,
                          QUORATE_NO_LIMIT, NULL, NULL, NULL);
  for (bool stopping = false; code == QUORATE_OK && !stopping;) {
    code = quorate_partition_wait_stopping(partition, QUORATE_NO_LIMIT, NULL, &stopping, NULL);
  }
  if (code != QUORATE_OK) return code;
  code = quorate_partition_save(partition, worker->save.data, worker->save.size, QUORATE_NO_LIMIT,
                                NULL, NULL);
  worker->saved += code == QUORATE_OK;
  return code;
}

static void run_partitions(struct command *command) {
  quorate_partitions_options_t options = default_options();
  options.ttl_ms = get_number(command, options.ttl_ms, INT64_MIN, INT64_MAX, "ttl_ms");
  options.weight = get_number(command, options.weight, INT64_MIN, INT64_MAX, "weight");
  options.worker = get_text(command, "worker");
  options.grace_ms = get_number(command, options.grace_ms, INT64_MIN, INT64_MAX, "grace_ms");
  options.handover_timeout_ms =
      get_number(command, options.handover_timeout_ms, INT64_MIN, INT64_MAX, "handover_timeout_ms");
  options.service = get_text(command, "service");
  options.address = get_text(command, "address");
  const char *as = need_text(command, "as");
  struct worker worker = {need_text(command, "prefix"), need_bytes(command, "save"), 0, 0};
  quorate_partitions_t *group = open_group(command, options);
  struct thing made = {.kind = WORKER};
  quorate_error_t *error = NULL;
  if (group != NULL && succeeded(command, quorate_cancel_open(&made.stop, &error), &error)) {
    name_it(as, made);
    struct thing *of = borrow_thing(as);
    if (succeeded(command, quorate_partitions_run(group, of->stop, work, &worker, &error),
                  &error)) {
      put_number(command, "calls", worker.calls);
      put_number(command, "saved", worker.saved);
    }
    let_go(of);
  }
  quorate_partitions_free(&group);
}

static void stop_partitions(struct command *command) {
  struct thing *of = named(command, "run");
  if (of != NULL && ready(command)) quorate_cancel_fire(of->stop);
  let_go(of);
}

typedef quorate_code_t (*change)(const quorate_partitions_t *, const char *const *, size_t, int64_t,
                                 quorate_cancel_t *, quorate_error_t **);

static void change_names(struct command *command, change how) {
  size_t count = 0;
  const char **names = get_list(command, &count, "names");
  quorate_partitions_t *group = open_group(command, default_options());
  if (group == NULL) return;
  quorate_error_t *error = NULL;
  succeeded(command, how(group, names, count, QUORATE_NO_LIMIT, command->cancel, &error), &error);
  quorate_partitions_free(&group);
}

static void add_partitions(struct command *command) {
  change_names(command, quorate_partitions_add);
}

static void remove_partitions(struct command *command) {
  change_names(command, quorate_partitions_remove);
}

static void partition_of(struct command *command) {
  struct bytes key = need_bytes(command, "key");
  quorate_partitions_t *group = open_group(command, default_options());
  if (group == NULL) return;
  quorate_text_t *name = NULL;
  quorate_error_t *error = NULL;
  if (succeeded(command, quorate_partition_of(group, key.data, key.size, &name, &error), &error)) {
    put_bytes(command, "value", name->text, name->size);
  }
  quorate_text_free(&name);
  quorate_partitions_free(&group);
}

const struct entry partition_operations[] = {
    {"run_partitions", run_partitions}, {"stop_partitions", stop_partitions},
    {"add_partitions", add_partitions}, {"remove_partitions", remove_partitions},
    {"partition_of", partition_of},     {NULL, NULL},
};
