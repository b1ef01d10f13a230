/* The commands of work queues. */
#include "operations.h"

#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

static void put_item(struct command *command, const char *prefix, const quorate_work_item_t *item) {
  put_bytes(command, key_of("%svalue", prefix), item->value, item->value_size);
  put_number(command, key_of("%spriority", prefix), item->priority);
  put_number(command, key_of("%sdeliveries", prefix), item->deliveries);
  if (item->name != NULL) put_text(command, key_of("%sname", prefix), item->name);
  if (item->last_error != NULL) put_text(command, key_of("%slast_error", prefix), item->last_error);
}

static void queue(struct command *command) {
  const char *as = need_text(command, "as");
  const char *name = need_text(command, "name");
  quorate_work_queue_options_t options;
  quorate_work_queue_options_init(&options, sizeof options);
  options.ttl_ms = get_number(command, options.ttl_ms, INT64_MIN, INT64_MAX, "ttl_ms");
  options.max_deliveries =
      get_number(command, options.max_deliveries, INT64_MIN, INT64_MAX, "max_deliveries");
  options.opens_at_size =
      get_number(command, options.opens_at_size, INT64_MIN, INT64_MAX, "opens_at_size");
  options.opens_on_item = get_text(command, "opens_on_item");
  options.opens_on_release = get_bool(command, false, "opens_on_release");
  options.priority = get_bool(command, false, "priority");
  struct thing made = {.kind = QUEUE};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_open(of->client, name, &options, &made.work_queue, &error);
    if (succeeded(command, code, &error)) name_it(as, made);
  }
  let_go(of);
}

static void enqueue(struct command *command) {
  struct bytes value = need_bytes(command, "value");
  quorate_work_item_options_t options;
  quorate_work_item_options_init(&options, sizeof options);
  options.name = get_text(command, "name");
  options.idempotency_key = get_text(command, "idempotency_key");
  options.priority = get_number(command, options.priority, INT64_MIN, INT64_MAX, "priority");
  options.delay_ms = get_number(command, options.delay_ms, INT64_MIN, INT64_MAX, "delay_ms");
  quorate_new_work_item_t item = {value.data, value.size, &options};
  quorate_text_list_t *ids = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_put_all(of->work_queue, &item, 1, QUORATE_NO_LIMIT,
                                                     command->cancel, &ids, &error);
    if (succeeded(command, code, &error)) {
      put_bool(command, "added", *ids->texts[0] != 0);
      put_text(command, "id", ids->texts[0]);
    }
    quorate_text_list_free(&ids);
  }
  let_go(of);
}

static void enqueue_all(struct command *command) {
  enum { MOST = 2000 };
  char values[MOST][8];
  quorate_new_work_item_t items[MOST];
  int count = (int)get_number(command, 0, 0, MOST, "count");
  for (int i = 0; i < count; i++)
    items[i] =
        (quorate_new_work_item_t){values[i], (size_t)sprintf(values[i], "%d", i % MOST), NULL};
  quorate_text_list_t *ids = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_put_all(
        of->work_queue, items, (size_t)count, QUORATE_NO_LIMIT, command->cancel, &ids, &error);
    if (succeeded(command, code, &error)) put_number(command, "count", (int64_t)ids->text_count);
    quorate_text_list_free(&ids);
  }
  let_go(of);
}

static void list_queues(struct command *command) {
  const char *prefix = need_text(command, "prefix");
  quorate_text_list_t *names = NULL;
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queues(of->client, prefix, QUORATE_NO_LIMIT, command->cancel, &names, &error);
    if (succeeded(command, code, &error)) put_number(command, "count", (int64_t)names->text_count);
    quorate_text_list_free(&names);
  }
  let_go(of);
}

static void reject_claim(struct command *command) {
  const char *last_error = need_text(command, "last_error");
  struct thing *of = named(command, "holding");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_claim_reject(of->lock, last_error, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void postpone_claim(struct command *command) {
  int64_t delay = get_number(command, 0, 0, INT64_MAX, "delay_ms");
  struct thing *of = named(command, "holding");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_claim_postpone(of->lock, delay, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void queue_items(struct command *command) {
  const char *state = need_text(command, "state");
  quorate_work_item_list_t *list = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_items(of->work_queue, state, 100, QUORATE_NO_LIMIT,
                                                   command->cancel, &list, &error);
    if (succeeded(command, code, &error)) put_number(command, "items", (int64_t)list->item_count);
    if (list != NULL && list->item_count > 0) {
      put_text(command, "id", list->items[0]->id);
      put_bool(command, "has_holder", list->items[0]->holder != NULL);
      put_bool(command, "is_delayed", list->items[0]->due_in_ms >= 0);
    }
    quorate_work_item_list_free(&list);
  }
  let_go(of);
}

static void retry_item(struct command *command) {
  const char *id = need_text(command, "id");
  bool found = false;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_retry(of->work_queue, id, QUORATE_NO_LIMIT,
                                                   command->cancel, &found, &error);
    if (succeeded(command, code, &error)) put_bool(command, "found", found);
  }
  let_go(of);
}

static void remove_item(struct command *command) {
  const char *id = need_text(command, "id");
  bool found = false;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_remove(of->work_queue, id, QUORATE_NO_LIMIT,
                                                    command->cancel, &found, &error);
    if (succeeded(command, code, &error)) put_bool(command, "found", found);
  }
  let_go(of);
}

static void pause_queue(struct command *command) {
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_pause(of->work_queue, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void resume_queue(struct command *command) {
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_resume(of->work_queue, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void claim(struct command *command) {
  const char *as = need_text(command, "as");
  int64_t timeout = get_number(command, QUORATE_NO_LIMIT, 0, INT64_MAX, "timeout_ms");
  struct thing made = {.kind = LOCK};
  quorate_work_item_t *item = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_claim(of->work_queue, timeout, command->cancel,
                                                   &made.lock, &item, &error);
    if (succeeded(command, code, &error)) {
      put_item(command, "", item);
      put_lock(command, as, made);
    }
    quorate_work_item_free(&item);
  }
  let_go(of);
}

static void ack(struct command *command) { end_lock(command, quorate_claim_ack); }

static void release_claim(struct command *command) {
  int64_t delay = get_number(command, QUORATE_UNSET, INT64_MIN, INT64_MAX, "delay_ms");
  const char *last_error = get_text(command, "last_error");
  struct thing *of = named(command, "holding");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_claim_release(of->lock, delay, last_error, QUORATE_NO_LIMIT,
                                                command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

struct worker {
  quorate_cancel_t *stop;
  atomic_int calls;
};

static int32_t work(quorate_lock_t *claim, const quorate_work_item_t *item, void *data) {
  struct worker *worker = data;
  worker->calls++;
  if (strcmp(item->value, "stop") == 0) quorate_cancel_fire(worker->stop);
  if (strcmp(item->value, "fail") != 0) return QUORATE_OK;
  quorate_job_set_error(claim, "the job failed");
  return QUORATE_FAILED_PRECONDITION;
}

static void run_queue(struct command *command) {
  quorate_work_run_options_t options;
  quorate_work_run_options_init(&options, sizeof options);
  options.concurrency =
      get_number(command, options.concurrency, INT64_MIN, INT64_MAX, "concurrency");
  options.retry_delay_ms =
      get_number(command, options.retry_delay_ms, INT64_MIN, INT64_MAX, "retry_delay_ms");
  options.max_retry_delay_ms =
      get_number(command, options.max_retry_delay_ms, INT64_MIN, INT64_MAX, "max_retry_delay_ms");
  struct worker worker = {command->cancel, 0};
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_run(of->work_queue, &options, worker.stop, work, &worker, &error);
    if (succeeded(command, code, &error)) put_number(command, "calls", worker.calls);
  }
  let_go(of);
}

static void release_queue(struct command *command) {
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_release(of->work_queue, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void queue_status(struct command *command) {
  quorate_work_queue_status_t *status = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_status(of->work_queue, QUORATE_NO_LIMIT,
                                                    command->cancel, &status, &error);
    if (succeeded(command, code, &error)) {
      put_number(command, "ready", (int64_t)status->ready);
      put_number(command, "claimed", (int64_t)status->claimed);
      put_number(command, "delayed", (int64_t)status->delayed);
      put_number(command, "dead", (int64_t)status->dead);
      put_number(command, "waiting", (int64_t)status->waiting);
      put_bool(command, "paused", status->paused);
      put_bool(command, "open", status->open);
    }
    quorate_work_queue_status_free(&status);
  }
  let_go(of);
}

static void dead_letters(struct command *command) {
  size_t limit = (size_t)get_number(command, 100, 0, INT64_MAX, "limit");
  quorate_work_item_list_t *dead = NULL;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_dead_letters(of->work_queue, limit, QUORATE_NO_LIMIT,
                                                          command->cancel, &dead, &error);
    if (succeeded(command, code, &error)) {
      put_number(command, "items", (int64_t)dead->item_count);
      for (size_t i = 0; i < dead->item_count; i++) {
        char prefix[32];
        snprintf(prefix, sizeof prefix, "item.%zu.", i);
        put_item(command, prefix, dead->items[i]);
      }
    }
    quorate_work_item_list_free(&dead);
  }
  let_go(of);
}

static void requeue_dead_letters(struct command *command) {
  uint64_t count = 0;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_work_queue_requeue_dead_letters(of->work_queue, QUORATE_NO_LIMIT,
                                                                  command->cancel, &count, &error);
    if (succeeded(command, code, &error)) put_number(command, "count", (int64_t)count);
  }
  let_go(of);
}

static void purge_queue(struct command *command) {
  uint64_t count = 0;
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_purge(of->work_queue, QUORATE_NO_LIMIT, command->cancel, &count, &error);
    if (succeeded(command, code, &error)) put_number(command, "count", (int64_t)count);
  }
  let_go(of);
}

static void reset_queue(struct command *command) {
  struct thing *of = named(command, "queue");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_work_queue_reset(of->work_queue, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

const struct entry queue_operations[] = {
    {"queue", queue},
    {"enqueue", enqueue},
    {"claim", claim},
    {"ack", ack},
    {"release_claim", release_claim},
    {"run_queue", run_queue},
    {"release_queue", release_queue},
    {"queue_status", queue_status},
    {"dead_letters", dead_letters},
    {"requeue_dead_letters", requeue_dead_letters},
    {"enqueue_all", enqueue_all},
    {"reject_claim", reject_claim},
    {"postpone_claim", postpone_claim},
    {"list_queues", list_queues},
    {"queue_items", queue_items},
    {"pause_queue", pause_queue},
    {"resume_queue", resume_queue},
    {"retry_item", retry_item},
    {"remove_item", remove_item},
    {"purge_queue", purge_queue},
    {"reset_queue", reset_queue},
    {NULL, NULL},
};
