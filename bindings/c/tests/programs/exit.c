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

/* Runs after the library's own end: all is closed, and can be freed. */
static void late(void) {
  FAILS(QUORATE_CLOSED, quorate_put(client, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
  quorate_client_t *another = NULL;
  FAILS(QUORATE_CLOSED, quorate_client_open(NULL, &another, &error));
  CHECK(quorate_lock_is_lost(held));
  quorate_lock_free(&held);
  quorate_leadership_free(&leads);
  quorate_registration_free(&registration);
  quorate_watch_free(&watch);
  quorate_client_free(&client);
  quorate_queue_free(&queue);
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

int main(int argc, char **argv) {
  CHECK(argc == 4);
  const char *how = argv[2];
  char *name = argv[3];
  if (strcmp(how, "late") == 0) CHECK(atexit(late) == 0);
  if (strcmp(how, "linger") == 0) CHECK(atexit(linger) == 0);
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
    CHECK(pthread_create(&thread, NULL, stand_in_line, name) == 0);
  }
  if (strcmp(how, "callback") == 0) {
    for (;;) pause();
  }
  return 0;
}
