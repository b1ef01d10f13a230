/*
 * Quorate for libcurl: calls by service name. Optional, and all in this header: link the program
 * with libquorate and with libcurl 7.80 or newer.
 *
 *     quorate_curl_t web;
 *     quorate_curl_init(&web, client);
 *     CURL *easy = curl_easy_init();
 *     if (quorate_curl_perform(&web, easy, "GET", "http://shop/items")) puts(web.message);
 *     curl_easy_cleanup(easy);
 *     quorate_curl_cleanup(&web);
 *
 * The library's attempts decide on instances, time limits and retries; this header translates to
 * and from libcurl. Names that end in an underscore are private. */
#ifndef QUORATE_CURL_H
#define QUORATE_CURL_H

#include <curl/curl.h>
#include <curl/mprintf.h>
#include <quorate.h>
#include <stdlib.h>
#include <string.h>

#if LIBCURL_VERSION_NUM < 0x075000
#error "quorate_curl.h needs libcurl 7.80 or newer"
#endif

/* The settings and the open connections of a series of calls, for one thread at a time. Change the
 * settings between calls. The program keeps what they point to. */
typedef struct quorate_curl_t {
  /* The client that finds the instances. */
  const quorate_client_t *client;
  /* The request's headers, in place of CURLOPT_HTTPHEADER. The policy's routes can match them. */
  struct curl_slist *headers;
  /* In place of CURLOPT_HEADERFUNCTION. It gets no header of an attempt that is retried. */
  curl_write_callback header_function;
  /* In place of CURLOPT_HEADERDATA. */
  void *header_data;
  /* The `baggage` header of the request being served, which may name a lane; or NULL. */
  const char *baggage;
  /* Labels for the policy's routes. They are not sent. */
  const quorate_label_t *labels;
  /* The number of labels. */
  size_t label_count;
  /* Whether libcurl can send the body again, as with CURLOPT_POSTFIELDS but not with a read
   * callback. Otherwise, and by default, a body is sent once even if the method is idempotent. */
  bool body_in_memory;
  /* The number of retries unless the policy sets `attempts`; below 0, the default of 5. */
  int32_t retries;
  /* The limit of the wait for a service's first view; by default, the client's request timeout. */
  int64_t discover_timeout_ms;
  /* Result: why the last call got no instance, such as QUORATE_NO_ENDPOINTS; or QUORATE_OK. */
  quorate_code_t code;
  /* Result: why the last call failed, as one line; or empty. */
  char message[512];
  CURLM *multi_;
} quorate_curl_t;

/* One call of quorate_curl_perform(). */
typedef struct quorate_curl_request_ {
  quorate_curl_t *web;
  CURL *easy;
  const char *method;
  quorate_error_t *error;
  quorate_service_t *service;
  quorate_attempts_t *attempts;
  /* The added headers, and then `own_headers`, which is the tail of the same list. */
  struct curl_slist *headers, *own_headers;
  /* Owns the texts that live as long as the request. */
  struct curl_slist *texts;
  const char *traceparent;
  bool is_out_of_memory;
} quorate_curl_request_;

typedef enum quorate_curl_stage_ {
  QUORATE_CURL_CONNECTING_,
  /* The instance may have received the request. */
  QUORATE_CURL_SENT_,
  /* The response's head has arrived, and is the verdict. */
  QUORATE_CURL_RESPONDED_
} quorate_curl_stage_;

typedef struct quorate_curl_attempt_ {
  quorate_curl_request_ *request;
  quorate_pick_t *pick;
  quorate_curl_stage_ stage;
  int64_t began_us, latency_us;
  /* The response's header lines, until it is known whether the program gets them. libcurl bounds
   * their size. */
  struct curl_slist *head;
  quorate_verdict_t verdict;
  /* The ticket of the retry, or 0. */
  uint64_t next;
  /* Whether the latest request has no response yet. A redirect or a login adds requests. */
  bool awaits_response;
  /* Whether the policy's time limit ended the attempt. */
  bool has_expired;
  /* The result, if this header ended the transfer. */
  CURLcode stopped;
} quorate_curl_attempt_;

/* Moves `text`, which libcurl has allocated, to the end of a list. Returns the list's text. */
static inline const char *quorate_curl_append_(quorate_curl_request_ *request,
                                               struct curl_slist **list, char *text) {
  struct curl_slist *added = text ? curl_slist_append(NULL, text) : NULL;
  curl_free(text);
  if (!added) {
    request->is_out_of_memory = true;
    return "";
  }
  while (*list) list = &(*list)->next;
  *list = added;
  return added->data;
}

static inline bool quorate_curl_is_header_(const char *line, const char *name) {
  size_t size = strlen(name);
  return curl_strnequal(line, name, size) && (line[size] == ':' || line[size] == ';');
}

/* The values of a header, joined by commas; or NULL. */
static inline const char *quorate_curl_header_(quorate_curl_request_ *request,
                                               const struct curl_slist *lines, const char *name) {
  char *joined = NULL;
  for (; lines; lines = lines->next) {
    if (!quorate_curl_is_header_(lines->data, name)) continue;
    const char *value = lines->data + strlen(name) + 1;
    value += strspn(value, " \t");
    char *longer = curl_maprintf("%s%s%.*s", joined ? joined : "", joined ? "," : "",
                                 (int)strcspn(value, "\r\n"), value);
    curl_free(joined);
    if (!(joined = longer)) return quorate_curl_append_(request, &request->texts, NULL);
  }
  return joined ? quorate_curl_append_(request, &request->texts, joined) : NULL;
}

/* Copies the program's headers, and adds the baggage and the caller's name. */
static inline bool quorate_curl_fill_headers_(quorate_curl_request_ *request) {
  const quorate_curl_t *web = request->web;
  struct curl_slist **headers = &request->headers;
  quorate_text_t *baggage = NULL, *caller = NULL;
  bool is_filled = !quorate_baggage_merge(quorate_curl_header_(request, web->headers, "baggage"),
                                          web->baggage, &baggage, &request->error) &&
                   !quorate_client_caller(web->client, &caller, &request->error);
  if (baggage && baggage->size)
    quorate_curl_append_(request, headers, curl_maprintf("baggage: %s", baggage->text));
  if (caller)
    quorate_curl_append_(request, headers, curl_maprintf("quorate-caller: %s", caller->text));
  quorate_text_free(&baggage);
  quorate_text_free(&caller);
  while (*headers) headers = &(*headers)->next;
  /* A gateway that copies its incoming headers must not call under its caller's name. */
  for (const struct curl_slist *own = web->headers; own; own = own->next) {
    if (!quorate_curl_is_header_(own->data, "baggage") &&
        !quorate_curl_is_header_(own->data, "quorate-caller"))
      quorate_curl_append_(request, headers, curl_maprintf("%s", own->data));
  }
  request->own_headers = *headers;
  request->traceparent = quorate_curl_header_(request, *headers, "traceparent");
  return is_filled;
}

/* Opens the service that a URL's host names in any letter case, and waits for its first view. */
static inline bool quorate_curl_find_service_(quorate_curl_request_ *request, const char *host) {
  const quorate_curl_t *web = request->web;
  quorate_error_t **error = &request->error;
  quorate_service_t *named = NULL;
  quorate_text_t *name = NULL;
  bool is_found =
      !quorate_service_open(web->client, host, &named, error) &&
      !quorate_service_match_host(named, &name, error) &&
      (name || !quorate_service_find_host(named, web->discover_timeout_ms, NULL, &name, error)) &&
      !quorate_service_open(web->client, name->text, &request->service, error);
  quorate_text_free(&name);
  quorate_service_free(&named);
  return is_found;
}

/* Opens the attempts, with the headers that the policy's routes read. */
static inline bool quorate_curl_open_attempts_(quorate_curl_request_ *request, const char *path) {
  quorate_text_t *names = NULL;
  if (quorate_attempts_headers(request->service, &names, &request->error)) return false;
  quorate_label_t *headers =
      (quorate_label_t *)calloc(names ? names->size + 1 : 1, sizeof(quorate_label_t));
  if (!headers) request->is_out_of_memory = true;
  quorate_call_t call;
  quorate_call_init(&call, sizeof call);
  for (const char *rest = names && headers ? names->text : ""; *rest; rest += *rest == ',') {
    size_t size = strcspn(rest, ",");
    quorate_label_t *header = &headers[call.header_count];
    header->key =
        quorate_curl_append_(request, &request->texts, curl_maprintf("%.*s", (int)size, rest));
    header->value = quorate_curl_header_(request, request->headers, header->key);
    if (header->value) call.header_count++;
    rest += size;
  }
  call.method = request->method;
  call.path = path;
  call.headers = headers;
  call.baggage = quorate_curl_header_(request, request->headers, "baggage");
  call.labels = request->web->labels;
  call.label_count = request->web->label_count;
  bool is_open = !request->is_out_of_memory &&
                 !quorate_attempts_open(request->service, &call, request->web->retries,
                                        &request->attempts, &request->error);
  free(headers);
  quorate_text_free(&names);
  return is_open;
}

/* Asks for a retry, unless the attempt may have consumed a body that cannot be sent again. */
static inline void quorate_curl_ask_retry_(quorate_curl_attempt_ *attempt) {
  const quorate_curl_request_ *request = attempt->request;
  const char *method = request->method;
  curl_off_t uploaded = 0;
  curl_easy_getinfo(request->easy, CURLINFO_SIZE_UPLOAD_T, &uploaded);
  bool is_idempotent = quorate_attempts_idempotent(method);
  /* libcurl may have read from the body without having sent any of it. */
  bool has_body = uploaded > 0 || !is_idempotent || strcmp(method, "PUT") == 0;
  if (attempt->stage == QUORATE_CURL_CONNECTING_ || !has_body || request->web->body_in_memory)
    quorate_attempts_retry(request->attempts, request->service, quorate_pick_id(attempt->pick),
                           attempt->verdict, is_idempotent, attempt->has_expired, &attempt->next,
                           NULL, NULL);
}

/* CURLOPT_PREREQFUNCTION: libcurl has a connection, and is about to send. */
static inline int quorate_curl_on_send_(void *data, char *peer, char *local, int peer_port,
                                        int local_port) {
  quorate_curl_attempt_ *attempt = (quorate_curl_attempt_ *)data;
  const quorate_curl_request_ *request = attempt->request;
  (void)peer, (void)local, (void)peer_port, (void)local_port;
  char *method = NULL;
  curl_easy_getinfo(request->easy, CURLINFO_EFFECTIVE_METHOD, &method);
  if (attempt->stage == QUORATE_CURL_CONNECTING_) {
    if (method && strcmp(method, request->method) != 0) {
      curl_msnprintf(request->web->message, sizeof request->web->message,
                     "the method is given as %s, but the easy handle is set up for %s",
                     request->method, method);
      attempt->stopped = CURLE_BAD_FUNCTION_ARGUMENT;
    } else {
      attempt->stage = QUORATE_CURL_SENT_;
    }
  } else if (attempt->awaits_response && !quorate_attempts_idempotent(method)) {
    /* libcurl itself repeats any request if a reused connection ends without a response. */
    attempt->stopped = CURLE_GOT_NOTHING;
  }
  attempt->awaits_response = true;
  return attempt->stopped ? CURL_PREREQFUNC_ABORT : CURL_PREREQFUNC_OK;
}

/* Judges the first response of an attempt by its head. */
static inline void quorate_curl_responded_(quorate_curl_attempt_ *attempt, int32_t status) {
  quorate_curl_request_ *request = attempt->request;
  quorate_verdict_t *verdict = &attempt->verdict;
  attempt->stage = QUORATE_CURL_RESPONDED_;
  attempt->latency_us = quorate_attempts_clock_us() - attempt->began_us;
  verdict->status = status;
  verdict->marked = quorate_curl_header_(request, attempt->head, "quorate-refused") != NULL;
  verdict->outcome =
      quorate_http_outcome(status, quorate_curl_header_(request, attempt->head, "retry-after"),
                           &verdict->retry_after_ms);
  quorate_curl_ask_retry_(attempt);
}

/* CURLOPT_HEADERFUNCTION. It ends an attempt that is retried, before any of its body is written. */
static inline size_t quorate_curl_on_header_(char *line, size_t one, size_t size, void *data) {
  quorate_curl_attempt_ *attempt = (quorate_curl_attempt_ *)data;
  quorate_curl_request_ *request = attempt->request;
  const quorate_curl_t *web = request->web;
  /* The head of a proxy's response to CONNECT says nothing about the request. */
  long status = 0;
  curl_easy_getinfo(request->easy, CURLINFO_RESPONSE_CODE, &status);
  if (status >= 200) attempt->awaits_response = false;
  if (size > 9 && curl_strnequal(line, "location:", 9)) {
    /* The added headers follow only a redirect to an absolute path, which stays at the instance. */
    size_t at = 9;
    while (at < size && line[at] == ' ') at++;
    if (at + 1 >= size || line[at] != '/' || line[at + 1] == '/')
      curl_easy_setopt(request->easy, CURLOPT_HTTPHEADER, request->own_headers);
  }
  if (attempt->stage == QUORATE_CURL_RESPONDED_)
    return web->header_function ? web->header_function(line, one, size, web->header_data) : size;

  quorate_curl_append_(request, &attempt->head, curl_maprintf("%.*s", (int)size, line));
  if (request->is_out_of_memory) return 0;
  bool is_last_line = size > 0 && (line[0] == '\r' || line[0] == '\n');
  /* An interim response, or a proxy's response to CONNECT, is not the instance's verdict. */
  if (!is_last_line || (status < 200 && status != 101)) return size;

  quorate_curl_responded_(attempt, (int32_t)status);
  if (attempt->next) return 0;
  for (struct curl_slist *held = attempt->head; held && web->header_function; held = held->next) {
    size_t held_size = strlen(held->data);
    if (web->header_function(held->data, 1, held_size, web->header_data) != held_size) return 0;
  }
  return size;
}

/* Runs the transfer within the policy's time limits. A multi handle enforces them, so that the
 * program's own CURLOPT_TIMEOUT stays in force. */
static inline CURLcode quorate_curl_transfer_(quorate_curl_attempt_ *attempt) {
  const quorate_curl_request_ *request = attempt->request;
  CURLM *multi = request->web->multi_;
  int64_t head_ms = quorate_attempts_timeout_ms(request->attempts);
  CURLMcode failure = curl_multi_add_handle(multi, request->easy);
  if (failure) return failure == CURLM_OUT_OF_MEMORY ? CURLE_OUT_OF_MEMORY : CURLE_FAILED_INIT;
  CURLcode code = CURLE_FAILED_INIT;
  int count = 0;
  while (!curl_multi_perform(multi, &count)) {
    const CURLMsg *done = curl_multi_info_read(multi, &count);
    if (done) {
      code = done->data.result;
      break;
    }
    int64_t left_ms = quorate_attempts_remaining_ms(request->attempts);
    if (attempt->stage != QUORATE_CURL_RESPONDED_ && head_ms != QUORATE_NO_LIMIT) {
      left_ms = head_ms - (quorate_attempts_clock_us() - attempt->began_us) / 1000;
      if (left_ms < 0) left_ms = 0;
    }
    if (left_ms == 0) {
      attempt->has_expired = true;
      code = CURLE_OPERATION_TIMEDOUT;
      break;
    }
    int wait_ms = left_ms == QUORATE_NO_LIMIT || left_ms > 1000 ? 1000 : (int)left_ms;
    if (curl_multi_poll(multi, NULL, 0, wait_ms, NULL)) break;
  }
  curl_multi_remove_handle(multi, request->easy);
  if (attempt->stopped) return attempt->stopped;
  /* libcurl has reconnected for its own repetition. The program must not think that nothing was
   * sent. */
  if (code == CURLE_COULDNT_CONNECT && attempt->awaits_response) return CURLE_GOT_NOTHING;
  /* libcurl takes a connection that ends within the head for a complete response. */
  return !code && attempt->stage != QUORATE_CURL_RESPONDED_ ? CURLE_WEIRD_SERVER_REPLY : code;
}

/* The outcome of a failed transfer; cancelled unless the instance or the network is the cause. */
static inline int32_t quorate_curl_outcome_(const quorate_curl_attempt_ *attempt, CURLcode code) {
  bool is_connecting = attempt->stage == QUORATE_CURL_CONNECTING_;
  switch (code) {
  case CURLE_OPERATION_TIMEDOUT:
    return is_connecting && !attempt->has_expired ? QUORATE_OUTCOME_CONNECT_FAIL
                                                  : QUORATE_OUTCOME_TIMEOUT;
  case CURLE_COULDNT_RESOLVE_HOST:
  case CURLE_COULDNT_CONNECT:
  case CURLE_SSL_CONNECT_ERROR:
  case CURLE_PEER_FAILED_VERIFICATION:
  case CURLE_QUIC_CONNECT_ERROR:
  case CURLE_SEND_ERROR:
  case CURLE_RECV_ERROR:
  case CURLE_GOT_NOTHING:
  case CURLE_PARTIAL_FILE:
  case CURLE_WEIRD_SERVER_REPLY:
  case CURLE_UNSUPPORTED_PROTOCOL: /* A response that is not HTTP. */
  case CURLE_HTTP2:
  case CURLE_HTTP2_STREAM:
  case CURLE_HTTP3:
    return is_connecting ? QUORATE_OUTCOME_CONNECT_FAIL : QUORATE_OUTCOME_FAIL;
  default:
    return QUORATE_OUTCOME_CANCELLED;
  }
}

/* Makes and reports the attempt with this ticket, and replaces the ticket by its retry's, or 0. */
static inline CURLcode quorate_curl_try_(quorate_curl_request_ *request, const char *host,
                                         uint64_t *ticket) {
  quorate_curl_attempt_ attempt;
  memset(&attempt, 0, sizeof attempt);
  attempt.request = request;
  if (quorate_ticket_describe(request->service, *ticket, &attempt.pick, &request->error)) {
    *ticket = 0;
    return CURLE_COULDNT_RESOLVE_HOST;
  }
  /* The URL keeps the service's name, for the header `Host` and for the certificate. */
  struct curl_slist *target = NULL;
  quorate_curl_append_(request, &target,
                       curl_maprintf("%s::%s", host, quorate_pick_address(attempt.pick)));
  CURL *easy = request->easy;
  curl_easy_setopt(easy, CURLOPT_CONNECT_TO, target);
  curl_easy_setopt(easy, CURLOPT_HTTPHEADER, request->headers);
  curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, quorate_curl_on_header_);
  curl_easy_setopt(easy, CURLOPT_HEADERDATA, (void *)&attempt);
  curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, quorate_curl_on_send_);
  curl_easy_setopt(easy, CURLOPT_PREREQDATA, (void *)&attempt);
  attempt.began_us = quorate_attempts_clock_us();
  CURLcode code = target ? quorate_curl_transfer_(&attempt) : CURLE_OUT_OF_MEMORY;

  int32_t outcome = quorate_curl_outcome_(&attempt, code);
  const quorate_verdict_t failure = {outcome, -1, -1, false};
  long redirects = 0;
  curl_easy_getinfo(easy, CURLINFO_REDIRECT_COUNT, &redirects);
  if (attempt.stage != QUORATE_CURL_RESPONDED_) {
    attempt.verdict = failure;
    /* The program's own error must not make the instance look slow. */
    if (outcome != QUORATE_OUTCOME_CANCELLED)
      attempt.latency_us = quorate_attempts_clock_us() - attempt.began_us;
    quorate_curl_ask_retry_(&attempt);
  } else if (outcome != QUORATE_OUTCOME_CANCELLED && redirects == 0) {
    /* The program has a part of the body, so no retry follows. */
    attempt.verdict = failure;
  }
  quorate_ticket_finish(request->service, *ticket, attempt.verdict, attempt.latency_us,
                        request->traceparent, NULL);
  if (code && !attempt.next && !request->web->message[0])
    curl_msnprintf(request->web->message, sizeof request->web->message, "%s at %s: %s", host,
                   quorate_pick_address(attempt.pick),
                   attempt.has_expired ? "the policy's timeout has passed"
                                       : curl_easy_strerror(code));
  *ticket = attempt.next;
  curl_slist_free_all(attempt.head);
  curl_slist_free_all(target);
  quorate_pick_free(&attempt.pick);
  return code;
}

/* Sends the request to the service that `host` names. */
static inline CURLcode quorate_curl_call_(quorate_curl_t *web, CURL *easy, const char *method,
                                          const char *host, const char *path) {
  if (!web->multi_) {
    if (!(web->multi_ = curl_multi_init())) return CURLE_OUT_OF_MEMORY;
    /* The default of 4 would reconnect for most calls to a larger service. */
    curl_multi_setopt(web->multi_, CURLMOPT_MAXCONNECTS, 64L);
  }
  quorate_curl_request_ request;
  memset(&request, 0, sizeof request);
  request.web = web;
  request.easy = easy;
  request.method = method;
  uint64_t ticket = 0;
  if (quorate_curl_find_service_(&request, host) && quorate_curl_fill_headers_(&request) &&
      quorate_curl_open_attempts_(&request, path))
    quorate_attempts_pick(request.attempts, request.service, &ticket, NULL, &request.error);
  CURLcode code = CURLE_COULDNT_RESOLVE_HOST;
  while (ticket) code = quorate_curl_try_(&request, host, &ticket);
  if (request.error) {
    web->code = request.error->code;
    curl_msnprintf(web->message, sizeof web->message, "%s; %s", request.error->message,
                   request.error->next_step);
  }
  quorate_error_free(&request.error);
  quorate_attempts_free(&request.attempts);
  quorate_service_free(&request.service);
  curl_slist_free_all(request.headers);
  curl_slist_free_all(request.texts);
  return request.is_out_of_memory ? CURLE_OUT_OF_MEMORY : code;
}

/* Gives the easy handle the program's settings, and no pointer to a request of this header. */
static inline void quorate_curl_restore_(const quorate_curl_t *web, CURL *easy) {
  curl_easy_setopt(easy, CURLOPT_CONNECT_TO, (struct curl_slist *)NULL);
  curl_easy_setopt(easy, CURLOPT_HTTPHEADER, web->headers);
  curl_easy_setopt(easy, CURLOPT_HEADERFUNCTION, web->header_function);
  curl_easy_setopt(easy, CURLOPT_HEADERDATA, web->header_function ? web->header_data : NULL);
  curl_easy_setopt(easy, CURLOPT_PREREQFUNCTION, (curl_prereq_callback)NULL);
  curl_easy_setopt(easy, CURLOPT_PREREQDATA, (void *)NULL);
}

/* Writes the default settings. The client must outlive the calls. */
static inline void quorate_curl_init(quorate_curl_t *web, const quorate_client_t *client) {
  memset(web, 0, sizeof *web);
  web->client = client;
  web->retries = -1;
  web->discover_timeout_ms = QUORATE_NO_LIMIT;
}

/* Closes the connections. */
static inline void quorate_curl_cleanup(quorate_curl_t *web) {
  if (web->multi_) curl_multi_cleanup(web->multi_);
  web->multi_ = NULL;
}

/* Like curl_easy_perform(), but sends `http://shop/items` to an instance of the service `shop`, by
 * its policy's routes, timeouts and retries, with the headers `baggage` and `quorate-caller`. A
 * host is a service unless it has a port or a dot, or is `localhost` or an IP address; other URLs
 * get a plain transfer.
 *
 * A failed request is retried at another instance if it was not sent, or is idempotent. The write
 * callback gets the body of the last attempt only, and no retry follows once it has been called.
 * As in libcurl, a status of 500 is CURLE_OK: read it with curl_easy_getinfo().
 *
 * The options of `easy` apply to each attempt. libcurl cannot tell their values, and so:
 * - `method` must repeat the method that they select, such as "POST" with CURLOPT_POSTFIELDS.
 * - This function replaces CURLOPT_HTTPHEADER, _HEADERFUNCTION and _HEADERDATA by the settings of
 *   `web`. It also replaces CURLOPT_URL, _CONNECT_TO and _PREREQFUNCTION. Leave CURLOPT_CURLU,
 *   _PORT and _HEADER unset.
 * - A proxy is used as a tunnel to the instance, unless `no_proxy` lists the service's name.
 *
 * Returns libcurl's result of the last attempt, and describes a failure in `web->message`. Also:
 * CURLE_COULDNT_RESOLVE_HOST without an instance, with the reason in `web->code`;
 * CURLE_OPERATION_TIMEDOUT at a policy's timeout; CURLE_BAD_FUNCTION_ARGUMENT for a wrong `method`
 * or a NULL argument, before anything is sent. */
static inline CURLcode quorate_curl_perform(quorate_curl_t *web, CURL *easy, const char *method,
                                            const char *url) {
  if (!web) return CURLE_BAD_FUNCTION_ARGUMENT;
  web->code = QUORATE_OK;
  web->message[0] = '\0';
  CURLcode code = easy && method && url ? curl_easy_setopt(easy, CURLOPT_URL, url)
                                        : CURLE_BAD_FUNCTION_ARGUMENT;
  CURLU *parts = curl_url();
  char *scheme = NULL, *host = NULL, *port = NULL, *path = NULL;
  if (!code && (!parts || curl_url_set(parts, CURLUPART_URL, url, 0) ||
                curl_url_get(parts, CURLUPART_SCHEME, &scheme, 0) ||
                curl_url_get(parts, CURLUPART_HOST, &host, 0) ||
                curl_url_get(parts, CURLUPART_PATH, &path, 0)))
    code = CURLE_URL_MALFORMAT;
  if (!code) {
    bool is_service = (curl_strequal(scheme, "http") || curl_strequal(scheme, "https")) &&
                      curl_url_get(parts, CURLUPART_PORT, &port, 0) == CURLUE_NO_PORT &&
                      !strpbrk(host, ".:") && !curl_strequal(host, "localhost");
    if (is_service) code = quorate_curl_call_(web, easy, method, host, path);
    quorate_curl_restore_(web, easy);
    if (!is_service) code = curl_easy_perform(easy);
  }
  if (code && !web->message[0])
    curl_msnprintf(web->message, sizeof web->message, "%s", curl_easy_strerror(code));
  curl_free(scheme);
  curl_free(host);
  curl_free(port);
  curl_free(path);
  curl_url_cleanup(parts);
  return code;
}

#endif
