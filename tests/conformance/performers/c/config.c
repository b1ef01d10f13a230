/* The commands of live configuration. Its watches are in watches.c. */
#define _POSIX_C_SOURCE 200809L
#include "operations.h"

#include <string.h>

void put_snapshot(struct command *command, const quorate_config_snapshot_t *snapshot) {
  put_number(command, "revision", snapshot->revision);
  put_number(command, "values", (int64_t)snapshot->value_count);
  for (size_t i = 0; i < snapshot->value_count; i++) {
    const quorate_config_value_t *one = snapshot->values[i];
    put_bytes(command, key_of("value.%s", one->key), one->value, one->value_size);
  }
}

static const char *reject_key(const quorate_config_snapshot_t *candidate, void *key) {
  return quorate_config_snapshot_get(candidate, key) != NULL ? "forbidden key" : NULL;
}

static void config(struct command *command) {
  const char *as = need_text(command, "as");
  const char *prefix = need_text(command, "prefix");
  const char *key = get_text(command, "reject_key");
  int64_t timeout = get_number(command, QUORATE_NO_LIMIT, 0, INT64_MAX, "timeout_ms");
  quorate_config_options_t options;
  quorate_config_options_init(&options, sizeof options);
  options.document = get_bool(command, false, "document");
  options.json = get_bool(command, false, "json");
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    struct thing made = {.kind = CONFIG};
    if (key != NULL) {
      options.validator = reject_key;
      options.user_data = made.reject_key = strdup(key);
    }
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_config_open(of->client, prefix, &options, timeout,
                                              command->cancel, &made.config, &error);
    name_it(succeeded(command, code, &error) ? as : NULL, made);
  }
  let_go(of);
}

static void config_get(struct command *command) {
  const char *key = need_text(command, "key");
  quorate_config_value_t *found = NULL;
  struct thing *of = named(command, "config");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_config_get(of->config, key, &found, &error);
    if (succeeded(command, code, &error)) {
      if (found != NULL) {
        put_bytes(command, "value", found->value, found->value_size);
      } else {
        put_bool(command, "none", true);
      }
    }
    quorate_config_value_free(&found);
  }
  let_go(of);
}

static void config_snapshot(struct command *command) {
  quorate_config_snapshot_t *snapshot = NULL;
  struct thing *of = named(command, "config");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_config_snapshot(of->config, &snapshot, &error);
    if (succeeded(command, code, &error)) put_snapshot(command, snapshot);
    quorate_config_snapshot_free(&snapshot);
  }
  let_go(of);
}

static void put_status(struct command *command, const quorate_config_status_t *status) {
  put_text(command, "state", state_name(status->state));
  put_number(command, "age_ms", status->age_ms);
  const quorate_rejection_t *rejection = status->rejection;
  if (rejection == NULL) return;
  put_number(command, "rejection.revision", rejection->revision);
  put_text(command, "rejection.message", rejection->message);
  if (rejection->key != NULL) put_text(command, "rejection.key", rejection->key);
}

static void config_status(struct command *command) {
  quorate_config_status_t *status = NULL;
  struct thing *of = named(command, "config");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_config_status(of->config, &status, &error);
    if (succeeded(command, code, &error)) put_status(command, status);
    quorate_config_status_free(&status);
  }
  let_go(of);
}

static void close_config(struct command *command) {
  struct thing *of = named(command, "config");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    quorate_code_t code = quorate_config_close(of->config, &error);
    succeeded(command, code, &error);
  }
  let_go(of);
}

const struct entry config_operations[] = {
    {"config", config},
    {"config_get", config_get},
    {"config_snapshot", config_snapshot},
    {"config_status", config_status},
    {"close_config", close_config},
    {NULL, NULL},
};
