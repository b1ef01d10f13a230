/* The library's threads and descriptors end with the last client, and start again with the next. */
#define _POSIX_C_SOURCE 200809L
#include "remains.h"

#include <pthread.h>

static void *open_and_free(void *server) {
  for (int round = 0; round < 10; round++) {
    quorate_client_t *client = open_client(server);
    OK(quorate_put(client, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
    quorate_client_free(&client);
  }
  return NULL;
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  /* These outlive each client. */
  quorate_queue_t *queue = open_queue();
  quorate_cancel_t *cancel = NULL;
  OK(quorate_cancel_open(&cancel, &error));
  int before = remains();

  enum { CLOSED, ONLY_FREED, FREED_BEFORE_ITS_HANDLES, ENDINGS };
  for (int ending = 0; ending < ENDINGS; ending++) {
    quorate_client_t *client = open_client(argv[1]);
    quorate_lock_t *lock = NULL, *second = NULL;
    quorate_registration_t *instance = NULL;
    quorate_watch_t *watch = NULL;
    /* The previous client has given its lock up, though that had ten minutes to live. */
    quorate_hold_options_t hold;
    quorate_hold_options_init(&hold, sizeof hold);
    hold.ttl_ms = 600000;
    OK(quorate_lock(client, "ledger", &hold, SOON, cancel, &lock, &error));
    OK(quorate_register(client, "shop", "10.0.0.1:80", NULL, SOON, cancel, &instance, &error));
    OK(quorate_watch_service(client, "shop", queue, NULL, &watch, &error));
    quorate_cancel_fire(cancel);
    FAILS(QUORATE_CANCELLED, quorate_lock(client, "ledger", NULL, -1, cancel, &second, &error));
    quorate_cancel_reset(cancel);
    if (ending == FREED_BEFORE_ITS_HANDLES) quorate_client_free(&client);
    OK(quorate_lock_put(lock, TEXT("k"), TEXT("v"), NULL, SOON, NULL, NULL, &error));
    quorate_watch_free(&watch);
    quorate_registration_free(&instance);
    quorate_lock_free(&lock);
    if (ending == CLOSED) close_client(&client);
    quorate_client_free(&client);
    await_remains(before);
  }

  pthread_t thread;
  CHECK(pthread_create(&thread, NULL, open_and_free, argv[1]) == 0);
  open_and_free(argv[1]);
  CHECK(pthread_join(thread, NULL) == 0);
  await_remains(before);

  /* The process ends with its last thread, which is one of the library's. */
  quorate_client_t *client = open_client(argv[1]);
  quorate_lock_t *lock = NULL;
  OK(quorate_lock(client, "ledger", NULL, SOON, NULL, &lock, &error));
  quorate_client_free(&client);
  quorate_lock_free(&lock);
  pthread_exit(NULL);
}
