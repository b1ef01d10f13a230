/* With no server, the first error names the address, also at the program's own time limit. */
#include "check.h"

#define ADDRESS "127.0.0.1:1"

int main(void) {
  for (int call = 0; call < 5; call++) {
    quorate_client_t *client = open_client(ADDRESS);
    quorate_queue_t *queue = open_queue();
    quorate_error_t *failure = NULL;
    quorate_registration_t *instance = NULL;
    quorate_view_t *view = NULL;
    quorate_lock_t *lock = NULL;
    quorate_cancel_t *operation = NULL;
    if (call == 0) quorate_register(client, "a", "a:1", NULL, 300, NULL, &instance, &failure);
    if (call == 1) quorate_discover(client, "a", 300, NULL, &view, &failure);
    if (call == 2) quorate_lock(client, "a", NULL, 300, NULL, &lock, &failure);
    if (call == 3) quorate_put(client, TEXT("k"), TEXT("v"), NULL, 300, NULL, NULL, &failure);
    if (call == 4) {
      OK(quorate_operation_open(queue, NULL, &operation, &error));
      CHECK(quorate_client_connected(client, 300, operation, NULL) == QUORATE_PENDING);
      quorate_event_t *done = next_event(queue);
      quorate_event_free(&done);
      quorate_operation_finish(operation, &failure);
    }
    CHECK(failure != NULL);
    puts(failure->message);
    CHECK(fflush(stdout) == 0 && strstr(failure->message, ADDRESS) != NULL);
    quorate_error_free(&failure);
    quorate_cancel_free(&operation);
    quorate_queue_free(&queue);
    quorate_client_free(&client);
  }
  return 0;
}
