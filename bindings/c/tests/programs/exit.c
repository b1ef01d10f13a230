/* Ends with everything open, in the way its second argument says; its third is the name under which
 * it holds everything. */
#define _POSIX_C_SOURCE 200809L
#include "check.h"

#include <pthread.h>
#include <signal.h>
#include <unistd.h>

static quorate_client_t *client;
static quorate_registration_t *registration;
static quorate_lock_t *held;
static quorate_leadership_t *leads;
static quorate_watch_t *watch;
static quorate_queue_t *queue;

static pthread_t workers[3];

/* Runs after the library's exit handler: the client works, and its handles can be freed. */
static void late(void) {
  OK(quorate_put(client, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
  quorate_client_t *another = NULL;
  OK(quorate_client_open(NULL, &another, &error));
  CHECK(quorate_lock_is_lost(held));
  quorate_lock_free(&held);
  quorate_leadership_free(&leads);
  quorate_registration_free(&registration);
  quorate_watch_free(&watch);
  quorate_client_free(&client);
  quorate_queue_free(&queue);
}

/* Runs after the library's exit handler, which has asked the workers to stop. */
static void join(void) {
  for (int i = 0; i < 3; i++) CHECK(pthread_join(workers[i], NULL) == 0);
  quorate_lock_t *last = NULL;
  OK(quorate_lock(client, "last", NULL, SOON, NULL, &last, &error));
  OK(quorate_lock_put(last, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
}

/* Runs after all exit handlers. */
__attribute__((destructor)) static void destructor(void) {
  if (client && held) OK(quorate_client_connected(client, SOON, NULL, &error));
}

/* Runs before the library's own end, on a thread that has lost its thread-local storage. */
static void early(void) {
  OK(quorate_lock_unlock(held, SOON, NULL, &error));
  OK(quorate_registration_deregister(registration, SOON, NULL, &error));
  close_client(&client);
}

/* Runs after the library's exit handler, and works until its input ends. */
static void linger(void) {
  CHECK(quorate_lock_is_lost(held));
  CHECK(puts("lingering") >= 0 && fflush(stdout) == 0 && getchar() == EOF);
}

static void *leave(void *unused) {
  (void)unused;
  exit(0);
}

static void leave_by_callback(const quorate_event_t *event, void *user_data) {
  (void)event;
  (void)user_data;
  exit(0);
}

static void *stand_in_line(void *name) {
  quorate_lock_t *second = NULL;
  quorate_lock(client, name, NULL, QUORATE_NO_LIMIT, NULL, &second, NULL);
  return NULL;
}

static int32_t lead_until_lost(quorate_leadership_t *leadership, void *unused) {
  (void)unused;
  bool lost = false;
  OK(quorate_leadership_wait_lost(leadership, QUORATE_NO_LIMIT, NULL, &lost, &error));
  CHECK(lost);
  return QUORATE_LOCK_LOST;
}

static void *keep_leading(void *unused) {
  FAILS(QUORATE_CLOSED, quorate_run_as_leader(client, "worker", TEXT("x"), NULL, NULL,
                                              lead_until_lost, NULL, &error));
  return unused;
}

static void *read_events(void *unused) {
  for (bool ended = false; !ended;) {
    quorate_event_t *event = next_event(queue);
    ended = event->kind == QUORATE_EVENT_END;
    quorate_event_free(&event);
  }
  return unused;
}

int main(int argc, char **argv) {
  CHECK(argc == 4);
  const char *how = argv[2];
  char *name = argv[3];
  if (strcmp(how, "late") == 0) CHECK(atexit(late) == 0);
  if (strcmp(how, "linger") == 0) CHECK(atexit(linger) == 0);
  if (strcmp(how, "join") == 0) CHECK(atexit(join) == 0);
  client = open_client(argv[1]);
  queue = open_queue();
  if (strcmp(how, "dead") == 0) {
    /* Nobody answers there; leaving takes no longer than it may. */
    OK(quorate_watch_service(client, name, queue, NULL, &watch, &error));
    return 0;
  }
  quorate_instance_options_t instance;
  quorate_instance_options_init(&instance, sizeof instance);
  instance.ttl_ms = 600000;
  quorate_hold_options_t hold;
  quorate_hold_options_init(&hold, sizeof hold);
  hold.ttl_ms = 600000;
  OK(quorate_register(client, name, "10.0.0.1:80", &instance, SOON, NULL, &registration, &error));
  OK(quorate_lock(client, name, &hold, SOON, NULL, &held, &error));
  char chief[64];
  CHECK(snprintf(chief, sizeof chief, "%s-chief", name) < (int)sizeof chief);
  OK(quorate_campaign(client, chief, TEXT("x"), &hold, SOON, NULL, &leads, &error));
  puts("ending");
  CHECK(fflush(stdout) == 0);
  if (strcmp(how, "callback") == 0) {
    quorate_lock_release_at_close(held);
    quorate_leadership_release_at_close(leads);
    OK(quorate_queue_dispatch(queue, leave_by_callback, NULL, &error));
  }
  OK(quorate_watch_service(client, name, queue, NULL, &watch, &error));
  if (strcmp(how, "early") == 0) CHECK(atexit(early) == 0);
  if (strcmp(how, "freed") == 0) quorate_client_free(&client);
  if (strcmp(how, "sigwait") == 0) {
    /* A thread of the library that accepted these signals would end the process. */
    for (const int *number = (int[]){SIGTERM, SIGPIPE, 0}; *number; number++) {
      sigset_t set;
      int received;
      CHECK(sigemptyset(&set) == 0 && sigaddset(&set, *number) == 0);
      CHECK(pthread_sigmask(SIG_BLOCK, &set, NULL) == 0 && kill(getpid(), *number) == 0);
      CHECK(sigwait(&set, &received) == 0 && received == *number);
    }
  }
  pthread_t thread;
  if (strcmp(how, "thread") == 0) {
    CHECK(pthread_create(&thread, NULL, leave, NULL) == 0);
    pthread_join(thread, NULL);
  }
  if (strcmp(how, "waiting") == 0) {
    /* The exit may or may not find that thread still running. */
    quorate_lock_release_at_close(held);
    quorate_leadership_release_at_close(leads);
    CHECK(pthread_create(&thread, NULL, stand_in_line, name) == 0);
  }
  if (strcmp(how, "join") == 0) {
    CHECK(pthread_create(&workers[0], NULL, stand_in_line, name) == 0);
    CHECK(pthread_create(&workers[1], NULL, keep_leading, NULL) == 0);
    CHECK(pthread_create(&workers[2], NULL, read_events, NULL) == 0);
    OK(quorate_put(client, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
  }
  if (strcmp(how, "callback") == 0) {
    for (;;) pause();
  }
  return 0;
}
