/* A plugin with the static library inside, and with -DHOST the program that loads and unloads it.
 */
#define _POSIX_C_SOURCE 200809L
#ifndef HOST
#include "check.h"

void work(const char *server, bool frees) {
  quorate_client_t *client = open_client(server);
  quorate_lock_t *lock = NULL;
  OK(quorate_lock(client, "ledger", NULL, SOON, NULL, &lock, &error));
  if (!frees) return;
  quorate_client_free(&client);
  quorate_lock_free(&lock);
}
#else
#include "remains.h"

#include <dlfcn.h>
#include <pthread.h>

static void (*work)(const char *server, bool frees);
static bool frees;

/* glibc does not unload a library while a thread that has used its thread-local storage runs. */
static void *call(void *server) {
  work(server, frees);
  return NULL;
}

int main(int argc, char **argv) {
  CHECK(argc == 3);
  int before = remains();
  for (int round = 0; round < 3; round++) {
    frees = round < 2;
    void *plugin = dlopen(argv[2], RTLD_NOW);
    CHECK(plugin != NULL);
    *(void **)&work = dlsym(plugin, "work");
    pthread_t thread;
    CHECK(pthread_create(&thread, NULL, call, argv[1]) == 0 && pthread_join(thread, NULL) == 0);
    CHECK(dlclose(plugin) == 0);
    if (frees) await_remains(before);
  }
  return 0;
}
#endif
