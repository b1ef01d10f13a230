/* Picks and admission under policy.yaml, and the helpers for a request's headers. */
#include "check.h"

static bool is(const char *text, const char *expected) {
  return text == NULL || expected == NULL ? text == expected : strcmp(text, expected) == 0;
}

/* Compares a text, and frees it. */
static bool was(quorate_text_t **text, const char *expected) {
  bool same = *text == NULL ? expected == NULL
                            : is((*text)->text, expected) && (*text)->size == strlen(expected);
  quorate_text_free(text);
  return same;
}

static quorate_call_t call_of(const char *method, const char *path, const quorate_label_t *label) {
  quorate_call_t call;
  quorate_call_init(&call, sizeof call);
  call.method = method;
  call.path = path;
  call.labels = label;
  call.label_count = label != NULL;
  call.caller = "default/web";
  return call;
}

static quorate_registration_t *provide(quorate_client_t *client, const char *address,
                                       const char *version, const quorate_label_t *label) {
  quorate_instance_options_t options;
  quorate_instance_options_init(&options, sizeof options);
  options.version = version;
  options.metadata = label;
  options.metadata_count = label != NULL;
  options.ttl_ms = 10 * SOON;
  quorate_registration_t *registration = NULL;
  OK(quorate_register(client, "governed", address, &options, SOON, NULL, &registration, &error));
  return registration;
}

static quorate_client_t *open_caller(const char *server, int32_t ignore_policies) {
  quorate_client_options_t options;
  quorate_client_options_init(&options, sizeof options);
  options.endpoints = &server;
  options.endpoint_count = 1;
  options.request_timeout_ms = SOON;
  options.caller = "web";
  options.ignore_policies = ignore_policies;
  quorate_client_t *client = NULL;
  OK(quorate_client_open(&options, &client, &error));
  quorate_view_t *view = NULL;
  OK(quorate_discover(client, "governed", SOON, NULL, &view, &error));
  CHECK(view->instance_count == 3);
  quorate_view_free(&view);
  return client;
}

static void routes(quorate_client_t *client) {
  quorate_pick_t *pick = NULL;
  OK(quorate_pick(client, "governed", NULL, &pick, &error));
  CHECK(is(quorate_pick_address(pick), "10.0.0.1:80") && is(quorate_pick_route(pick), "main"));
  CHECK(quorate_pick_timeout_ms(pick) == 2000 &&
        quorate_pick_try_timeout_ms(pick) == QUORATE_NO_LIMIT);
  CHECK(quorate_pick_retry_on(pick) == -1 && quorate_pick_fallback(pick) == QUORATE_FALLBACK_NONE);
  quorate_pick_free(&pick);

  quorate_call_t call = call_of("GET", "/cart/\xff?x", &(quorate_label_t){"group", "beta"});
  OK(quorate_pick_call(client, "governed", NULL, &call, &pick, &error));
  const char *subset = quorate_pick_subset(pick);
  OK(quorate_pick_report(pick, QUORATE_OUTCOME_OK, -1, -1, &error));
  /* The facts outlive the report. */
  CHECK(is(subset, "canary") && is(quorate_pick_route(pick), "testers") &&
        quorate_pick_lane(pick) == NULL);
  CHECK(quorate_pick_try_timeout_ms(pick) == 800 && quorate_pick_attempts(pick) == 2);
  CHECK(quorate_pick_retry_on(pick) ==
        (1 << QUORATE_OUTCOME_CONNECT_FAIL | 1 << QUORATE_OUTCOME_TIMEOUT));
  CHECK(quorate_pick_should_retry(pick, QUORATE_OUTCOME_TIMEOUT, 1, 800, true));
  CHECK(!quorate_pick_should_retry(pick, QUORATE_OUTCOME_FAIL, 1, 800, true));
  CHECK(!quorate_pick_should_retry(pick, QUORATE_OUTCOME_TIMEOUT, 2, 800, true));
  CHECK(!quorate_pick_should_retry(pick, QUORATE_OUTCOME_TIMEOUT, 1, 2001, true));
  CHECK(!quorate_pick_should_retry(pick, 99, 1, 0, true));
  quorate_pick_free(&pick);

  quorate_service_t *service = NULL;
  OK(quorate_service_open(client, "governed", &service, &error));
  call = call_of(NULL, "/next", NULL);
  OK(quorate_service_pick_call(service, NULL, &call, &pick, &error));
  CHECK(is(quorate_pick_address(pick), "10.0.0.2:80") &&
        quorate_pick_fallback(pick) == QUORATE_FALLBACK_ELSE);
  quorate_pick_free(&pick);
  call.baggage = "junk=\xff,lane=blue";
  OK(quorate_service_pick_call(service, NULL, &call, &pick, &error));
  CHECK(is(quorate_pick_address(pick), "10.0.0.3:80") && is(quorate_pick_lane(pick), "blue"));
  quorate_pick_free(&pick);
  call = call_of(NULL, NULL, &(quorate_label_t){"group", NULL});
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_service_pick_call(service, NULL, &call, &pick, &error));
  call.struct_size = 0;
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_service_pick_call(service, NULL, &call, &pick, &error));
  quorate_service_free(&service);

  CHECK(quorate_pick_route(NULL) == NULL && quorate_pick_attempts(NULL) == 0);
  CHECK(!quorate_pick_should_retry(NULL, QUORATE_OUTCOME_CONNECT_FAIL, 1, 0, true));
}

static void tickets(quorate_client_t *client) {
  quorate_service_t *service = NULL;
  quorate_pick_t *described = NULL, *none = NULL;
  uint64_t first = 0, second = 0, stable = 0, again = 0, canary = 0, fallen_back = 0;
  OK(quorate_service_open(client, "governed", &service, &error));
  OK(quorate_ticket_pick(service, NULL, NULL, &first, &stable, &error));
  OK(quorate_ticket_pick(service, NULL, NULL, &second, &again, &error));
  CHECK(first > 0 && first != second && stable > 0 && stable == again);
  /* The same instance by two routes is two choices. */
  quorate_call_t call = call_of(NULL, "/next", NULL);
  OK(quorate_ticket_pick(service, NULL, &call, &second, &fallen_back, &error));
  call = call_of("GET", "/cart", &(quorate_label_t){"group", "beta"});
  OK(quorate_ticket_pick(service, NULL, &call, &second, &canary, &error));
  CHECK(canary != stable && canary != fallen_back);

  OK(quorate_ticket_describe(service, second, &described, &error));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_ticket_report(service, second, 99, -1, -1, &error));
  OK(quorate_ticket_report(service, second, QUORATE_OUTCOME_OK, -1, -1, &error));
  OK(quorate_ticket_report(service, second, QUORATE_OUTCOME_FAIL, -1, -1, &error));
  FAILS(QUORATE_NOT_FOUND, quorate_ticket_describe(service, second, &none, &error));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_ticket_pick(service, NULL, NULL, NULL, NULL, &error));
  quorate_service_free(&service);
  CHECK(is(quorate_pick_address(described), "10.0.0.2:80") &&
        is(quorate_pick_route(described), "testers"));
  CHECK(quorate_pick_attempt_timeout_ms(described, 0) == 800 &&
        quorate_pick_attempt_timeout_ms(described, 1500) == 500);
  CHECK(!quorate_pick_should_retry_or(described, QUORATE_OUTCOME_TIMEOUT, 2, 0, true, 9));
  quorate_pick_free(&described);
}

/* The client ignores the policy, so it has three instances. */
static void hedging(quorate_client_t *client) {
  quorate_service_t *service = NULL;
  OK(quorate_service_open(client, "governed", &service, &error));
  quorate_call_t call = call_of("GET", "/cart", NULL);
  quorate_verdict_t good = {QUORATE_OUTCOME_OK, 200, -1, false};
  for (int made = 0; made <= 16; made++) {
    quorate_attempts_t *attempts = NULL;
    uint64_t first = 0, copy = 0, third = 0, choice = 0, other = 0;
    OK(quorate_attempts_open(service, &call, -1, &attempts, &error));
    OK(quorate_attempts_offer_hedge(attempts, true, true, &error));
    OK(quorate_attempts_pick(attempts, service, &first, &choice, &error));
    int64_t delay = quorate_attempts_hedge_delay_ms(attempts);
    /* Twice the median and 25 ms, once the route has had 16 calls. */
    CHECK(made < 16 ? delay == QUORATE_NO_LIMIT : delay == 45 || delay == 46);
    if (made == 16) {
      OK(quorate_attempts_hedge(attempts, service, &copy, &other, &error));
      CHECK(copy > 0 && other != choice);
      OK(quorate_attempts_hedge(attempts, service, &third, &other, &error));
      CHECK(third == 0);
      OK(quorate_ticket_report(service, copy, QUORATE_OUTCOME_CANCELLED, -1, -1, &error));
    }
    OK(quorate_ticket_finish(service, first, good, 10000, NULL, &error));
    quorate_attempts_free(&attempts);
  }
  quorate_service_free(&service);
}

/* With a new client, whose first admission has to wait for the policy. */
static void admission(const char *server) {
  quorate_client_t *client = open_client(server);
  quorate_admission_t *first = NULL, *second = NULL;
  int64_t wait = 0;
  FAILS(QUORATE_PERMISSION_DENIED,
        quorate_admit_or_refuse(client, "governed", NULL, SOON, NULL, &first, &wait, NULL, &error));
  CHECK(first == NULL && wait == -1);

  quorate_call_t call = call_of("PUT", "/", NULL);
  OK(quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &first, NULL, NULL, &error));
  CHECK(!quorate_admission_audited(first));
  FAILS(QUORATE_RESOURCE_EXHAUSTED,
        quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &second, NULL, NULL, &error));
  quorate_admission_free(&first);
  OK(quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &second, NULL, NULL, &error));
  call.caller = "default/web\xff";
  FAILS(QUORATE_PERMISSION_DENIED,
        quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &first, NULL, NULL, &error));

  call = call_of("GET", "/export", &(quorate_label_t){"user", "ada"});
  OK(quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &first, NULL, NULL, &error));
  quorate_admission_free(&first);
  FAILS(QUORATE_RESOURCE_EXHAUSTED,
        quorate_admit_or_refuse(client, "governed", &call, 0, NULL, &first, &wait, NULL, &error));
  CHECK(wait > 1800000 && wait <= 3600000);

  quorate_policy_t *policy = NULL;
  OK(quorate_policy(client, "governed", &policy, &error));
  CHECK(policy->revision > 0 && strstr(policy->json, "\"default/governed\"") != NULL);
  quorate_policy_free(&policy);
  OK(quorate_admit_or_refuse(client, "ungoverned", NULL, SOON, NULL, &first, NULL, NULL, &error));
  quorate_admission_free(&first);
  OK(quorate_policy(client, "ungoverned", &policy, &error));
  CHECK(policy == NULL);

  quorate_text_t *name = NULL;
  OK(quorate_client_caller(client, &name, &error));
  CHECK(was(&name, NULL));
  close_client(&client);
  /* An admission may outlive its client. */
  quorate_admission_free(&second);
}

static void headers(void) {
  quorate_text_t *text = NULL;
  OK(quorate_baggage_lane("a=1, lane = sky%20blue;p", &text, &error));
  CHECK(was(&text, "sky blue"));
  OK(quorate_baggage_lane(NULL, &text, &error));
  CHECK(was(&text, NULL));
  OK(quorate_baggage_with_lane("a=1,lane=red", "blue", &text, &error));
  CHECK(was(&text, "lane=blue,a=1"));
  OK(quorate_baggage_with_lane("lane=red,b=\xff", NULL, &text, &error));
  CHECK(was(&text, ""));
  OK(quorate_baggage_merge("a=1", "a=2,b=3", &text, &error));
  CHECK(was(&text, "a=1,b=3"));
  int64_t wait = 0;
  CHECK(quorate_http_outcome(503, "2", &wait) == QUORATE_OUTCOME_OVERLOADED && wait == 2000);
  CHECK(quorate_http_outcome(503, "\xff", &wait) == QUORATE_OUTCOME_OVERLOADED && wait == -1);
  CHECK(quorate_http_outcome(503, NULL, NULL) == QUORATE_OUTCOME_FAIL);
  bool may_retry = true;
  CHECK(quorate_grpc_status_outcome(14, "", "-1", NULL, &may_retry) == QUORATE_OUTCOME_FAIL &&
        !may_retry);
  CHECK(quorate_grpc_status_outcome(8, "message larger than max", NULL, NULL, NULL) ==
        QUORATE_OUTCOME_OK);
  CHECK(quorate_grpc_status_outcome(8, NULL, "250", &wait, NULL) == QUORATE_OUTCOME_OVERLOADED &&
        wait == 250);
  OK(quorate_certificate_caller(TEXT("no certificate"), &text, &error));
  CHECK(was(&text, NULL));
  FAILS(QUORATE_INVALID_ARGUMENT, quorate_baggage_lane("lane=a", NULL, &error));
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate_client_t *provider = open_client(argv[1]);
  quorate_registration_t *instances[] = {
      provide(provider, "10.0.0.1:80", "1", NULL),
      provide(provider, "10.0.0.2:80", "2", NULL),
      provide(provider, "10.0.0.3:80", "1", &(quorate_label_t){"lane", "blue"}),
  };
  quorate_text_t *name = NULL;
  OK(quorate_client_caller(provider, &name, &error));
  CHECK(was(&name, "default/governed"));

  quorate_client_t *client = open_caller(argv[1], 0);
  routes(client);
  tickets(client);
  close_client(&client);
  client = open_caller(argv[1], 1);
  quorate_pick_t *pick = NULL;
  OK(quorate_pick(client, "governed", NULL, &pick, &error));
  CHECK(quorate_pick_route(pick) == NULL && quorate_pick_timeout_ms(pick) == QUORATE_NO_LIMIT);
  CHECK(quorate_pick_should_retry_or(pick, QUORATE_OUTCOME_FAIL, 9, 0, true, 9) &&
        !quorate_pick_should_retry_or(pick, QUORATE_OUTCOME_FAIL, 1, 0, true, 0));
  quorate_pick_free(&pick);
  hedging(client);
  close_client(&client);

  admission(argv[1]);
  headers();
  close_client(&provider);
  for (size_t i = 0; i < 3; i++) quorate_registration_free(&instances[i]);
  return 0;
}
