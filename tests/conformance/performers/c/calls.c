/* The commands about single calls: picks, their reports, and admission. */
#define _POSIX_C_SOURCE 200809L
#include "operations.h"
#include "things.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

static const char *const WHYS[] = {"normal", "slow_start", "excluded_fallback", "panic", "probe"};
static const char *const OUTCOMES[] = {"ok",         "fail",      "timeout", "connect_fail",
                                       "overloaded", "cancelled", NULL};
static const char *const FALLBACKS[] = {NULL, "zone", "empty_lane", "empty_subset", "else"};

/* Room for a number in decimal. */
#define DIGITS 24

/* A command's call. The values of its `label_prefix` labels end with a number: see number_labels().
 */
struct call {
  quorate_call_t attributes;
  char **numbers;
  size_t number_count;
};

static struct call get_call(struct command *command) {
  struct call call = {.numbers = keep(command, (command->field_count + 1) * sizeof(char *))};
  quorate_call_init(&call.attributes, sizeof call.attributes);
  call.attributes.method = get_text(command, "method");
  call.attributes.path = get_text(command, "path");
  call.attributes.baggage = get_text(command, "baggage");
  call.attributes.caller = get_text(command, "caller");
  quorate_label_t *labels = keep(command, (command->field_count + 1) * sizeof *labels);
  call.attributes.labels = labels;
  quorate_label_t *headers = keep(command, (command->field_count + 1) * sizeof *headers);
  call.attributes.headers = headers;
  call.attributes.verified = get_bool(command, false, "verified");
  for (size_t i = 0; i < command->field_count; i++) {
    const char *key = command->fields[i].key;
    if (strncmp(key, "headers.", 8) == 0) {
      headers[call.attributes.header_count++] =
          (quorate_label_t){key + 8, get_text(command, "%s", key)};
    }
    bool is_prefix = strncmp(key, "label_prefix.", 13) == 0;
    if (!is_prefix && strncmp(key, "labels.", 7) != 0) continue;
    const char *given = get_text(command, "%s", key);
    char *value = strcpy(keep(command, strlen(given) + DIGITS), given);
    if (is_prefix) call.numbers[call.number_count++] = value + strlen(value);
    labels[call.attributes.label_count++] = (quorate_label_t){strchr(key, '.') + 1, value};
  }
  return call;
}

static void number_labels(struct call *call, int64_t number) {
  for (size_t i = 0; i < call->number_count; i++) {
    snprintf(call->numbers[i], DIGITS, "%lld", (long long)number);
  }
}

static void put_optional(struct command *command, const char *key, const char *text) {
  if (text != NULL) put_text(command, key, text);
}

static void put_facts(struct command *command, const quorate_pick_t *pick) {
  put_optional(command, "route", quorate_pick_route(pick));
  put_optional(command, "subset", quorate_pick_subset(pick));
  put_optional(command, "lane", quorate_pick_lane(pick));
  put_optional(command, "fallback", FALLBACKS[quorate_pick_fallback(pick)]);
  int64_t timeout = quorate_pick_timeout_ms(pick), try_timeout = quorate_pick_try_timeout_ms(pick);
  if (timeout >= 0) put_number(command, "timeout_ms", timeout);
  if (try_timeout >= 0) put_number(command, "try_timeout_ms", try_timeout);
  if (quorate_pick_attempts(pick) > 0) put_number(command, "attempts", quorate_pick_attempts(pick));
  int32_t retry_on = quorate_pick_retry_on(pick);
  if (retry_on < 0) return;
  const int by_name[] = {QUORATE_OUTCOME_CONNECT_FAIL, QUORATE_OUTCOME_FAIL,
                         QUORATE_OUTCOME_OVERLOADED, QUORATE_OUTCOME_TIMEOUT};
  put_list(command, "retry_on");
  for (size_t i = 0, place = 0; i < sizeof by_name / sizeof *by_name; i++) {
    const char *name = OUTCOMES[by_name[i]];
    if (retry_on & (1 << by_name[i])) put_element(command, place++, name, strlen(name));
  }
}

static void pick(struct command *command) {
  const char *service = need_text(command, "service");
  const char *as = get_text(command, "as");
  quorate_pick_options_t options;
  quorate_pick_options_init(&options, sizeof options);
  struct bytes sticky = get_bytes(command, "sticky");
  options.sticky = sticky.data;
  options.sticky_size = sticky.size;
  options.exclude = get_list(command, &options.exclude_count, "excluding");
  struct call call = get_call(command);
  struct thing *of = client_of(command);
  struct thing made = {.kind = PICK};
  quorate_error_t *error = NULL;
  if (of != NULL && ready(command) &&
      succeeded(
          command,
          quorate_pick_call(of->client, service, &options, &call.attributes, &made.pick, &error),
          &error)) {
    put_text(command, "address", quorate_pick_address(made.pick));
    put_text(command, "id", quorate_pick_id(made.pick));
    put_text(command, "state", state_name(quorate_pick_state(made.pick)));
    put_text(command, "why", WHYS[quorate_pick_why(made.pick)]);
    put_facts(command, made.pick);
    name_it(as, made);
  }
  let_go(of);
}

static void report(struct command *command) {
  int32_t outcome = get_name(command, INT32_MAX, OUTCOMES, QUORATE_OUTCOME_OK, "outcome");
  int64_t latency = get_number(command, -1, 0, INT64_MAX / 1000, "latency_ms");
  int64_t retry_after = get_number(command, -1, 0, INT64_MAX, "retry_after_ms");
  struct thing *of = named(command, "pick");
  if (of != NULL && ready(command)) {
    quorate_error_t *error = NULL;
    succeeded(command,
              quorate_pick_report(of->pick, outcome, latency < 0 ? -1 : latency * 1000, retry_after,
                                  &error),
              &error);
  }
  let_go(of);
}

static void may_retry(struct command *command) {
  if (has(command, "pick")) {
    struct thing *of = named(command, "pick");
    if (of != NULL && ready(command)) put_bool(command, "value", quorate_pick_may_retry(of->pick));
    let_go(of);
    return;
  }
  const char *service = need_text(command, "service");
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    put_bool(command, "value", quorate_may_retry(of->client, service));
  }
  let_go(of);
}

/* A list of counts, by their keys in the response. */
struct tally {
  struct tally *next;
  int64_t count;
  char key[];
};

static void count_one(struct tally **tallies, const char *kind, const char *name) {
  if (name == NULL) return;
  const char *key = key_of("%s.%s", kind, name);
  while (*tallies != NULL && strcmp((*tallies)->key, key) != 0) tallies = &(*tallies)->next;
  if (*tallies == NULL) {
    *tallies = calloc(1, sizeof **tallies + strlen(key) + 1);
    if (*tallies == NULL) abort();
    strcpy((*tallies)->key, key);
  }
  (*tallies)->count++;
}

static void pick_many(struct command *command) {
  const char *service = need_text(command, "service");
  int64_t count = get_number(command, 0, 0, 10000000, "count");
  struct bytes prefix = get_bytes(command, "sticky_prefix");
  quorate_pick_options_t options;
  quorate_pick_options_init(&options, sizeof options);
  options.exclude = get_list(command, &options.exclude_count, "excluding");
  struct call call = get_call(command);
  for (size_t i = 0; i < command->field_count; i++) {
    struct field *field = &command->fields[i];
    if (strncmp(field->key, "outcome.", 8) == 0 || strncmp(field->key, "latency_ms.", 11) == 0) {
      field->read = true;
    }
  }
  struct thing *of = client_of(command);
  if (of == NULL || !ready(command)) {
    let_go(of);
    return;
  }
  char *sticky = keep(command, prefix.size + DIGITS);
  struct tally *tallies = NULL;
  int64_t failed = 0;
  for (int64_t i = 0; i < count && command->failure == NULL; i++) {
    if (prefix.data != NULL) {
      memcpy(sticky, prefix.data, prefix.size);
      int digits = snprintf(sticky + prefix.size, DIGITS, "%lld", (long long)i);
      options.sticky = sticky;
      options.sticky_size = prefix.size + (size_t)digits;
    }
    number_labels(&call, i);
    quorate_pick_t *chosen = NULL;
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_pick_call(of->client, service, &options, &call.attributes, &chosen, &error);
    if (code == QUORATE_NO_ENDPOINTS) {
      failed++;
      quorate_error_free(&error);
      continue;
    }
    if (!succeeded(command, code, &error)) break;
    const char *address = quorate_pick_address(chosen);
    count_one(&tallies, "count", address);
    count_one(&tallies, "why", WHYS[quorate_pick_why(chosen)]);
    count_one(&tallies, "route", quorate_pick_route(chosen));
    count_one(&tallies, "subset", quorate_pick_subset(chosen));
    count_one(&tallies, "lane", quorate_pick_lane(chosen));
    count_one(&tallies, "fallback", FALLBACKS[quorate_pick_fallback(chosen)]);
    const char *named = get_text(command, "outcome.%s", address);
    if (named != NULL && strcmp(named, "refused") == 0) {
      code = quorate_pick_report_refused(chosen, &error);
    } else {
      int32_t outcome = get_name(command, QUORATE_OUTCOME_OK, OUTCOMES, QUORATE_OUTCOME_OK,
                                 "outcome.%s", address);
      int64_t latency = get_number(command, 1, 0, INT64_MAX / 1000, "latency_ms.%s", address);
      code = quorate_pick_report(chosen, outcome, latency * 1000, -1, &error);
    }
    succeeded(command, code, &error);
    quorate_pick_free(&chosen);
  }
  while (tallies != NULL) {
    struct tally *tally = tallies;
    tallies = tally->next;
    put_number(command, tally->key, tally->count);
    free(tally);
  }
  put_number(command, "failed", failed);
  let_go(of);
}

static void policy(struct command *command) {
  const char *service = need_text(command, "service");
  struct thing *of = client_of(command);
  quorate_policy_t *found = NULL;
  quorate_error_t *error = NULL;
  if (of != NULL && ready(command) &&
      succeeded(command, quorate_policy(of->client, service, &found, &error), &error)) {
    if (found != NULL) {
      put_number(command, "revision", (int64_t)found->revision);
      put_text(command, "json", found->json);
    } else {
      put_bool(command, "none", true);
    }
  }
  quorate_policy_free(&found);
  let_go(of);
}

static void admit(struct command *command) {
  const char *service = need_text(command, "service");
  const char *as = get_text(command, "as");
  struct call call = get_call(command);
  struct thing *of = client_of(command);
  if (of != NULL && ready(command)) {
    struct thing made = {.kind = ADMISSION};
    quorate_error_t *error = NULL;
    quorate_code_t code =
        quorate_admit_or_refuse(of->client, service, &call.attributes, QUORATE_NO_LIMIT,
                                command->cancel, &made.admission, NULL, NULL, &error);
    if (succeeded(command, code, &error)) name_it(as, made);
  }
  let_go(of);
}

static void admit_many(struct command *command) {
  const char *service = need_text(command, "service");
  int64_t count = get_number(command, 0, 0, 10000000, "count");
  int64_t pause_ms = get_number(command, 0, 0, 60000, "pause_ms");
  struct timespec pause = {pause_ms / 1000, pause_ms % 1000 * 1000000};
  struct call call = get_call(command);
  struct thing *of = client_of(command);
  int64_t admitted = 0, denied = 0, limited = 0, refused = 0, last_retry_after = -1;
  for (int64_t i = 0; of != NULL && ready(command) && i < count; i++) {
    number_labels(&call, i);
    quorate_admission_t *admission = NULL;
    quorate_error_t *error = NULL;
    int64_t retry_after = -1;
    quorate_text_t *why = NULL;
    quorate_code_t code =
        quorate_admit_or_refuse(of->client, service, &call.attributes, QUORATE_NO_LIMIT,
                                command->cancel, &admission, &retry_after, &why, &error);
    refused += why != NULL;
    quorate_text_free(&why);
    if (code == QUORATE_PERMISSION_DENIED) {
      denied++;
    } else if (code == QUORATE_RESOURCE_EXHAUSTED) {
      limited++;
      last_retry_after = retry_after;
    } else if (succeeded(command, code, &error)) {
      admitted++;
    }
    quorate_error_free(&error);
    quorate_admission_free(&admission);
    if (pause_ms > 0) nanosleep(&pause, NULL);
  }
  put_number(command, "admitted", admitted);
  put_number(command, "denied", denied);
  put_number(command, "limited", limited);
  put_number(command, "refused", refused);
  if (last_retry_after >= 0) put_number(command, "retry_after_ms", last_retry_after);
  let_go(of);
}

static void release(struct command *command) {
  const char *name = need_text(command, "admission");
  if (ready(command) && !forget(name)) fail(command, "performer:unknown_name", false, name);
}

const struct entry call_operations[] = {
    {"pick", pick},     {"report", report}, {"may_retry", may_retry},   {"pick_many", pick_many},
    {"policy", policy}, {"admit", admit},   {"admit_many", admit_many}, {"release", release},
    {NULL, NULL},
};
