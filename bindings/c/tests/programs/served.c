/* Reports requests as a middleware does, of which a quarter succeed. Runs until its input ends. */
#include "check.h"

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate_client_t *client = open_client(argv[1]);
  quorate_registration_t *registration = NULL;
  OK(quorate_register(client, "shop", "127.0.0.1:80", NULL, SOON, NULL, &registration, &error));
  /* A refusal and a request whose caller left at once do not count. */
  OK(quorate_provider_served(client, "shop", 429, false, true, false, 10, &error));
  OK(quorate_provider_served(client, "shop", -1, false, false, false, 10, &error));
  OK(quorate_provider_served(client, "shop", 401, false, false, false, 10, &error));
  OK(quorate_provider_served(client, "shop", 503, true, false, false, 10, &error));
  OK(quorate_provider_served(client, "shop", 200, false, false, true, 10, &error));
  OK(quorate_provider_served(client, "shop", 200, false, false, false, 10, &error));
  CHECK(getchar() == EOF);
  quorate_registration_free(&registration);
  close_client(&client);
  return 0;
}
