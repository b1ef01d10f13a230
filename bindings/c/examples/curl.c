/* Prints the response of a service, with failover, its policy, and the baggage in $BAGGAGE.
 *   cc curl.c $(pkg-config --cflags --libs quorate libcurl)
 *   QUORATE_ENDPOINTS=127.0.0.1:2379 ./a.out http://shop/items */
#include <quorate_curl.h>
#include <stdio.h>

int main(int argc, char **argv) {
  quorate_client_t *client = NULL;
  if (argc != 2 || quorate_client_open(NULL, &client, NULL)) return 2;

  CURL *easy = curl_easy_init();
  quorate_curl_t web;
  quorate_curl_init(&web, client);
  web.baggage = getenv("BAGGAGE");
  CURLcode code = quorate_curl_perform(&web, easy, "GET", argv[1]);
  if (code != CURLE_OK) fprintf(stderr, "%s\n", web.message);
  quorate_curl_cleanup(&web);
  curl_easy_cleanup(easy);

  quorate_client_free(&client);
  return code != CURLE_OK;
}
