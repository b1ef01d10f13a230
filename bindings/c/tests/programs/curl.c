/* quorate_curl.h against the servers of http_instances.py, under curl.yaml. It is C99 and C++17. */
#include "check.h"
#include <quorate_curl.h>

typedef struct {
  char text[4096];
} buffer_t;

static quorate_client_t *client, *provider;
static quorate_registration_t *registrations[64];
static size_t registration_count;
/* Two instances, and a dead one. */
static char **ports;

static quorate_curl_t web;
static CURL *easy;
static buffer_t body, head;

static size_t collect(char *bytes, size_t one, size_t size, void *buffer) {
  char *text = ((buffer_t *)buffer)->text;
  size_t used = strlen(text);
  CHECK(one == 1 && used + size < sizeof(buffer_t));
  memcpy(text + used, bytes, size);
  text[used + size] = '\0';
  return size;
}

static void provide(const char *service, int index, uint32_t weight, const char *lane) {
  char address[32], version[] = {(char)('0' + index), '\0'};
  snprintf(address, sizeof address, "127.0.0.1:%s", ports[index]);
  quorate_label_t label = {"lane", lane};
  quorate_instance_options_t options;
  quorate_instance_options_init(&options, sizeof options);
  options.id = lane;
  options.version = version;
  options.weight = weight;
  options.metadata = &label;
  options.metadata_count = lane != NULL;
  options.ttl_ms = 10 * SOON;
  OK(quorate_register(provider, service, address, &options, SOON, NULL,
                      &registrations[registration_count++], &error));
}

/* Starts with default settings, and a new service with both instances unless that is NULL. */
static void begin(const char *service) {
  for (int index = 0; service && index < 2; index++) provide(service, index, 100, NULL);
  quorate_curl_cleanup(&web);
  quorate_curl_init(&web, client);
  web.header_function = collect;
  web.header_data = &head;
  curl_easy_reset(easy);
  curl_easy_setopt(easy, CURLOPT_PROXY, "");
  curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, collect);
  curl_easy_setopt(easy, CURLOPT_WRITEDATA, &body);
}

static CURLcode call(const char *method, const char *url) {
  body.text[0] = head.text[0] = '\0';
  CURLcode code = quorate_curl_perform(&web, easy, method, url);
  CHECK((code == CURLE_OK) == (web.message[0] == '\0'));
  return code;
}

static long status(void) {
  long number = 0;
  curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &number);
  return number;
}

static bool got(const char *part) { return strstr(body.text, part) != NULL; }

static bool got_only(const char *text) { return strcmp(body.text, text) == 0; }

static bool came_from(int index) {
  char part[32];
  snprintf(part, sizeof part, "[port=%s]", ports[index]);
  return got(part);
}

/* The number of requests for a path that the instances have received. A plain transfer asks. */
static int arrivals(const char *path) {
  char url[128];
  snprintf(url, sizeof url, "http://127.0.0.1:%s/count%s", ports[0], path);
  begin(NULL);
  CHECK(call("GET", url) == CURLE_OK);
  return atoi(body.text);
}

static void a_post_passes_over_a_dead_instance(void) {
  provide("half-dead", 2, 10000, NULL);
  provide("half-dead", 0, 1, NULL);
  begin(NULL);
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "order=1");
  for (int i = 0; i < 5; i++)
    CHECK(call("POST", "http://half-dead/orders") == CURLE_OK && got("[body=order=1]"));
  CHECK(arrivals("/orders") == 5);

  provide("dead", 2, 100, NULL);
  CHECK(call("GET", "http://dead/") == CURLE_COULDNT_CONNECT && strstr(web.message, ports[2]));
}

static void the_program_sees_only_the_last_attempt(void) {
  const char *urls[] = {"http://flaky/get/busy", "http://flaky/get/drop",
                        "http://flaky/get/cut-head"};
  begin("flaky");
  for (size_t i = 0; i < 3; i++) {
    CHECK(call("GET", urls[i]) == CURLE_OK && status() == 200);
    CHECK(strncmp(body.text, "GET /get/", 9) == 0);
    CHECK(strncmp(head.text, "HTTP/1.1 200 OK\r\nContent-Length", 31) == 0);
  }
  CHECK(call("GET", "http://flaky/get/cut-body") == CURLE_PARTIAL_FILE && got_only("half"));
  curl_easy_setopt(easy, CURLOPT_FAILONERROR, 1L);
  CHECK(call("GET", "http://flaky/strict/busy") == CURLE_OK);

  begin("busy");
  CHECK(call("GET", "http://busy/always/busy") == CURLE_OK && status() == 503 && got_only("busy"));
  CHECK(strcmp(head.text, "HTTP/1.1 503 Busy\r\nX-Busy: 1\r\nContent-Length: 4\r\n\r\n") == 0);
  CHECK(call("GET", "http://busy/get/refuse") == CURLE_OK && status() == 429);
  web.retries = 0;
  CHECK(call("GET", "http://busy/no-retries/busy") == CURLE_OK && status() == 503);
  CHECK(arrivals("/always/busy") == 2);
}

static void a_post_that_was_sent_is_not_repeated(void) {
  begin("orders");
  web.body_in_memory = true;
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "order=1");
  CHECK(call("POST", "http://orders/post/busy") == CURLE_OK && status() == 503);
  CHECK(call("POST", "http://orders/post/drop") == CURLE_GOT_NOTHING);
  CHECK(call("GET", "http://orders/post/misnamed") == CURLE_BAD_FUNCTION_ARGUMENT);
  CHECK(strstr(web.message, "set up for POST"));

  /* On a reused connection, libcurl alone would send it again. */
  provide("single", 0, 100, NULL);
  CHECK(call("POST", "http://single/") == CURLE_OK);
  buffer_t first = body;
  CHECK(call("POST", "http://single/") == CURLE_OK && got(strstr(first.text, "[peer=")));
  CHECK(call("POST", "http://single/reused/drop") == CURLE_GOT_NOTHING);
  curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 1L);
  CHECK(call("POST", "http://single/forwarded") == CURLE_GOT_NOTHING);
  CHECK(arrivals("/post/drop") == 1 && arrivals("/reused/drop") == 1);
  CHECK(arrivals("/post/misnamed") == 0);
  CHECK(arrivals("/forwarded/drop") == 1);
}

static size_t read_once(char *bytes, size_t one, size_t size, void *was_read) {
  if (*(bool *)was_read || one * size < 4) return 0;
  *(bool *)was_read = true;
  memcpy(bytes, "data", 4);
  return 4;
}

static void only_a_body_in_memory_is_sent_again(void) {
  bool was_read = false;
  begin("files");
  curl_easy_setopt(easy, CURLOPT_UPLOAD, 1L);
  curl_easy_setopt(easy, CURLOPT_INFILESIZE, 4L);
  curl_easy_setopt(easy, CURLOPT_READFUNCTION, read_once);
  curl_easy_setopt(easy, CURLOPT_READDATA, &was_read);
  CHECK(call("PUT", "http://files/stream/busy") == CURLE_OK && status() == 503 && got_only("busy"));

  begin(NULL);
  web.body_in_memory = true;
  curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, "PUT");
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "data");
  CHECK(call("PUT", "http://files/memory/busy") == CURLE_OK && got("[body=data]"));
}

static void headers_go_to_the_service_only(void) {
  begin("Shop");
  const char *lines[] = {"X-Own: 1", "Baggage: own=1", "Quorate-Caller: default/other"};
  for (size_t i = 0; i < 3; i++) web.headers = curl_slist_append(web.headers, lines[i]);
  web.baggage = "own=2,user=7";
  curl_easy_setopt(easy, CURLOPT_USERAGENT, "mine");
  curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 1L);
  CHECK(call("GET", "http://shop/items?page=2") == CURLE_OK && got("GET /items?page=2 "));
  CHECK(got("[host=shop]") && got("[x-own=1]") && got("[user-agent=mine]") && !got("other"));
  CHECK(got("[baggage=own=1,user=7]") && got("[quorate-caller=default/web]"));
  CHECK(call("GET", "http://shop/here") == CURLE_OK && got("/moved") && got("default/web"));
  CHECK(call("GET", "http://shop/away") == CURLE_OK && got("/moved") && got("[x-own=1]"));
  CHECK(!got("user=7") && !got("quorate-caller"));

  /* The handle remains fit for libcurl's own calls. */
  char url[64];
  snprintf(url, sizeof url, "http://127.0.0.1:%s/plain", ports[0]);
  curl_easy_setopt(easy, CURLOPT_URL, url);
  CHECK(curl_easy_perform(easy) == CURLE_OK && got("/plain") && !got("default/web"));
  curl_slist_free_all(web.headers);
}

static void a_policy_routes(void) {
  provide("governed", 1, 100, "blue");
  begin("governed");
  CHECK(call("GET", "http://governed/pinned") == CURLE_OK && came_from(0));
  web.headers = curl_slist_append(curl_slist_append(NULL, "X-Group: a"), "x-group:b");
  CHECK(call("GET", "http://governed/pinned") == CURLE_OK && came_from(1));
  curl_slist_free_all(web.headers);

  quorate_label_t label = {"group", "beta"};
  begin(NULL);
  web.labels = &label;
  web.label_count = 1;
  CHECK(call("GET", "http://governed/pinned") == CURLE_OK && came_from(1));
  begin(NULL);
  web.baggage = "lane=blue";
  CHECK(call("GET", "http://governed/pinned") == CURLE_OK && came_from(1) && got("lane=blue"));
  begin(NULL);
  curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, "PUT");
  CHECK(call("PUT", "http://governed/pinned") == CURLE_OK && came_from(1));
}

static void timeouts_end_a_hang(void) {
  begin(NULL);
  CHECK(call("GET", "http://governed/once/busy") == CURLE_OK && status() == 503);
  CHECK(call("GET", "http://governed/try/get/hang") == CURLE_OK && status() == 200);
  CHECK(call("GET", "http://governed/total/stall") == CURLE_OPERATION_TIMEDOUT && got_only("half"));
  CHECK(strstr(web.message, "policy's timeout"));
  curl_easy_setopt(easy, CURLOPT_POSTFIELDS, "order=1");
  web.body_in_memory = true;
  CHECK(call("POST", "http://governed/try/post/hang") == CURLE_OPERATION_TIMEDOUT);

  /* The program's own timeout is final. */
  begin(NULL);
  curl_easy_setopt(easy, CURLOPT_TIMEOUT, 2L);
  CHECK(call("GET", "http://governed/own/hang") == CURLE_OPERATION_TIMEDOUT);
  CHECK(!strstr(web.message, "policy"));
}

static void bad_input_gets_a_reason(void) {
  begin(NULL);
  CHECK(call("GET", "http://nobody/") == CURLE_COULDNT_RESOLVE_HOST);
  CHECK(web.code == QUORATE_NO_ENDPOINTS && strstr(web.message, "nobody has no instances"));
  CHECK(call("GET", "shop/items") == CURLE_URL_MALFORMAT && web.code == QUORATE_OK);
  CHECK(call(NULL, "http://shop/") == CURLE_BAD_FUNCTION_ARGUMENT);
  web.client = NULL;
  CHECK(call("GET", "http://shop/") != CURLE_OK && web.code == QUORATE_INVALID_ARGUMENT);
}

int main(int argc, char **argv) {
  CHECK(argc == 5);
  const char *server = argv[1];
  ports = argv + 2;
  provider = open_client(server);
  quorate_client_options_t options;
  quorate_client_options_init(&options, sizeof options);
  options.endpoints = &server;
  options.endpoint_count = 1;
  options.request_timeout_ms = SOON;
  options.caller = "web";
  OK(quorate_client_open(&options, &client, &error));
  easy = curl_easy_init();

  a_post_passes_over_a_dead_instance();
  the_program_sees_only_the_last_attempt();
  a_post_that_was_sent_is_not_repeated();
  only_a_body_in_memory_is_sent_again();
  headers_go_to_the_service_only();
  a_policy_routes();
  timeouts_end_a_hang();
  bad_input_gets_a_reason();

  curl_easy_cleanup(easy);
  quorate_curl_cleanup(&web);
  close_client(&client);
  close_client(&provider);
  while (registration_count) quorate_registration_free(&registrations[--registration_count]);
  return 0;
}
