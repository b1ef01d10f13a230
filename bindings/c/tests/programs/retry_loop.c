/* The retry loop that quorate_pick_should_retry() prescribes, with a request that always fails. */
#include "check.h"

#define MOST 3

static void tries_each_instance_once(quorate_client_t *client, const char *name, size_t count) {
  quorate_pick_t *picks[MOST + 1] = {NULL};
  const char *tried[MOST + 1];
  quorate_pick_options_t options;
  quorate_pick_options_init(&options, sizeof options);
  options.exclude = tried;
  size_t made = 0;
  do {
    CHECK(made <= count);
    options.exclude_count = made;
    OK(quorate_pick(client, name, &options, &picks[made], &error));
    if (made > 0 && !quorate_pick_may_retry(picks[made])) break;
    tried[made] = quorate_pick_id(picks[made]);
    OK(quorate_pick_report(picks[made++], QUORATE_OUTCOME_CONNECT_FAIL, -1, -1, &error));
  } while (quorate_pick_should_retry(picks[made - 1], QUORATE_OUTCOME_CONNECT_FAIL, made, 0, true));
  CHECK(made == count);
  /* The budget alone would allow another. */
  CHECK(quorate_may_retry(client, name));
  for (size_t i = 0; i <= made; i++) quorate_pick_free(&picks[i]);
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate_client_t *client = open_client(argv[1]);
  for (size_t count = 1; count <= MOST; count++) {
    char name[32], address[32];
    snprintf(name, sizeof name, "shop%zu", count);
    quorate_registration_t *registrations[MOST];
    for (size_t i = 0; i < count; i++) {
      snprintf(address, sizeof address, "10.0.0.%zu:80", i + 1);
      OK(quorate_register(client, name, address, NULL, SOON, NULL, &registrations[i], &error));
    }
    quorate_view_t *view = NULL;
    OK(quorate_discover(client, name, SOON, NULL, &view, &error));
    CHECK(view->instance_count == count);
    quorate_view_free(&view);
    tries_each_instance_once(client, name, count);
    /* Now the breakers are open, so the picks ignore health. */
    tries_each_instance_once(client, name, count);
    for (size_t i = 0; i < count; i++) quorate_registration_free(&registrations[i]);
  }
  close_client(&client);
  return 0;
}
