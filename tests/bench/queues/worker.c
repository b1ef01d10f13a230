/* Prints the items per second of a worker whose job does nothing. */
#define _DEFAULT_SOURCE
#include <stdatomic.h>

#include "../measure.h"

static atomic_long left;

static int32_t job(quorate_lock_t *claim, const quorate_work_item_t *item, void *stop) {
  (void)claim, (void)item;
  if (--left == 0) quorate_cancel_fire(stop);
  return QUORATE_OK;
}

int main(int argc, char **argv) {
  if (argc != 5) {
    fprintf(stderr, "usage: %s HOST:PORT QUEUE ITEMS LANES\n", argv[0]);
    return EXIT_FAILURE;
  }
  quorate_error_t *error = NULL;
  quorate_client_t *client = connected(argv[1]);
  quorate_work_queue_t *queue = NULL;
  quorate_cancel_t *stop = NULL;
  must(quorate_work_queue_open(client, argv[2], NULL, &queue, &error), &error);
  must(quorate_cancel_open(&stop, &error), &error);
  quorate_work_run_options_t options;
  quorate_work_run_options_init(&options, sizeof options);
  options.concurrency = atol(argv[4]);
  left = atol(argv[3]);
  double began = nanoseconds();
  must(quorate_work_queue_run(queue, &options, stop, job, stop, &error), &error);
  printf("%f\n", 1e9 * atof(argv[3]) / (nanoseconds() - began));
  quorate_cancel_free(&stop);
  quorate_work_queue_free(&queue);
  quorate_client_free(&client);
  return EXIT_SUCCESS;
}
