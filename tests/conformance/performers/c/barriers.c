/* The commands of barriers, double barriers, run once and schedules. */
#include "operations.h"

static void hold_barrier(struct command *command) {
  const char *as = need_text(command, "as");
  const char *name = need_text(command, "name");
  quorate_hold_options_t options = hold_options(command);
  struct thing made = {.kind = LOCK};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_barrier_hold(of->client, name, &options, QUORATE_NO_LIMIT,
                                               command->cancel, &made.lock, &error);
    if (succeeded(command, code, &error)) put_lock(command, as, made);
  }
  let_go(of);
}

static void set_barrier(struct command *command) {
  const char *name = need_text(command, "name");
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_barrier_set(of->client, name, QUORATE_NO_LIMIT, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void remove_barrier(struct command *command) {
  const char *name = need_text(command, "name");
  bool removed = false;
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_barrier_remove(of->client, name, QUORATE_NO_LIMIT,
                                                 command->cancel, &removed, &error);
    if (succeeded(command, code, &error)) put_bool(command, "removed", removed);
  }
  let_go(of);
}

static void wait_barrier(struct command *command) {
  const char *name = need_text(command, "name");
  int64_t timeout = get_number(command, QUORATE_NO_LIMIT, 0, INT64_MAX, "timeout_ms");
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_barrier_wait(of->client, name, timeout, command->cancel, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

static void enter(struct command *command) {
  const char *as = need_text(command, "as");
  const char *name = need_text(command, "name");
  uint32_t count = (uint32_t)get_number(command, 0, 0, UINT32_MAX, "count");
  quorate_hold_options_t options = hold_options(command);
  int64_t timeout = get_number(command, QUORATE_NO_LIMIT, 0, INT64_MAX, "timeout_ms");
  struct thing made = {.kind = LOCK};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_double_barrier_enter(of->client, name, count, &options, timeout,
                                                       command->cancel, &made.lock, &error);
    if (succeeded(command, code, &error)) put_lock(command, as, made);
  }
  let_go(of);
}

static void leave(struct command *command) { end_lock(command, quorate_double_barrier_leave); }

static void once(struct command *command) {
  const char *as = need_text(command, "as");
  const char *name = need_text(command, "name");
  int64_t scheduled = get_number(command, 0, INT64_MIN, INT64_MAX, "scheduled_ms");
  quorate_hold_options_t options = hold_options(command);
  int64_t timeout = get_number(command, QUORATE_NO_LIMIT, 0, INT64_MAX, "timeout_ms");
  struct thing made = {.kind = LOCK};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_once_acquire(of->client, name, scheduled, &options, timeout,
                                               command->cancel, &made.lock, &error);
    if (succeeded(command, code, &error)) {
      if (made.lock != NULL) {
        put_lock(command, as, made);
      } else {
        put_bool(command, "none", true);
      }
    }
  }
  let_go(of);
}

static void done(struct command *command) { end_lock(command, quorate_once_done); }

struct job {
  struct command *command;
  struct bytes key;
  bool fails;
};

static bool write_key(const quorate_lock_t *run, void *user_data) {
  struct job *job = user_data;
  quorate_error_t *error = NULL;
  quorate_code_t code = quorate_lock_put(run, job->key.data, job->key.size, "ran", 3, NULL,
                                         QUORATE_NO_LIMIT, NULL, NULL, &error);
  return succeeded(job->command, code, &error) && !job->fails;
}

static void run_once(struct command *command) {
  const char *name = need_text(command, "name");
  int64_t scheduled = get_number(command, 0, INT64_MIN, INT64_MAX, "scheduled_ms");
  struct job job = {command, need_bytes(command, "key"), get_bool(command, false, "fail")};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    bool ran = false;
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_run_once(of->client, name, scheduled, NULL, QUORATE_NO_LIMIT,
                                           command->cancel, write_key, &job, &ran, &error);
    if (ran && code == QUORATE_FAILED_PRECONDITION) {
      put_bool(command, "failed", true);
      quorate_error_free(&error);
    } else if (succeeded(command, code, &error)) {
      put_bool(command, "value", ran);
    }
  }
  let_go(of);
}

struct replica {
  quorate_cancel_t *stop;
  _Atomic int64_t failed_ms, done_ms;
};

static int32_t fail_then_stop(quorate_lock_t *run, int64_t scheduled_ms, void *data) {
  struct replica *replica = data;
  if (replica->failed_ms == 0) {
    replica->failed_ms = scheduled_ms;
    quorate_job_set_error(run, "the job failed");
    return QUORATE_FAILED_PRECONDITION;
  }
  replica->done_ms = scheduled_ms;
  quorate_cancel_fire(replica->stop);
  return QUORATE_OK;
}

static void run_schedule(struct command *command) {
  const char *name = need_text(command, "name"), *when = need_text(command, "when");
  quorate_schedule_options_t options;
  quorate_schedule_options_init(&options, sizeof options);
  options.zone = get_text(command, "zone");
  options.grace_ms = get_number(command, options.grace_ms, INT64_MIN, INT64_MAX, "grace_ms");
  options.overlap = get_bool(command, false, "overlap");
  options.ttl_ms = get_number(command, options.ttl_ms, INT64_MIN, INT64_MAX, "ttl_ms");
  struct replica replica = {command->cancel, 0, 0};
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_run_schedule(of->client, name, when, &options, replica.stop,
                                               fail_then_stop, &replica, &error);
    if (succeeded(command, code, &error)) {
      put_number(command, "failed_ms", replica.failed_ms);
      put_number(command, "done_ms", replica.done_ms);
    }
  }
  let_go(of);
}

const struct entry barrier_operations[] = {
    {"hold_barrier", hold_barrier},
    {"set_barrier", set_barrier},
    {"remove_barrier", remove_barrier},
    {"wait_barrier", wait_barrier},
    {"enter", enter},
    {"leave", leave},
    {"once", once},
    {"done", done},
    {"run_once", run_once},
    {"run_schedule", run_schedule},
    {NULL, NULL},
};
