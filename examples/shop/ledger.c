/* Books the orders of a work queue. Of several copies, only the one that holds the lock works. */
#include <inttypes.h>
#include <quorate.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { TIMEOUT_MS = 30000 };

static quorate_cancel_t *stop;
static quorate_error_t *error;

static void on_signal(int number) {
  (void)number;
  quorate_cancel_fire(stop);
}

/* exit() releases the lock, and returns an unacknowledged order to the queue. */
static void check(quorate_code_t code) {
  if (code == QUORATE_OK) return;
  if (code == QUORATE_CANCELLED) exit(EXIT_SUCCESS);
  fprintf(stderr, "ledger: %s; %s\n", error->message, error->next_step);
  exit(EXIT_FAILURE);
}

static void book_next(quorate_work_queue_t *orders, quorate_lock_t *lock) {
  quorate_lock_t *claim;
  quorate_work_item_t *order;
  check(quorate_work_queue_claim(orders, QUORATE_NO_LIMIT, stop, &claim, &order, &error));

  /* A fenced write: the server rejects it if this process has lost the lock. */
  const char key[] = "ledger/latest";
  check(quorate_lock_put(lock, key, sizeof key - 1, order->value, order->value_size, NULL,
                         TIMEOUT_MS, NULL, NULL, &error));
  printf("ledger %d booked %s\n", getpid(), order->value);

  check(quorate_claim_ack(claim, TIMEOUT_MS, NULL, &error));
  quorate_work_item_free(&order);
  quorate_lock_free(&claim);
}

int main(void) {
  setvbuf(stdout, NULL, _IOLBF, 0);
  check(quorate_cancel_open(&stop, &error));
  signal(SIGINT, on_signal);
  signal(SIGTERM, on_signal);

  quorate_client_t *client;
  quorate_lock_t *lock;
  check(quorate_client_open(NULL, &client, &error));
  check(quorate_lock(client, "bookkeeper", NULL, QUORATE_NO_LIMIT, stop, &lock, &error));
  printf("ledger %d holds the lock, with fencing token %" PRId64 "\n", getpid(),
         quorate_lock_token(lock));

  quorate_work_queue_t *orders;
  check(quorate_work_queue_open(client, "orders", NULL, &orders, &error));
  for (;;) book_next(orders, lock);
}
