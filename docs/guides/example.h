/* Error handling and setup for the C examples of these guides. Save it beside an example. */

#include <quorate.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Exits if the call fails. The call's last argument is `&error`. */
#define CHECK(call)                                                                                \
  do {                                                                                             \
    quorate_error_t *error = NULL;                                                                 \
    if ((call) != QUORATE_OK) {                                                                    \
      fprintf(stderr, "%s: %s; %s\n", error->name, error->message, error->next_step);              \
      exit(1);                                                                                     \
    }                                                                                              \
  } while (0)

/* A string as the pointer and size arguments of a key or value. */
#define BYTES(text) (text), strlen(text)

/* Opens a client of one server; `given` may be NULL. Returning from main closes the client. */
static inline quorate_client_t *open_client(const char *server,
                                            const quorate_client_options_t *given) {
  quorate_client_options_t options;
  quorate_client_options_init(&options, sizeof options);
  if (given) options = *given;
  options.endpoints = &server;
  options.endpoint_count = 1;
  quorate_client_t *client = NULL;
  CHECK(quorate_client_open(&options, &client, &error));
  return client;
}
