/* The libcurl caller for costs.py. */
#define _POSIX_C_SOURCE 200809L
#include "../../measure.h"
#include <quorate_curl.h>

static size_t discard(char *data, size_t item_size, size_t count, void *unused) {
  (void)data, (void)unused;
  return item_size * count;
}

int main(int argument_count, char **arguments) {
  if (argument_count != 4) return 2;
  bool has_sdk = arguments[2][0];
  quorate_curl_t web;
  quorate_curl_init(&web, has_sdk ? connected(getenv("QUORATE_ENDPOINTS")) : NULL);
  CURL *easy = curl_easy_init();
  curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, discard);
  curl_easy_setopt(easy, CURLOPT_FAILONERROR, 1L);
  for (int count, number = 0; scanf("%d", &count) == 1; puts(""), fflush(stdout)) {
    while (count-- > 0) {
      char url[256];
      snprintf(url, sizeof url, "%s%d", arguments[3], number++);
      if (!has_sdk) curl_easy_setopt(easy, CURLOPT_URL, url);
      if (has_sdk ? quorate_curl_perform(&web, easy, "GET", url) : curl_easy_perform(easy))
        return 1;
    }
  }
  return 0;
}
