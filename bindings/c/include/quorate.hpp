/*
 * Quorate for C++17: quorate.h with exceptions, owners and values. Header only; link libquorate.
 *
 * - Every failure is a quorate::Error, with the code, whether a retry helps, and what to do next. What
 *   is simply not there is an empty std::optional.
 * - Handles are move-only and give up what they hold when they go: a Lock is released, a Registration
 *   deregistered, in the background. Give up explicitly to know that the servers know.
 * - Results are values. What waits takes a Wait: a limit, a Cancel, both or nothing.
 * - Threads, forks and exit: as quorate.h says.
 */
#ifndef QUORATE_HPP
#define QUORATE_HPP

#include <quorate.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

namespace quorate {

using std::chrono::milliseconds;

/* What went wrong. */
class Error : public std::runtime_error {
 public:
  Error(quorate_code_t code, const std::string &message, bool retryable, std::string next_step,
        std::optional<milliseconds> retry_after = std::nullopt, std::string refused = {})
      : std::runtime_error(message),
        code_(code),
        retryable_(retryable),
        next_step_(std::move(next_step)),
        retry_after_(retry_after),
        refused_(std::move(refused)) {}

  quorate_code_t code() const noexcept { return code_; }
  const char *name() const noexcept { return quorate_code_name(code_); }
  bool retryable() const noexcept { return retryable_; }
  const std::string &next_step() const noexcept { return next_step_; }
  /* The time to wait after a limit refused a call in Client::admit(). */
  std::optional<milliseconds> retry_after() const noexcept { return retry_after_; }
  /* From Client::admit(): if not empty, send it in the response header `quorate-refused`. */
  const std::string &refused() const noexcept { return refused_; }

 private:
  quorate_code_t code_;
  bool retryable_;
  std::string next_step_;
  std::optional<milliseconds> retry_after_;
  std::string refused_;
};

namespace detail {

template <auto Free>
struct Deleter {
  template <typename T>
  void operator()(T *pointer) const noexcept {
    Free(&pointer);
  }
};

/* Something the library made, freed by its function. */
template <typename T, auto Free>
using Owned = std::unique_ptr<T, Deleter<Free>>;

/* Where the library puts what it makes. */
template <typename O>
class Into {
 public:
  explicit Into(O &owned) : owned_(owned) {}
  Into(const Into &) = delete;
  Into &operator=(const Into &) = delete;
  ~Into() { owned_.reset(made_); }
  operator typename O::element_type **() { return &made_; }

 private:
  O &owned_;
  typename O::element_type *made_ = nullptr;
};

inline std::optional<milliseconds> optional_duration(std::int64_t ms) noexcept {
  return ms < 0 ? std::nullopt : std::make_optional<milliseconds>(ms);
}

inline Error taken(quorate_error_t *error, quorate_code_t code, std::int64_t retry_after_ms = -1,
                   const char *refused = "") {
  Owned<quorate_error_t, quorate_error_free> owner(error);
  if (error == nullptr) return Error(code, quorate_code_name(code), false, "");
  return Error(error->code, error->message, error->retryable, error->next_step,
               optional_duration(retry_after_ms), refused);
}

/* Calls `function` with a place for the error after its arguments, and throws that error. */
template <typename F, typename... A>
void call(F &&function, A &&...arguments) {
  quorate_error_t *error = nullptr;
  quorate_code_t code = function(arguments..., &error);
  if (code != QUORATE_OK) throw taken(error, code);
}

/* As call(), but returns false for the error `expected`. */
template <typename F, typename... A>
bool call_unless(quorate_code_t expected, F function, A &&...arguments) {
  quorate_error_t *error = nullptr;
  quorate_code_t code = function(arguments..., &error);
  if (code != QUORATE_OK && code != expected) throw taken(error, code);
  quorate_error_free(&error);
  return code == QUORATE_OK;
}

/* Calls a function whose last result is a number or a flag. */
template <typename T, typename F, typename... A>
T ask(F function, A &&...arguments) {
  T result{};
  detail::call(function, arguments..., &result);
  return result;
}

/* Only declared: it names the type that a function frees. */
template <typename T>
T *freed_by(void (*)(T **));

/* Calls a function whose last result is freed with `Free`. */
template <auto Free, typename F, typename... A>
auto fetch(F function, A &&...arguments) {
  Owned<std::remove_pointer_t<decltype(freed_by(Free))>, Free> result;
  detail::call(function, arguments..., Into(result));
  return result;
}

/* The friend of the classes that own a handle. */
struct Access {
  template <typename Owner>
  static auto &handle(Owner &owner) { return owner.handle_; }
};

/* Calls a function whose last result is the handle of an `Owner`. */
template <typename Owner, typename F, typename... A>
Owner make(F function, A &&...arguments) {
  Owner owner;
  detail::call(function, arguments..., Into(Access::handle(owner)));
  return owner;
}

/* Calls a worker loop with a pointer to `job`. If the loop fails for its abandoned jobs, they still use that. */
template <typename J, typename F>
void run_loop(J job, F &&loop) {
  auto kept = std::make_unique<J>(std::move(job));
  call([&](auto error) {
    quorate_code_t code = loop(kept.get(), error);
    if (code == QUORATE_RESOURCE_EXHAUSTED) static_cast<void>(kept.release());
    return code;
  });
}

/* A text as C has it, which cannot hold a NUL. */
inline const char *text(const std::string &text) {
  if (text.find('\0') != std::string::npos) {
    throw Error(QUORATE_INVALID_ARGUMENT, "string contains a NUL byte", false, "correct the arguments");
  }
  return text.c_str();
}

inline const char *optional_text(const std::optional<std::string> &value) {
  return value ? text(*value) : nullptr;
}

inline std::vector<const char *> texts(const std::vector<std::string> &all) {
  std::vector<const char *> texts;
  for (const auto &one : all) texts.push_back(text(one));
  return texts;
}

inline std::string bytes(const char *data, std::size_t size) { return std::string(data, size); }

/* Calls a function whose last result is a text. */
template <typename F, typename... A>
std::optional<std::string> text_of(F function, A &&...arguments) {
  auto made = detail::fetch<quorate_text_free>(function, arguments...);
  return made ? std::make_optional(bytes(made->text, made->size)) : std::nullopt;
}

}  // namespace detail

/* Withdraws calls that wait with it; fire() may be called in a signal handler. */
class Cancel {
 public:
  Cancel() {
    detail::call(quorate_cancel_open, detail::Into(handle_));
  }
  void fire() noexcept { quorate_cancel_fire(handle_.get()); }
  void reset() noexcept { quorate_cancel_reset(handle_.get()); }
  bool is_fired() const noexcept { return quorate_cancel_is_fired(handle_.get()); }
  quorate_cancel_t *get() const noexcept { return handle_.get(); }

 private:
  detail::Owned<quorate_cancel_t, quorate_cancel_free> handle_;
};

/* How long to wait, and what may end it earlier. */
struct Wait {
  Wait() = default;
  template <typename R, typename P>
  Wait(std::chrono::duration<R, P> limit)
      : limit_ms(std::max<std::int64_t>(std::chrono::ceil<milliseconds>(limit).count(), 0)) {}
  Wait(const Cancel &cancel) : cancel(cancel.get()) {}
  template <typename R, typename P>
  Wait(std::chrono::duration<R, P> limit, const Cancel &cancel) : Wait(limit) {
    this->cancel = cancel.get();
  }

  std::int64_t limit_ms = QUORATE_NO_LIMIT;
  quorate_cancel_t *cancel = nullptr;
};

/* Services */

struct Instance {
  explicit Instance(const quorate_instance_t &from)
      : id(from.id),
        address(from.address),
        zone(from.zone),
        version(from.version),
        ttl(from.ttl_ms),
        revision(from.revision),
        weight(from.weight),
        status(from.status) {
    for (std::size_t i = 0; i < from.metadata_count; i++) {
      metadata.emplace(from.metadata[i].key, from.metadata[i].value);
    }
  }
  std::string id, address, zone, version;
  std::map<std::string, std::string> metadata;
  milliseconds ttl;
  std::uint64_t revision;
  int weight;
  quorate_status_t status;
};

struct View {
  explicit View(const quorate_view_t &from)
      : service_namespace(from.service_namespace),
        service(from.service),
        epoch(from.epoch),
        revision(from.revision),
        age(from.age_ms),
        state(from.state),
        complete(from.complete) {
    for (std::size_t i = 0; i < from.instance_count; i++) {
      instances.emplace_back(*from.instances[i]);
    }
  }
  std::string service_namespace, service;
  std::vector<Instance> instances;
  std::uint64_t epoch, revision;
  milliseconds age;
  quorate_state_t state;
  bool complete;
};

/* What an instance is; what is not set has its default. */
struct InstanceOptions {
  std::optional<std::string> id, zone, version;
  std::map<std::string, std::string> metadata;
  std::optional<milliseconds> ttl;
  std::optional<int> weight;
  std::optional<quorate_status_t> status;
};

/* What to change of a registration. */
struct Update {
  std::optional<quorate_status_t> status;
  std::optional<int> weight;
  std::optional<std::map<std::string, std::string>> metadata;
};

namespace detail {

using Labels = std::vector<quorate_label_t>;

inline Labels labels(const std::map<std::string, std::string> &metadata) {
  Labels labels;
  for (const auto &[key, value] : metadata) labels.push_back({text(key), text(value)});
  return labels;
}

inline quorate_instance_options_t options_of(const InstanceOptions &given, const Labels &labels) {
  quorate_instance_options_t options;
  quorate_instance_options_init(&options, sizeof options);
  options.id = optional_text(given.id);
  options.zone = optional_text(given.zone);
  options.version = optional_text(given.version);
  options.metadata = labels.data();
  options.metadata_count = labels.size();
  if (given.ttl) options.ttl_ms = given.ttl->count();
  if (given.weight) options.weight = *given.weight;
  if (given.status) options.status = *given.status;
  return options;
}

}  // namespace detail

class Queue;

/* Something that puts events into a queue until it goes. */
class Watch {
 public:
  quorate_watch_t *get() const noexcept { return handle_.get(); }

 private:
  friend struct detail::Access;
  detail::Owned<quorate_watch_t, quorate_watch_free> handle_;
};

/* An event: see quorate_event_t. */
class Event {
 public:
  const quorate_event_t *operator->() const noexcept { return event_.get(); }
  const quorate_event_t &operator*() const noexcept { return *event_; }

 private:
  friend class Queue;
  detail::Owned<quorate_event_t, quorate_event_free> event_;
};

/* What comes by itself, one by one, by a descriptor or by a callback. */
class Queue {
 public:
  using Callback = std::function<void(const quorate_event_t &)>;

  Queue() {
    detail::call(quorate_queue_open, detail::Into(handle_));
  }
  Queue(Queue &&) = default;
  /* Assigning would end the old queue after its callback. */
  Queue &operator=(Queue &&) = delete;
  /* Waits for a running callback while it can still use this object. */
  ~Queue() { quorate_queue_close(handle_.get(), nullptr); }

  /* Readable while events wait; see quorate_queue_fd(). */
  int fd() const noexcept { return quorate_queue_fd(handle_.get()); }

  /* The next event; none when the time is up. */
  std::optional<Event> next(Wait wait = {}) {
    Event event;
    bool has_event = detail::call_unless(QUORATE_TIMEOUT, quorate_queue_next, handle_.get(),
                                         wait.limit_ms, wait.cancel, detail::Into(event.event_));
    if (!has_event) return std::nullopt;
    return event;
  }

  /* Calls back for each event, on a thread of the queue's own; an exception ends the program. */
  void dispatch(Callback callback) {
    auto kept = std::make_unique<Callback>(std::move(callback));
    detail::call(quorate_queue_dispatch, handle_.get(), &Queue::run, kept.get());
    callback_ = std::move(kept);
  }

  /* Puts what the client has to say into this queue. */
  void log(quorate_log_level_t level) {
    detail::call(quorate_log, handle_.get(), level);
  }

  void close() {
    detail::call(quorate_queue_close, handle_.get());
  }
  quorate_queue_t *get() const noexcept { return handle_.get(); }

 private:
  static void run(const quorate_event_t *event, void *callback) noexcept {
    (*static_cast<Callback *>(callback))(*event);
  }
  /* Goes after the handle, which waits for a callback that runs. */
  std::unique_ptr<Callback> callback_;
  detail::Owned<quorate_queue_t, quorate_queue_free> handle_;
};

/* A registered instance; deregistered in the background when it goes. */
class [[nodiscard]] Registration {
 public:
  std::string id() const { return quorate_registration_id(handle_.get()); }
  std::string address() const { return quorate_registration_address(handle_.get()); }
  std::string service() const { return quorate_registration_service(handle_.get()); }
  std::string service_namespace() const { return quorate_registration_namespace(handle_.get()); }
  std::uint64_t revision() const { return quorate_registration_revision(handle_.get()); }
  /* Why somebody else removed or replaced it, if so. */
  std::optional<quorate_reason_t> evicted() const {
    auto reason = static_cast<quorate_reason_t>(quorate_registration_evicted(handle_.get()));
    return reason == QUORATE_REASON_NONE ? std::nullopt : std::make_optional(reason);
  }
  void update(const Update &change, Wait wait = {}) {
    quorate_update_t update;
    quorate_update_init(&update, sizeof update);
    if (change.status) update.status = *change.status;
    if (change.weight) update.weight = *change.weight;
    detail::Labels labels;
    if (change.metadata) labels = detail::labels(*change.metadata);
    update.metadata = labels.data();
    update.metadata_count = labels.size();
    update.set_metadata = change.metadata.has_value();
    detail::call(quorate_registration_update, handle_.get(), &update, wait.limit_ms, wait.cancel);
  }
  void deregister(Wait wait = {}) {
    detail::call(quorate_registration_deregister, handle_.get(), wait.limit_ms, wait.cancel);
  }
  Watch notify(const Queue &queue, void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_registration_notify, handle_.get(), queue.get(), user_data);
  }
  /* Asks through the queue whether it is healthy; answer with report(). */
  Watch check(milliseconds interval, const Queue &queue, void *user_data = nullptr) {
    return detail::make<Watch>(quorate_registration_check, handle_.get(), interval.count(),
                               queue.get(), user_data);
  }
  void report(bool healthy) { quorate_registration_report(handle_.get(), healthy); }

 private:
  friend class Serving;
  friend struct detail::Access;
  detail::Owned<quorate_registration_t, quorate_registration_free> handle_;
};

/* A server that registers through outages, and drains: see quorate_serving_open(). */
class [[nodiscard]] Serving {
 public:
  /* Waits for the registration; none once the server has begun to leave. */
  std::optional<Registration> registered(Wait wait = {}) const {
    auto registration = detail::make<Registration>(quorate_serving_registered, handle_.get(),
                                                   wait.limit_ms, wait.cancel);
    if (!registration.handle_) return std::nullopt;
    return registration;
  }
  /* Call it for each request. If it returns true, respond with `Connection: close`. */
  bool note_call() const noexcept { return quorate_serving_note_call(handle_.get()); }
  /* Deregisters, and waits until calls have stopped. False when the time is up: call it again. */
  bool drain(Wait wait = {}) {
    return detail::call_unless(QUORATE_TIMEOUT, quorate_serving_drain, handle_.get(), wait.limit_ms,
                               wait.cancel);
  }

 private:
  friend struct detail::Access;
  detail::Owned<quorate_serving_t, quorate_serving_free> handle_;
};

/* What a call wants of its instance. */
struct PickOptions {
  std::optional<std::string> sticky;
  std::vector<std::string> exclude;
};

/* The attributes of a call that a policy matches: see quorate_call_t. An empty text is none. */
struct Call {
  std::string method = {}, path = {};
  std::map<std::string, std::string> labels = {};
  std::string baggage = {}, caller = {};
  std::map<std::string, std::string> headers = {};
  bool verified = false;
};

/* The lane that a `baggage` header names. */
inline std::optional<std::string> lane_of(const std::string &baggage) {
  return detail::text_of(quorate_baggage_lane, detail::text(baggage));
}

/* A `baggage` header with this lane, or without one. If it is empty, send no header. */
inline std::string with_lane(const std::string &baggage, const std::optional<std::string> &lane) {
  return *detail::text_of(quorate_baggage_with_lane, detail::text(baggage),
                          detail::optional_text(lane));
}

/* The service that a verified client certificate identifies. */
inline std::optional<std::string> certificate_caller(std::string_view der) {
  return detail::text_of(quorate_certificate_caller, der.data(), der.size());
}

/* The policy of a service, with its namespace's defaults. */
struct Policy {
  std::uint64_t revision;
  std::string json;
};

/* An admitted call, which counts against concurrency limits until it is released or destroyed. */
class [[nodiscard]] Admission {
 public:
  /* Whether the caller lists would have denied the call, were they not in audit mode. */
  bool audited() const noexcept { return quorate_admission_audited(handle_.get()); }
  void release() noexcept { handle_.reset(); }

 private:
  friend class Client;
  detail::Owned<quorate_admission_t, quorate_admission_free> handle_;
};

/* An instance chosen for one call; one that goes without a report counts as cancelled. */
class Pick {
 public:
  const char *address() const noexcept { return quorate_pick_address(handle_.get()); }
  const char *id() const noexcept { return quorate_pick_id(handle_.get()); }
  quorate_state_t state() const noexcept {
    return static_cast<quorate_state_t>(quorate_pick_state(handle_.get()));
  }
  quorate_why_t why() const noexcept {
    return static_cast<quorate_why_t>(quorate_pick_why(handle_.get()));
  }
  /* From the service's policy; nullptr if the pick has none. */
  const char *route() const noexcept { return quorate_pick_route(handle_.get()); }
  const char *subset() const noexcept { return quorate_pick_subset(handle_.get()); }
  const char *lane() const noexcept { return quorate_pick_lane(handle_.get()); }
  quorate_fallback_t fallback() const noexcept {
    return static_cast<quorate_fallback_t>(quorate_pick_fallback(handle_.get()));
  }
  /* The policy's timeouts and retries, which the program enforces. */
  std::optional<milliseconds> timeout() const noexcept {
    return detail::optional_duration(quorate_pick_timeout_ms(handle_.get()));
  }
  std::optional<milliseconds> try_timeout() const noexcept {
    return detail::optional_duration(quorate_pick_try_timeout_ms(handle_.get()));
  }
  std::optional<std::uint32_t> attempts() const noexcept {
    std::uint32_t attempts = quorate_pick_attempts(handle_.get());
    return attempts == 0 ? std::nullopt : std::make_optional(attempts);
  }
  std::optional<std::vector<quorate_outcome_t>> retry_on() const {
    std::int32_t bits = quorate_pick_retry_on(handle_.get());
    if (bits < 0) return std::nullopt;
    std::vector<quorate_outcome_t> outcomes;
    for (int number = 0; number <= QUORATE_OUTCOME_CANCELLED; number++) {
      if (bits & (1 << number)) outcomes.push_back(static_cast<quorate_outcome_t>(number));
    }
    return outcomes;
  }
  /* See quorate_pick_may_retry(). */
  bool may_retry() const noexcept { return quorate_pick_may_retry(handle_.get()); }
  /* See quorate_pick_should_retry(). */
  bool should_retry(quorate_outcome_t outcome, std::uint32_t attempts_made, milliseconds elapsed,
                    bool idempotent) const noexcept {
    return quorate_pick_should_retry(handle_.get(), outcome, attempts_made, elapsed.count(),
                                     idempotent);
  }
  Instance instance() const {
    return Instance(*detail::fetch<quorate_instance_free>(quorate_pick_instance, handle_.get()));
  }
  /* Only the first report counts; without a latency, the time since the pick. */
  void report(quorate_outcome_t outcome,
              std::optional<std::chrono::microseconds> latency = std::nullopt,
              std::optional<milliseconds> retry_after = std::nullopt) {
    detail::call(quorate_pick_report, handle_.get(), outcome, latency ? latency->count() : -1,
                 retry_after ? retry_after->count() : -1);
  }
  /* The response has the header `quorate-refused`: see quorate_pick_report_refused(). */
  void report_refused() {
    detail::call(quorate_pick_report_refused, handle_.get());
  }

 private:
  friend struct detail::Access;
  detail::Owned<quorate_pick_t, quorate_pick_free> handle_;
};

namespace detail {

/* The call points into `labels`, which it fills with the labels and then the headers. */
inline quorate_call_t call_of(const Call &given, Labels &labels) {
  labels = detail::labels(given.labels);
  for (const auto &[name, value] : given.headers) labels.push_back({text(name), text(value)});
  quorate_call_t call;
  quorate_call_init(&call, sizeof call);
  call.method = text(given.method);
  call.path = text(given.path);
  call.labels = labels.data();
  call.label_count = given.labels.size();
  call.headers = labels.data() + call.label_count;
  call.header_count = given.headers.size();
  call.verified = given.verified;
  call.baggage = text(given.baggage);
  call.caller = text(given.caller);
  return call;
}

/* Calls `function` with `leading`, the options and the call. */
template <typename F, typename... A>
Pick pick(F function, const PickOptions &given, const Call *attributes, A... leading) {
  Labels labels;
  quorate_call_t call{};
  if (attributes) call = call_of(*attributes, labels);
  quorate_pick_options_t options;
  quorate_pick_options_init(&options, sizeof options);
  auto exclude = texts(given.exclude);
  options.exclude = exclude.data();
  options.exclude_count = exclude.size();
  if (given.sticky) {
    options.sticky = given.sticky->data();
    options.sticky_size = given.sticky->size();
  }
  return detail::make<Pick>(function, leading..., &options, attributes ? &call : nullptr);
}

}  // namespace detail

/* A followed service, for those who pick often. */
class Service {
 public:
  Pick pick(const PickOptions &options = {}) const {
    return detail::pick(quorate_service_pick_call, options, nullptr, handle_.get());
  }
  Pick pick(const PickOptions &options, const Call &call) const {
    return detail::pick(quorate_service_pick_call, options, &call, handle_.get());
  }
  bool may_retry() const noexcept { return quorate_service_may_retry(handle_.get()); }
  /* From memory; none while nothing is known. */
  std::optional<View> view() const {
    auto view = detail::fetch<quorate_view_free>(quorate_service_view, handle_.get());
    return view ? std::make_optional<View>(*view) : std::nullopt;
  }

 private:
  friend struct detail::Access;
  detail::Owned<quorate_service_t, quorate_service_free> handle_;
};

struct Summary {
  std::string service_namespace, service;
  std::uint32_t instances, up, subscribers, slot;
  std::uint32_t out_of_service = 0;
};

/* Keys */

struct KeyValue {
  explicit KeyValue(const quorate_key_value_t &from)
      : key(from.key, from.key_size),
        value(from.value, from.value_size),
        create_revision(from.create_revision),
        mod_revision(from.mod_revision),
        version(from.version),
        lease(from.lease) {}
  std::string key, value;
  std::int64_t create_revision, mod_revision, version, lease;
};

struct PutOptions {
  std::int64_t lease = 0;
  bool previous = false;
};

struct PutResult {
  explicit PutResult(const quorate_put_result_t &from) : revision(from.revision) {
    if (from.previous != nullptr) previous.emplace(*from.previous);
  }
  std::int64_t revision;
  std::optional<KeyValue> previous;
};

/* Which keys: all that begin with `prefix`, or those from `start` to `end`. */
struct RangeOptions {
  std::optional<std::string> prefix, start, end;
  std::int64_t revision = 0, max_create_revision = 0;
  std::uint32_t limit = 0;
  quorate_sort_t sort = QUORATE_SORT_KEY;
  bool descending = false, keys_only = false, count_only = false, serializable = false;
};

struct RangeResult {
  explicit RangeResult(const quorate_range_result_t &from)
      : count(from.count), revision(from.revision), more(from.more) {
    for (std::size_t i = 0; i < from.kv_count; i++) kvs.emplace_back(*from.kvs[i]);
  }
  std::vector<KeyValue> kvs;
  std::uint64_t count;
  std::int64_t revision;
  bool more;
};

struct WatchOptions {
  std::int64_t start_revision = 0;
  bool prefix = false, previous = false;
};

namespace detail {

inline quorate_put_options_t options_of(const PutOptions &given) {
  quorate_put_options_t options;
  quorate_put_options_init(&options, sizeof options);
  options.lease = given.lease;
  options.previous = given.previous;
  return options;
}

inline quorate_range_options_t options_of(const RangeOptions &given) {
  quorate_range_options_t options;
  quorate_range_options_init(&options, sizeof options);
  if (given.prefix) {
    options.prefix = given.prefix->data();
    options.prefix_size = given.prefix->size();
  }
  if (given.start) {
    options.start = given.start->data();
    options.start_size = given.start->size();
  }
  if (given.end) {
    options.end = given.end->data();
    options.end_size = given.end->size();
  }
  options.revision = given.revision;
  options.max_create_revision = given.max_create_revision;
  options.limit = given.limit;
  options.sort = given.sort;
  options.descending = given.descending;
  options.keys_only = given.keys_only;
  options.count_only = given.count_only;
  options.serializable = given.serializable;
  return options;
}

}  // namespace detail

/* What one operation of a transaction did: one of them is there. */
struct OpResult;

struct TxnResult {
  explicit TxnResult(const quorate_txn_result_t &from);
  std::vector<OpResult> results;
  std::int64_t revision;
  bool succeeded;
};

struct OpResult {
  explicit OpResult(const quorate_op_result_t &from) {
    if (from.put != nullptr) put.emplace(*from.put);
    if (from.range != nullptr) range.emplace(*from.range);
    if (from.txn != nullptr) txn = std::make_shared<const TxnResult>(*from.txn);
    if (from.op == QUORATE_OP_DELETE) deleted = from.deleted;
  }
  std::optional<PutResult> put;
  std::optional<RangeResult> range;
  std::optional<std::uint64_t> deleted;
  std::shared_ptr<const TxnResult> txn;
};

inline TxnResult::TxnResult(const quorate_txn_result_t &from)
    : revision(from.revision), succeeded(from.succeeded) {
  for (std::size_t i = 0; i < from.result_count; i++) results.emplace_back(*from.results[i]);
}

/* A transaction under construction. */
class Txn {
 public:
  Txn() {
    detail::call(quorate_txn_open, detail::Into(handle_));
  }
  Txn &when_exists(std::string_view key) { return when_exists(key, false); }
  Txn &when_missing(std::string_view key) { return when_exists(key, true); }
  Txn &when_value(std::string_view key, quorate_comparison_t comparison, std::string_view value,
                  bool prefix = false) {
    return add(quorate_txn_when_value, key.data(), key.size(), prefix, comparison, value.data(),
               value.size());
  }
  Txn &when_number(std::string_view key, quorate_target_t target, quorate_comparison_t comparison,
                   std::int64_t number, bool prefix = false) {
    return add(quorate_txn_when_number, key.data(), key.size(), prefix, target, comparison, number);
  }
  Txn &put(quorate_branch_t branch, std::string_view key, std::string_view value,
           const PutOptions &options = {}) {
    auto given = detail::options_of(options);
    return add(quorate_txn_put, branch, key.data(), key.size(), value.data(), value.size(), &given);
  }
  Txn &get(quorate_branch_t branch, std::string_view key) {
    return add(quorate_txn_get, branch, key.data(), key.size());
  }
  Txn &range(quorate_branch_t branch, const RangeOptions &options) {
    auto given = detail::options_of(options);
    return add(quorate_txn_range, branch, &given);
  }
  Txn &erase(quorate_branch_t branch, std::string_view key, bool prefix = false) {
    return add(quorate_txn_delete, branch, key.data(), key.size(), prefix);
  }
  Txn &nested(quorate_branch_t branch, const Txn &other) {
    return add(quorate_txn_nested, branch, other.handle_.get());
  }

 private:
  friend class Client;
  friend class Lock;
  Txn &when_exists(std::string_view key, bool missing) {
    return add(quorate_txn_when_exists, key.data(), key.size(), missing);
  }
  template <typename F, typename... A>
  Txn &add(F function, A... arguments) {
    detail::call(function, handle_.get(), arguments...);
    return *this;
  }
  detail::Owned<quorate_txn_t, quorate_txn_free> handle_;
};

/* Locks, elections, leases */

namespace detail {

/* The put of a client or a lock. */
template <typename F, typename H>
PutResult put(F function, const H &handle, std::string_view key, std::string_view value,
              const PutOptions &options, Wait wait) {
  auto given = options_of(options);
  return PutResult(*detail::fetch<quorate_put_result_free>(function, handle.get(), key.data(),
                                                           key.size(), value.data(), value.size(),
                                                           &given, wait.limit_ms, wait.cancel));
}

/* The same for a transaction. */
template <typename F, typename H>
TxnResult commit(F function, const H &handle, const quorate_txn_t *txn, Wait wait) {
  return TxnResult(*detail::fetch<quorate_txn_result_free>(function, handle.get(), txn,
                                                           wait.limit_ms, wait.cancel));
}

/* The same for a registration. */
template <typename F, typename H>
Registration register_instance(F function, H *handle, const std::string &service,
                               const std::string &address, const InstanceOptions &given, Wait wait) {
  auto metadata = labels(given.metadata);
  auto options = options_of(given, metadata);
  return detail::make<Registration>(function, handle, text(service), text(address), &options,
                                    wait.limit_ms, wait.cancel);
}

}  // namespace detail

/* A health check for guards: see quorate_hold_check_open(). It calls `is_healthy` on a thread of its
 * own, and an exception counts as false. Guards that outlive it become unhealthy. */
class HoldCheck {
 public:
  HoldCheck(milliseconds interval, std::function<bool()> is_healthy) {
    detail::call(quorate_hold_check_open, interval.count(), queue_.get(), nullptr,
                 detail::Into(handle_));
    queue_.dispatch([check = get(), call = std::move(is_healthy)](const quorate_event_t &) {
      try {
        quorate_hold_check_report(check, call());
      } catch (...) {
        quorate_hold_check_report(check, false);
      }
    });
  }
  quorate_hold_check_t *get() const noexcept { return handle_.get(); }

 private:
  /* Destroyed after the queue, which waits for a running callback. */
  detail::Owned<quorate_hold_check_t, quorate_hold_check_free> handle_;
  Queue queue_;
};

/* See quorate_hold_options_t. A duration converts to the options with that TTL. */
struct HoldOptions {
  HoldOptions() = default;
  template <typename T,
            typename = std::enable_if_t<std::is_convertible_v<T, std::optional<milliseconds>>>>
  HoldOptions(T &&duration) : ttl(std::forward<T>(duration)) {}

  std::optional<milliseconds> ttl = {};
  milliseconds max_hold = {};
  const HoldCheck *check = nullptr;
};

/* A held lock, permit or barrier; released in the background when it goes. */
class [[nodiscard]] Lock {
 public:
  std::string name() const { return quorate_lock_name(handle_.get()); }
  std::string key() const {
    std::size_t size = 0;
    const char *key = quorate_lock_key(handle_.get(), &size);
    return detail::bytes(key, size);
  }
  /* Greater than that of every earlier holder. */
  std::int64_t token() const noexcept { return quorate_lock_token(handle_.get()); }
  bool is_lost() const noexcept { return quorate_lock_is_lost(handle_.get()); }
  /* True once it is lost; false when the time is up or it was unlocked. */
  bool wait_lost(Wait wait = {}) const {
    return detail::ask<bool>(quorate_lock_wait_lost, handle_.get(), wait.limit_ms, wait.cancel);
  }
  Watch notify(const Queue &queue, void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_lock_notify, handle_.get(), queue.get(), user_data);
  }
  /* Fenced writes: they throw QUORATE_LOCK_LOST, and write nothing, unless it is still held. */
  PutResult put(std::string_view key, std::string_view value, const PutOptions &options = {},
                Wait wait = {}) const {
    return detail::put(quorate_lock_put, handle_, key, value, options, wait);
  }
  TxnResult txn(const Txn &txn, Wait wait = {}) const {
    return detail::commit(quorate_lock_txn, handle_, txn.handle_.get(), wait);
  }
  void unlock(Wait wait = {}) {
    detail::call(quorate_lock_unlock, handle_.get(), wait.limit_ms, wait.cancel);
  }

 protected:
  friend class Client;
  friend struct detail::Access;
  /* Calls `job` with a guard that borrows `lent`. Turns an exception into the job's code and error. */
  template <typename Guard>
  static std::int32_t lend(quorate_lock_t *lent, Guard guard,
                           const std::function<void(const Guard &)> &job,
                           std::exception_ptr *thrown = nullptr) noexcept {
    auto &handle = static_cast<Lock &>(guard).handle_;
    handle.reset(lent);
    quorate_code_t code = QUORATE_FAILED_PRECONDITION;
    try {
      try {
        job(guard);
      } catch (...) {
        if (thrown) *thrown = std::current_exception();
        throw;
      }
      code = QUORATE_OK;
    } catch (const Error &error) {
      code = error.code();
      quorate_job_set_error(lent, error.what());
    } catch (const std::exception &error) {
      quorate_job_set_error(lent, error.what());
    } catch (...) {
      quorate_job_set_error(lent, "the job threw an exception");
    }
    static_cast<void>(handle.release());
    return code;
  }
  detail::Owned<quorate_lock_t, quorate_lock_free> handle_;
};

/* Leadership that is held; resigned in the background when it goes. */
class [[nodiscard]] Leadership : private Lock {
 public:
  using Lock::name, Lock::key, Lock::token, Lock::is_lost, Lock::wait_lost, Lock::notify, Lock::put, Lock::txn;
  void proclaim(std::string_view value, Wait wait = {}) {
    detail::call(quorate_leadership_proclaim, get(), value.data(), value.size(), wait.limit_ms,
                 wait.cancel);
  }
  /* An instance that is listed only while this program leads. */
  Registration register_instance(const std::string &service, const std::string &address,
                                 const InstanceOptions &given = {}, Wait wait = {}) const {
    return detail::register_instance(quorate_leadership_register, get(), service, address, given,
                                     wait);
  }
  void resign(Wait wait = {}) { unlock(wait); }

 private:
  friend class Client;
  friend class Lock;
  quorate_leadership_t *get() const noexcept { return reinterpret_cast<quorate_leadership_t *>(handle_.get()); }
};

struct Leader {
  std::string value, key;
  std::int64_t token;
};

/* A lease that is renewed; revoked in the background when it goes. */
class [[nodiscard]] Lease {
 public:
  std::int64_t id() const noexcept { return quorate_lease_id(handle_.get()); }
  milliseconds ttl() const noexcept { return milliseconds(quorate_lease_ttl_ms(handle_.get())); }
  bool is_lost() const noexcept { return quorate_lease_is_lost(handle_.get()); }
  bool wait_lost(Wait wait = {}) const {
    return detail::ask<bool>(quorate_lease_wait_lost, handle_.get(), wait.limit_ms, wait.cancel);
  }
  Watch notify(const Queue &queue, void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_lease_notify, handle_.get(), queue.get(), user_data);
  }
  void revoke(Wait wait = {}) {
    detail::call(quorate_lease_revoke, handle_.get(), wait.limit_ms, wait.cancel);
  }

 private:
  friend struct detail::Access;
  detail::Owned<quorate_lease_t, quorate_lease_free> handle_;
};

struct LeaseInfo {
  std::int64_t id;
  milliseconds granted, remaining;
  std::vector<std::string> keys;
};

/* A participant of a double barrier. Its destructor leaves without waiting for the others. */
class [[nodiscard]] Participant : public Lock {
 public:
  /* Waits until all participants of the round have left. */
  void leave(Wait wait = {}) {
    detail::call(quorate_double_barrier_leave, handle_.get(), wait.limit_ms, wait.cancel);
  }
};

/* The run of a scheduled time. Another replica takes over if it is destroyed before done(). */
class [[nodiscard]] Run : public Lock {
 public:
  void done(Wait wait = {}) {
    detail::call(quorate_once_done, handle_.get(), wait.limit_ms, wait.cancel);
  }
};

/* See quorate_schedule_options_t. */
struct ScheduleOptions {
  std::optional<std::string> zone = {};
  std::optional<milliseconds> grace = {};
  bool overlap = false;
  std::optional<milliseconds> ttl = {};
  milliseconds max_hold = {};
  const HoldCheck *check = nullptr;
};

/* The guard of a job of Client::run_schedule(). */
class ScheduledRun : public Lock {
 public:
  /* The time that this run is for, which is the same on every replica. */
  std::chrono::system_clock::time_point scheduled() const noexcept { return scheduled_; }

 private:
  friend class Client;
  explicit ScheduledRun(milliseconds unix_time) : scheduled_(unix_time) {}
  std::chrono::system_clock::time_point scheduled_;
};

namespace detail {

template <typename Guard>
struct Stored : Guard {
  Stored() = default;
  Stored(Guard &&guard) noexcept : Guard(std::move(guard)) {}
};

/* The implementation of std::optional<Lock> and <Run>, with which the compiler warns of
 * `if (client.try_lock("x")) work();`. Another return type would break programs that name these. */
template <typename Guard, typename Base = std::optional<Stored<Guard>>>
struct OptionalGuard : Base {
  using Base::Base;
  using value_type = Guard;

  explicit operator bool() const & noexcept { return this->has_value(); }
  [[deprecated("the guard is released at once: write if (auto guard = ...), or probe with has_value()")]]
  explicit operator bool() const && noexcept { return this->has_value(); }
  bool operator!() const noexcept { return !this->has_value(); }

  Guard &operator*() & noexcept { return Base::operator*(); }
  const Guard &operator*() const & noexcept { return Base::operator*(); }
  Guard &&operator*() && noexcept { return std::move(Base::operator*()); }
  Guard &value() & { return Base::value(); }
  const Guard &value() const & { return Base::value(); }
  Guard &&value() && { return std::move(Base::value()); }
};

}  // namespace detail
}  // namespace quorate

template <>
class std::optional<quorate::Lock> : public quorate::detail::OptionalGuard<quorate::Lock> {
  using OptionalGuard::OptionalGuard;
};

template <>
class std::optional<quorate::Run> : public quorate::detail::OptionalGuard<quorate::Run> {
  using OptionalGuard::OptionalGuard;
};

namespace quorate {

/* Work queues */

/* See quorate_work_queue_options_t. A setting that is left out follows the stored one. */
struct WorkQueueOptions {
  std::optional<milliseconds> ttl = {};
  std::optional<std::uint32_t> max_deliveries = {};
  std::optional<std::int64_t> opens_at_size = {};
  std::optional<std::string> opens_on_item = {};
  bool opens_on_release = false, priority = false;
  milliseconds max_hold = {};
  const HoldCheck *check = nullptr;
};

struct WorkItemOptions {
  std::optional<std::string> name = {}, idempotency_key = {};
  std::optional<std::int64_t> priority = {};
  milliseconds delay = {};
  std::optional<std::string> traceparent = {};
};

struct NewWorkItem {
  std::string_view value;
  WorkItemOptions options = {};
};

/* See quorate_claim_release(). */
struct ReleaseOptions {
  std::optional<milliseconds> delay = {};
  std::optional<std::string> error = {};
};

/* See quorate_work_run_options_t. */
struct WorkRunOptions {
  std::optional<std::int64_t> concurrency = {};
  std::optional<milliseconds> retry_delay = {}, max_retry_delay = {};
};

struct WorkItem {
  explicit WorkItem(const quorate_work_item_t &from)
      : value(from.value, from.value_size), deliveries(from.deliveries), priority(from.priority), id(from.id) {
    if (from.name != nullptr) name = from.name;
    if (from.last_error != nullptr) last_error = from.last_error;
    if (from.traceparent != nullptr) traceparent = from.traceparent;
    if (from.holder != nullptr) holder = from.holder;
    if (from.age_ms >= 0) age = milliseconds(from.age_ms);
    if (from.due_in_ms >= 0) due_in = milliseconds(from.due_in_ms);
  }
  std::string value;
  std::optional<std::string> name;
  std::uint32_t deliveries;
  std::uint16_t priority;
  std::optional<std::string> last_error;
  std::string id;
  std::optional<std::string> traceparent, holder;
  std::optional<milliseconds> age, due_in;
};

struct WorkQueueStatus {
  std::uint64_t ready, claimed, dead, waiting;
  bool open;
  std::uint64_t delayed = 0;
  bool paused = false;
};

/* A claimed item. It is delivered again if the claim is unlocked, lost or destroyed before ack(). */
class [[nodiscard]] Claim : public Lock {
 public:
  const WorkItem &item() const noexcept { return item_; }
  void ack(Wait wait = {}) const {
    detail::call(quorate_claim_ack, handle_.get(), wait.limit_ms, wait.cancel);
  }
  /* Returns the item to its queue, with a delay or an error. */
  void release(const ReleaseOptions &given = {}, Wait wait = {}) const {
    detail::call(quorate_claim_release, handle_.get(),
                 given.delay ? given.delay->count() : QUORATE_UNSET,
                 detail::optional_text(given.error), wait.limit_ms, wait.cancel);
  }
  /* Sets the item aside as a dead letter now. */
  void reject(const std::string &last_error, Wait wait = {}) const {
    detail::call(quorate_claim_reject, handle_.get(), last_error.c_str(), wait.limit_ms,
                 wait.cancel);
  }
  /* Returns the item after a delay. This delivery does not count. */
  void postpone(milliseconds delay, Wait wait = {}) const {
    detail::call(quorate_claim_postpone, handle_.get(), delay.count(), wait.limit_ms, wait.cancel);
  }

 private:
  friend class WorkQueue;
  Claim(decltype(handle_) handle, const quorate_work_item_t &item) : item_(item) {
    handle_ = std::move(handle);
  }
  WorkItem item_;
};

/* A queue of work items in the cluster. Keep one per queue for all threads. */
class WorkQueue {
 public:
  std::string name() const { return quorate_work_queue_name(handle_.get()); }
  /* The item's id; none if the idempotency key was used before, so that nothing was added. */
  std::optional<std::string> put(std::string_view value, const WorkItemOptions &given = {}, Wait wait = {}) const {
    return put_all({{value, given}}, wait)[0];
  }
  std::vector<std::optional<std::string>> put_all(const std::vector<NewWorkItem> &given, Wait wait = {}) const {
    std::vector<quorate_work_item_options_t> options(given.size());
    std::vector<quorate_new_work_item_t> items;
    for (const auto &[value, from] : given) {
      auto &to = options[items.size()];
      quorate_work_item_options_init(&to, sizeof to);
      to.name = detail::optional_text(from.name);
      to.idempotency_key = detail::optional_text(from.idempotency_key);
      if (from.priority) to.priority = *from.priority;
      to.delay_ms = from.delay.count();
      to.traceparent = detail::optional_text(from.traceparent);
      items.push_back({value.data(), value.size(), &to});
    }
    auto list = detail::fetch<quorate_text_list_free>(quorate_work_queue_put_all, handle_.get(),
                                                      items.data(), items.size(), wait.limit_ms,
                                                      wait.cancel);
    std::vector<std::optional<std::string>> ids(list->text_count);
    for (std::size_t i = 0; i < ids.size(); i++)
      if (*list->texts[i] != 0) ids[i] = list->texts[i];
    return ids;
  }
  /* Waits for an item as long as `wait` allows; throws QUORATE_TIMEOUT then. */
  Claim claim(Wait wait = {}) const {
    detail::Owned<quorate_lock_t, quorate_lock_free> claim;
    auto item = detail::fetch<quorate_work_item_free>(
        quorate_work_queue_claim, handle_.get(), wait.limit_ms, wait.cancel, detail::Into(claim));
    return Claim(std::move(claim), *item);
  }
  /* Calls `job` for each item until `stop` is fired: see quorate_work_queue_run(). An exception from
   * it fails only the item, whose last error becomes its what(). */
  void run(std::function<void(const Claim &)> job, const Cancel *stop = nullptr,
           const WorkRunOptions &given = {}) const {
    quorate_work_run_options_t options;
    quorate_work_run_options_init(&options, sizeof options);
    if (given.concurrency) options.concurrency = *given.concurrency;
    if (given.retry_delay) options.retry_delay_ms = given.retry_delay->count();
    if (given.max_retry_delay) options.max_retry_delay_ms = given.max_retry_delay->count();
    auto turn = [](quorate_lock_t *lent, const quorate_work_item_t *item, void *data) noexcept {
      return Claim::lend(lent, Claim(nullptr, *item), *static_cast<decltype(job) *>(data));
    };
    detail::run_loop(std::move(job), [&](void *data, auto error) {
      return quorate_work_queue_run(handle_.get(), &options, stop ? stop->get() : nullptr, turn,
                                    data, error);
    });
  }
  /* Opens a conditional queue. */
  void release(Wait wait = {}) const { call(quorate_work_queue_release, wait); }
  WorkQueueStatus status(Wait wait = {}) const {
    auto status = detail::fetch<quorate_work_queue_status_free>(
        quorate_work_queue_status, handle_.get(), wait.limit_ms, wait.cancel);
    return {status->ready, status->claimed, status->dead, status->waiting, status->open,
            status->delayed, status->paused};
  }
  std::vector<WorkItem> dead_letters(std::size_t limit = 100, Wait wait = {}) const {
    return items("dead", limit, wait);
  }
  /* `state` is "ready", "claimed", "delayed" or "dead". */
  std::vector<WorkItem> items(const std::string &state = "ready", std::size_t limit = 100, Wait wait = {}) const {
    auto list = detail::fetch<quorate_work_item_list_free>(quorate_work_queue_items, handle_.get(),
                                                           detail::text(state), limit,
                                                           wait.limit_ms, wait.cancel);
    std::vector<WorkItem> found;
    for (std::size_t i = 0; i < list->item_count; i++) found.emplace_back(*list->items[i]);
    return found;
  }
  /* These two return whether the queue had the item. */
  bool retry(const std::string &id, Wait wait = {}) const { return change(quorate_work_queue_retry, id, wait); }
  bool remove(const std::string &id, Wait wait = {}) const { return change(quorate_work_queue_remove, id, wait); }
  void pause(Wait wait = {}) const { call(quorate_work_queue_pause, wait); }
  void resume(Wait wait = {}) const { call(quorate_work_queue_resume, wait); }
  /* These two return the number of items. */
  std::uint64_t requeue_dead_letters(Wait wait = {}) const {
    return detail::ask<std::uint64_t>(quorate_work_queue_requeue_dead_letters, handle_.get(),
                                      wait.limit_ms, wait.cancel);
  }
  std::uint64_t purge(Wait wait = {}) const {
    return detail::ask<std::uint64_t>(quorate_work_queue_purge, handle_.get(), wait.limit_ms,
                                      wait.cancel);
  }
  /* Deletes the stored settings; the items remain. */
  void reset(Wait wait = {}) const { call(quorate_work_queue_reset, wait); }

 private:
  friend struct detail::Access;
  template <typename F>
  void call(F function, Wait wait) const {
    detail::call(function, handle_.get(), wait.limit_ms, wait.cancel);
  }
  template <typename F>
  bool change(F function, const std::string &id, Wait wait) const {
    return detail::ask<bool>(function, handle_.get(), detail::text(id), wait.limit_ms, wait.cancel);
  }
  detail::Owned<quorate_work_queue_t, quorate_work_queue_free> handle_;
};

/* Partitions */

/* The instance that a worker is while it runs: see `service` in quorate_partitions_options_t. */
struct PartitionsInstance {
  std::string service, address;
  InstanceOptions options = {};
};

/* See quorate_partitions_options_t. Without a count, the group has names. */
struct PartitionsOptions {
  std::optional<std::int64_t> count = {};
  std::optional<milliseconds> ttl = {};
  std::optional<std::int64_t> weight = {};
  std::optional<std::string> worker = {};
  std::optional<milliseconds> grace = {}, handover_timeout = {};
  milliseconds max_hold = {};
  const HoldCheck *check = nullptr;
  std::optional<PartitionsInstance> instance = {};
};

/* The guard of a job of Partitions::run(). Its name() is the partition's. */
class Partition : public Lock {
 public:
  /* Empty in a group of names. */
  std::optional<std::int64_t> index() const noexcept {
    std::int64_t index = quorate_partition_index(handle_.get());
    return index < 0 ? std::nullopt : std::make_optional(index);
  }
  /* As this job received or last saved it. */
  std::optional<std::string> checkpoint() const {
    return detail::text_of(quorate_partition_checkpoint, handle_.get());
  }
  /* A fenced write of the checkpoint that the partition's next job receives. */
  void save(std::string_view value, Wait wait = {}) const {
    detail::call(quorate_partition_save, handle_.get(), value.data(), value.size(), wait.limit_ms,
                 wait.cancel);
  }
  /* Whether the job should return: see quorate_partition_is_stopping(). */
  bool is_stopping() const noexcept { return quorate_partition_is_stopping(handle_.get()); }
  /* True once it is stopping; false when the time is up. */
  bool wait_stopping(Wait wait = {}) const {
    return detail::ask<bool>(quorate_partition_wait_stopping, handle_.get(), wait.limit_ms,
                             wait.cancel);
  }

 private:
  friend class Partitions;
  Partition() = default;
};

/* A group of partitions, which its live workers divide among them. */
class Partitions {
 public:
  /* Calls `job` on a new thread for each owned partition, until `stop` is fired: see
   * quorate_partitions_run(). An exception from it restarts only that partition. */
  void run(std::function<void(const Partition &)> job, const Cancel *stop = nullptr) const {
    auto turn = [](quorate_lock_t *lent, void *data) noexcept {
      return Partition::lend(lent, Partition(), *static_cast<decltype(job) *>(data));
    };
    detail::run_loop(std::move(job), [&](void *data, auto error) {
      return quorate_partitions_run(handle_.get(), stop ? stop->get() : nullptr, turn, data, error);
    });
  }
  /* These change a group without a count. Removing a name also deletes its checkpoint. */
  void add(const std::vector<std::string> &names, Wait wait = {}) const {
    change(quorate_partitions_add, names, wait);
  }
  void remove(const std::vector<std::string> &names, Wait wait = {}) const {
    change(quorate_partitions_remove, names, wait);
  }
  /* The name of the partition that a pick with this key goes to. */
  std::string partition_of(std::string_view key) const {
    return *detail::text_of(quorate_partition_of, handle_.get(), key.data(), key.size());
  }

 private:
  friend struct detail::Access;
  template <typename F>
  void change(F function, const std::vector<std::string> &names, Wait wait) const {
    auto texts = detail::texts(names);
    detail::call(function, handle_.get(), texts.data(), texts.size(), wait.limit_ms, wait.cancel);
  }
  detail::Owned<quorate_partitions_t, quorate_partitions_free> handle_;
};

/* Live configuration */

/* A whole configuration at one revision; its keys are relative to the prefix. */
struct ConfigSnapshot {
  explicit ConfigSnapshot(const quorate_config_snapshot_t &from) : revision(from.revision) {
    for (std::size_t i = 0; i < from.value_count; i++) {
      const quorate_config_value_t &one = *from.values[i];
      values.emplace_hint(values.end(), detail::bytes(one.key, one.key_size),
                          detail::bytes(one.value, one.value_size));
    }
  }
  std::int64_t revision;
  std::map<std::string, std::string, std::less<>> values;
};

struct ConfigOptions {
  /* Rejects a candidate by throwing; see quorate_validator_t for its thread. */
  std::function<void(const ConfigSnapshot &)> validator = {};
  bool json = false;
  bool document = false;
};

struct Rejection {
  std::int64_t revision;
  std::optional<std::string> key;
  std::string message;
};

/* See quorate_config_status_t. */
struct ConfigStatus {
  explicit ConfigStatus(const quorate_config_status_t &from) : state(from.state), age(from.age_ms) {
    if (const quorate_error_t *why = from.error) {
      error.emplace(why->code, why->message, why->retryable, why->next_step);
    }
    if (from.rejection == nullptr) return;
    rejection = Rejection{from.rejection->revision, std::nullopt, from.rejection->message};
    if (from.rejection->key != nullptr) rejection->key = from.rejection->key;
  }
  quorate_state_t state;
  milliseconds age;
  std::optional<Error> error;
  std::optional<Rejection> rejection;
};

/* The keys under a prefix, kept current in memory. */
class Config {
 public:
  Config(Config &&) = default;
  /* Assigning would destroy the old validator while it may run. */
  Config &operator=(Config &&) = delete;
  /* Waits for a running validator while it can still use this object. */
  ~Config() { quorate_config_close(handle_.get(), nullptr); }

  std::string prefix() const { return quorate_config_prefix(handle_.get()); }
  /* Two calls may see different revisions: read keys that belong together from one snapshot(). */
  std::optional<std::string> get(const std::string &key) const {
    auto found = detail::fetch<quorate_config_value_free>(quorate_config_get, handle_.get(),
                                                          detail::text(key));
    if (!found) return std::nullopt;
    return detail::bytes(found->value, found->value_size);
  }
  ConfigSnapshot snapshot() const {
    return ConfigSnapshot(*detail::fetch<quorate_config_snapshot_free>(quorate_config_snapshot,
                                                                       handle_.get()));
  }
  ConfigStatus status() const {
    return ConfigStatus(*detail::fetch<quorate_config_status_free>(quorate_config_status,
                                                                   handle_.get()));
  }
  Watch watch(const Queue &queue, void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_config_watch, handle_.get(), queue.get(), user_data);
  }
  void close() {
    detail::call(quorate_config_close, handle_.get());
  }

 private:
  friend class Client;
  struct Validator {
    std::function<void(const ConfigSnapshot &)> check;
    std::string reason;
  };
  Config() = default;
  static const char *validate(const quorate_config_snapshot_t *candidate, void *data) noexcept {
    auto &validator = *static_cast<Validator *>(data);
    try {
      validator.check(ConfigSnapshot(*candidate));
      return nullptr;
    } catch (const std::exception &error) {
      validator.reason = error.what();
      return validator.reason.c_str();
    } catch (...) {
      return "the validator threw an exception";
    }
  }
  std::unique_ptr<Validator> validator_;
  detail::Owned<quorate_config_t, quorate_config_free> handle_;
};

/* The client */

struct StaticInstance {
  std::string service, address;
  InstanceOptions options;
};

/* The options of a client; what is not set has its default. */
struct Options {
  std::vector<std::string> endpoints;
  std::optional<std::string> default_namespace, cache_dir, client_name;
  std::optional<milliseconds> request_timeout, connect_timeout;
  std::vector<StaticInstance> static_instances;
  std::map<std::string, double> balancer;
  std::optional<quorate_algorithm_t> algorithm;
  std::map<std::string, std::string> selectors;
  bool majority = false;
  std::optional<std::string> tls_ca = {}, tls_cert = {}, tls_key = {}, tls_server_name = {};
  std::optional<std::string> credentials = {}, user = {}, password = {}, password_file = {};
  std::optional<std::string> token = {};
  std::vector<std::string> backup_endpoints = {};
  std::optional<std::string> backup_credentials = {};
  std::optional<std::string> caller = {}, zone = {};
  bool ignore_policies = false;
  bool admit_without_policy = false;
};

struct ServerStatus {
  std::string address, version;
  std::optional<Error> error;
  std::uint64_t member_id, cluster_id, leader, term, raft_index, raft_applied_index, db_size;
  std::int64_t revision;
  std::vector<std::string> problems;
  bool backup = false, active = true;
};

/* A connection to a Quorate cluster, for all threads of a program. */
class Client {
 public:
  explicit Client(const Options &given = {}) {
    quorate_client_options_t options;
    quorate_client_options_init(&options, sizeof options);
    auto endpoints = detail::texts(given.endpoints);
    options.endpoints = endpoints.data();
    options.endpoint_count = endpoints.size();
    options.default_namespace = detail::optional_text(given.default_namespace);
    options.cache_dir = detail::optional_text(given.cache_dir);
    options.client_name = detail::optional_text(given.client_name);
    if (given.request_timeout) options.request_timeout_ms = given.request_timeout->count();
    if (given.connect_timeout) options.connect_timeout_ms = given.connect_timeout->count();
    if (given.algorithm) options.algorithm = *given.algorithm;
    detail::Labels selectors = detail::labels(given.selectors);
    options.selectors = selectors.data();
    options.selector_count = selectors.size();
    options.majority = given.majority;
    options.tls_ca = detail::optional_text(given.tls_ca);
    options.tls_cert = detail::optional_text(given.tls_cert);
    options.tls_key = detail::optional_text(given.tls_key);
    options.tls_server_name = detail::optional_text(given.tls_server_name);
    options.credentials = detail::optional_text(given.credentials);
    options.user = detail::optional_text(given.user);
    options.password = detail::optional_text(given.password);
    options.password_file = detail::optional_text(given.password_file);
    options.token = detail::optional_text(given.token);
    auto backups = detail::texts(given.backup_endpoints);
    options.backup_endpoints = backups.data();
    options.backup_endpoint_count = backups.size();
    options.backup_credentials = detail::optional_text(given.backup_credentials);
    options.caller = detail::optional_text(given.caller);
    options.zone = detail::optional_text(given.zone);
    options.ignore_policies = given.ignore_policies;
    options.admit_without_policy = given.admit_without_policy;
    std::vector<quorate_setting_t> settings;
    for (const auto &[name, value] : given.balancer) settings.push_back({detail::text(name), value});
    options.balancer = settings.data();
    options.balancer_count = settings.size();
    std::vector<detail::Labels> labels;
    std::vector<quorate_instance_options_t> more;
    for (const auto &one : given.static_instances) {
      labels.push_back(detail::labels(one.options.metadata));
      more.push_back(detail::options_of(one.options, labels.back()));
    }
    std::vector<quorate_static_instance_t> instances;
    for (std::size_t i = 0; i < given.static_instances.size(); i++) {
      const auto &one = given.static_instances[i];
      instances.push_back({detail::text(one.service), detail::text(one.address), &more[i]});
    }
    options.static_instances = instances.data();
    options.static_instance_count = instances.size();
    detail::call(quorate_client_open, &options, detail::Into(handle_));
  }

  void connected(Wait wait = {}) const {
    detail::call(quorate_client_connected, handle_.get(), wait.limit_ms, wait.cancel);
  }
  quorate_connection_state_t connection_state() const noexcept {
    return static_cast<quorate_connection_state_t>(quorate_client_connection_state(handle_.get()));
  }
  void close(Wait wait = {}) {
    detail::call(quorate_client_close, handle_.get(), wait.limit_ms, wait.cancel);
  }
  quorate_metrics_t metrics() const {
    quorate_metrics_t metrics;
    metrics.struct_size = sizeof metrics;
    detail::call(quorate_metrics, handle_.get(), &metrics);
    return metrics;
  }
  std::vector<ServerStatus> server_status(Wait wait = {}) const {
    auto list = detail::fetch<quorate_server_list_free>(quorate_server_status, handle_.get(),
                                                        wait.limit_ms, wait.cancel);
    std::vector<ServerStatus> all;
    for (std::size_t i = 0; i < list->server_count; i++) {
      const quorate_server_t &one = *list->servers[i];
      ServerStatus status{one.address,   one.version, std::nullopt,   one.member_id,
                          one.cluster_id, one.leader,  one.term,       one.raft_index,
                          one.raft_applied_index,      one.db_size,    one.revision, {}};
      status.backup = one.backup;
      status.active = one.active;
      if (one.error != nullptr) {
        status.error.emplace(one.error->code, one.error->message, one.error->retryable,
                             one.error->next_step);
      }
      for (std::size_t p = 0; p < one.problem_count; p++) {
        status.problems.emplace_back(one.problems[p]);
      }
      all.push_back(std::move(status));
    }
    return all;
  }

  Registration register_instance(const std::string &service, const std::string &address,
                                 const InstanceOptions &given = {}, Wait wait = {}) const {
    return detail::register_instance(quorate_register, handle_.get(), service, address, given,
                                     wait);
  }
  /* Registers a server that listens, in the background. */
  Serving serving(const std::string &service, const std::string &address,
                  const InstanceOptions &given = {}) const {
    auto metadata = detail::labels(given.metadata);
    auto options = detail::options_of(given, metadata);
    return detail::make<Serving>(quorate_serving_open, handle_.get(), detail::text(service),
                                 detail::text(address), &options);
  }
  View discover(const std::string &service, Wait wait = {}) const {
    return View(*detail::fetch<quorate_view_free>(
        quorate_discover, handle_.get(), detail::text(service), wait.limit_ms, wait.cancel));
  }
  Service service(const std::string &name) const {
    return detail::make<Service>(quorate_service_open, handle_.get(), detail::text(name));
  }
  Pick pick(const std::string &service, const PickOptions &options = {}) const {
    return detail::pick(quorate_pick_call, options, nullptr, handle_.get(), detail::text(service));
  }
  Pick pick(const std::string &service, const PickOptions &options, const Call &call) const {
    return detail::pick(quorate_pick_call, options, &call, handle_.get(), detail::text(service));
  }
  /* Throws QUORATE_PERMISSION_DENIED, or QUORATE_RESOURCE_EXHAUSTED with a retry_after(). */
  Admission admit(const std::string &service, const Call &call = {}, Wait wait = {}) const {
    Admission admission;
    detail::Labels labels;
    quorate_call_t given = detail::call_of(call, labels);
    std::int64_t retry_after_ms = -1;
    quorate_error_t *error = nullptr;
    detail::Owned<quorate_text_t, quorate_text_free> refused;
    quorate_code_t code = quorate_admit_or_refuse(
        handle_.get(), detail::text(service), &given, wait.limit_ms, wait.cancel,
        detail::Into(admission.handle_), &retry_after_ms, detail::Into(refused), &error);
    if (code != QUORATE_OK) {
      throw detail::taken(error, code, retry_after_ms, refused ? refused->text : "");
    }
    return admission;
  }
  /* From memory; none if the service has no policy, or if it is not known yet. */
  std::optional<Policy> policy(const std::string &service) const {
    auto policy = detail::fetch<quorate_policy_free>(quorate_policy, handle_.get(),
                                                     detail::text(service));
    return policy ? std::make_optional(Policy{policy->revision, policy->json}) : std::nullopt;
  }
  /* The value to send in the header `quorate-caller`. */
  std::optional<std::string> caller() const {
    return detail::text_of(quorate_client_caller, handle_.get());
  }
  std::optional<std::string> zone() const {
    return detail::text_of(quorate_client_zone, handle_.get());
  }
  bool may_retry(const std::string &service) const {
    return quorate_may_retry(handle_.get(), detail::text(service));
  }
  std::vector<Summary> list_services(const std::optional<std::string> &of_namespace = std::nullopt,
                                     Wait wait = {}) const {
    auto list = detail::fetch<quorate_summary_list_free>(quorate_list_services, handle_.get(),
                                                         detail::optional_text(of_namespace),
                                                         wait.limit_ms, wait.cancel);
    std::vector<Summary> all;
    for (std::size_t i = 0; i < list->service_count; i++) {
      const quorate_summary_t &one = *list->services[i];
      all.push_back({one.service_namespace, one.service, one.instances, one.up, one.subscribers,
                     one.slot, one.out_of_service});
    }
    return all;
  }
  Watch watch_service(const std::string &service, const Queue &queue,
                      void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_watch_service, handle_.get(), detail::text(service),
                               queue.get(), user_data);
  }

  /* Waits in line as long as `wait` allows; throws QUORATE_TIMEOUT then. */
  Lock lock(const std::string &name, Wait wait = {},
            const HoldOptions &hold = {}) const {
    return acquire<Lock>(quorate_lock, wait, hold, detail::text(name));
  }
  /* None if somebody holds it or waits for it. */
  [[nodiscard]]
  std::optional<Lock> try_lock(const std::string &name, Wait wait = {},
                               const HoldOptions &hold = {}) const {
    return try_acquire(quorate_try_lock, wait, hold, detail::text(name));
  }
  Lock lock_shared(const std::string &name, Wait wait = {},
                   const HoldOptions &hold = {}) const {
    return acquire<Lock>(quorate_lock_shared, wait, hold, detail::text(name));
  }
  /* None if a writer holds it or waits for it. */
  [[nodiscard]]
  std::optional<Lock> try_lock_shared(const std::string &name, Wait wait = {},
                                      const HoldOptions &hold = {}) const {
    return try_acquire(quorate_try_lock_shared, wait, hold, detail::text(name));
  }
  /* One of `limit` permits; throws QUORATE_CONFLICT if another limit is in use. */
  Lock semaphore(const std::string &name, std::uint32_t limit, Wait wait = {},
                 const HoldOptions &hold = {}) const {
    return acquire<Lock>(quorate_semaphore, wait, hold, detail::text(name), limit);
  }
  /* None if no permit is free, or if another limit is in use. */
  [[nodiscard]]
  std::optional<Lock> try_semaphore(const std::string &name, std::uint32_t limit, Wait wait = {},
                                    const HoldOptions &hold = {}) const {
    return try_acquire(quorate_try_semaphore, wait, hold, detail::text(name), limit);
  }
  Leadership campaign(const std::string &election, std::string_view value, Wait wait = {},
                      const HoldOptions &hold = {}) const {
    Leadership leadership;
    auto options = options_of(hold);
    quorate_leadership_t *won = nullptr;
    detail::call(quorate_campaign, handle_.get(), detail::text(election), value.data(),
                 value.size(), &options, wait.limit_ms, wait.cancel, &won);
    leadership.handle_.reset(reinterpret_cast<quorate_lock_t *>(won));
    return leadership;
  }
  /* Calls `job` whenever this program leads: see quorate_run_as_leader(). An exception from it is
   * rethrown, unless it ends only the turn. */
  void run_as_leader(const std::string &election, std::string_view value,
                     const std::function<void(const Leadership &)> &job, const Cancel *cancel = nullptr,
                     const HoldOptions &hold = {}) const {
    /* The exception and the code of the latest job that has ended as the leader. */
    auto last = std::make_shared<std::pair<std::exception_ptr, std::int32_t>>();
    auto turn = [last, job](quorate_lock_t *lent) {
      std::exception_ptr thrown;
      std::int32_t code = Lock::lend<Leadership>(lent, Leadership(), job, &thrown);
      if (!quorate_lock_is_lost(lent)) *last = {thrown, code};
      return code;
    };
    quorate_leader_job_t call_turn = [](quorate_leadership_t *lent, void *data) {
      return (*static_cast<decltype(turn) *>(data))(reinterpret_cast<quorate_lock_t *>(lent));
    };
    auto options = options_of(hold);
    try {
      detail::run_loop(turn, [&](void *data, auto error) {
        return quorate_run_as_leader(handle_.get(), detail::text(election), value.data(),
                                     value.size(), &options, cancel ? cancel->get() : nullptr,
                                     call_turn, data, error);
      });
    } catch (const Error &error) {
      if (error.code() == last->second) std::rethrow_exception(last->first);
      throw;
    }
  }
  std::optional<Leader> leader(const std::string &election, Wait wait = {}) const {
    auto found = detail::fetch<quorate_leader_free>(
        quorate_leader, handle_.get(), detail::text(election), wait.limit_ms, wait.cancel);
    if (!found) return std::nullopt;
    return Leader{detail::bytes(found->value, found->value_size),
                  detail::bytes(found->key, found->key_size), found->token};
  }
  Watch observe(const std::string &election, const Queue &queue, void *user_data = nullptr) const {
    return detail::make<Watch>(quorate_observe, handle_.get(), detail::text(election), queue.get(),
                               user_data);
  }
  Lease lease(milliseconds ttl, Wait wait = {}) const {
    return detail::make<Lease>(quorate_lease, handle_.get(), ttl.count(), wait.limit_ms,
                               wait.cancel);
  }
  std::optional<LeaseInfo> lease_time_to_live(std::int64_t id, Wait wait = {}) const {
    auto info = detail::fetch<quorate_lease_info_free>(quorate_lease_time_to_live, handle_.get(),
                                                       id, wait.limit_ms, wait.cancel);
    if (!info) return std::nullopt;
    LeaseInfo found{info->id, milliseconds(info->granted_ms), milliseconds(info->remaining_ms), {}};
    for (std::size_t i = 0; i < info->key_count; i++) {
      found.keys.push_back(detail::bytes(info->keys[i].data, info->keys[i].size));
    }
    return found;
  }

  PutResult put(std::string_view key, std::string_view value, const PutOptions &options = {},
                Wait wait = {}) const {
    return detail::put(quorate_put, handle_, key, value, options, wait);
  }
  std::optional<KeyValue> get(std::string_view key, std::int64_t revision = 0,
                              bool serializable = false, Wait wait = {}) const {
    auto found = detail::fetch<quorate_key_value_free>(quorate_get, handle_.get(), key.data(),
                                                       key.size(), revision, serializable,
                                                       wait.limit_ms, wait.cancel);
    return found ? std::make_optional<KeyValue>(*found) : std::nullopt;
  }
  RangeResult range(const RangeOptions &options, Wait wait = {}) const {
    auto given = detail::options_of(options);
    return RangeResult(*detail::fetch<quorate_range_result_free>(
        quorate_range, handle_.get(), &given, wait.limit_ms, wait.cancel));
  }
  /* Answers how many keys are gone. */
  std::uint64_t erase(std::string_view key, bool prefix = false, Wait wait = {}) const {
    return detail::ask<std::uint64_t>(quorate_delete, handle_.get(), key.data(), key.size(), prefix,
                                      wait.limit_ms, wait.cancel);
  }
  TxnResult txn(const Txn &txn, Wait wait = {}) const {
    return detail::commit(quorate_txn_commit, handle_, txn.handle_.get(), wait);
  }
  void compact(std::int64_t revision, Wait wait = {}) const {
    detail::call(quorate_compact, handle_.get(), revision, wait.limit_ms, wait.cancel);
  }
  Watch watch(std::string_view key, const Queue &queue, const WatchOptions &options = {},
              void *user_data = nullptr) const {
    quorate_watch_options_t given;
    quorate_watch_options_init(&given, sizeof given);
    given.start_revision = options.start_revision;
    given.prefix = options.prefix;
    given.previous = options.previous;
    return detail::make<Watch>(quorate_watch, handle_.get(), key.data(), key.size(), &given,
                               queue.get(), user_data);
  }

  WorkQueue work_queue(const std::string &name, const WorkQueueOptions &given = {}) const {
    quorate_work_queue_options_t options;
    quorate_work_queue_options_init(&options, sizeof options);
    set_hold(options, given);
    if (given.max_deliveries) options.max_deliveries = *given.max_deliveries;
    if (given.opens_at_size) options.opens_at_size = *given.opens_at_size;
    options.opens_on_item = detail::optional_text(given.opens_on_item);
    options.opens_on_release = given.opens_on_release;
    options.priority = given.priority;
    return detail::make<WorkQueue>(quorate_work_queue_open, handle_.get(), detail::text(name),
                                   &options);
  }

  /* The names of the work queues with this prefix. */
  std::vector<std::string> work_queues(const std::string &prefix = "", Wait wait = {}) const {
    auto list = detail::fetch<quorate_text_list_free>(
        quorate_work_queues, handle_.get(), detail::text(prefix), wait.limit_ms, wait.cancel);
    return {list->texts, list->texts + list->text_count};
  }

  /* Sets a barrier for as long as the result is held. */
  [[nodiscard]] Lock hold_barrier(const std::string &name, Wait wait = {},
                                  const HoldOptions &hold = {}) const {
    return acquire<Lock>(quorate_barrier_hold, wait, hold, detail::text(name));
  }
  /* Sets a barrier until remove_barrier(). */
  void set_barrier(const std::string &name, Wait wait = {}) const {
    detail::call(quorate_barrier_set, handle_.get(), detail::text(name), wait.limit_ms,
                 wait.cancel);
  }
  /* Returns whether it was set or held. */
  bool remove_barrier(const std::string &name, Wait wait = {}) const {
    return detail::ask<bool>(quorate_barrier_remove, handle_.get(), detail::text(name),
                             wait.limit_ms, wait.cancel);
  }
  void wait_barrier(const std::string &name, Wait wait = {}) const {
    detail::call(quorate_barrier_wait, handle_.get(), detail::text(name), wait.limit_ms,
                 wait.cancel);
  }
  /* Waits until `count` participants have entered. */
  [[nodiscard]] Participant enter_double_barrier(
      const std::string &name, std::uint32_t count, Wait wait = {},
      const HoldOptions &hold = {}) const {
    return acquire<Participant>(quorate_double_barrier_enter, wait, hold, detail::text(name), count);
  }

  /* The run of a scheduled time; none if it is done. Waits while another replica has it. */
  [[nodiscard]] std::optional<Run> once(const std::string &name,
                                        std::chrono::system_clock::time_point scheduled,
                                        Wait wait = {},
                                        const HoldOptions &hold = {}) const {
    auto unix_time = std::chrono::round<milliseconds>(scheduled.time_since_epoch());
    Run run = acquire<Run>(quorate_once_acquire, wait, hold, detail::text(name), unix_time.count());
    if (!run.handle_) return std::nullopt;
    return run;
  }
  /* Returns whether `job` ran here. An exception from it leaves the run to another replica. */
  bool run_once(const std::string &name, std::chrono::system_clock::time_point scheduled,
                const std::function<void(const Lock &)> &job, Wait wait = {},
                const HoldOptions &hold = {}) const {
    std::optional<Run> run = once(name, scheduled, wait, hold);
    if (!run) return false;
    quorate_lock_set_scoped(run->handle_.get());
    job(*run);
    run->done();
    return true;
  }
  /* Calls `job` for each time that falls to this replica, until `stop` is fired: see
   * quorate_run_schedule(). An exception from it fails only the run, which records its what(). */
  void run_schedule(const std::string &name, const std::string &when,
                    std::function<void(const ScheduledRun &)> job, const Cancel *stop = nullptr,
                    const ScheduleOptions &given = {}) const {
    quorate_schedule_options_t options;
    quorate_schedule_options_init(&options, sizeof options);
    set_hold(options, given);
    options.zone = detail::optional_text(given.zone);
    if (given.grace) options.grace_ms = given.grace->count();
    options.overlap = given.overlap;
    auto turn = [](quorate_lock_t *lent, std::int64_t scheduled_ms, void *data) noexcept {
      return Lock::lend(lent, ScheduledRun(milliseconds(scheduled_ms)),
                        *static_cast<decltype(job) *>(data));
    };
    detail::run_loop(std::move(job), [&](void *data, auto error) {
      return quorate_run_schedule(handle_.get(), detail::text(name), detail::text(when), &options,
                                  stop ? stop->get() : nullptr, turn, data, error);
    });
  }

  Partitions partitions(const std::string &name, const PartitionsOptions &given = {}) const {
    quorate_partitions_options_t options;
    quorate_partitions_options_init(&options, sizeof options);
    set_hold(options, given);
    if (given.count) options.count = *given.count;
    if (given.weight) options.weight = *given.weight;
    options.worker = detail::optional_text(given.worker);
    if (given.grace) options.grace_ms = given.grace->count();
    if (given.handover_timeout) options.handover_timeout_ms = given.handover_timeout->count();
    detail::Labels labels;
    quorate_instance_options_t instance;
    if (given.instance) {
      labels = detail::labels(given.instance->options.metadata);
      instance = detail::options_of(given.instance->options, labels);
      options.service = detail::text(given.instance->service);
      options.address = detail::text(given.instance->address);
      options.instance = &instance;
    }
    return detail::make<Partitions>(quorate_partitions_open, handle_.get(), detail::text(name),
                                    &options);
  }

  Config config(const std::string &prefix, const ConfigOptions &given = {}, Wait wait = {}) const {
    Config config;
    quorate_config_options_t options;
    quorate_config_options_init(&options, sizeof options);
    options.json = given.json;
    options.document = given.document;
    if (given.validator) {
      config.validator_ = std::make_unique<Config::Validator>();
      config.validator_->check = given.validator;
      options.validator = &Config::validate;
      options.user_data = config.validator_.get();
    }
    detail::call(quorate_config_open, handle_.get(), detail::text(prefix), &options, wait.limit_ms,
                 wait.cancel, detail::Into(config.handle_));
    return config;
  }

  quorate_client_t *get() const noexcept { return handle_.get(); }

 private:
  /* Calls a function that makes a guard; `leading` are its arguments before the options. */
  template <typename Guard, typename F, typename... A>
  Guard acquire(F function, Wait wait, const HoldOptions &hold, A... leading) const {
    auto options = options_of(hold);
    return detail::make<Guard>(function, handle_.get(), leading..., &options, wait.limit_ms,
                               wait.cancel);
  }
  template <typename F, typename... A>
  std::optional<Lock> try_acquire(F function, Wait wait, const HoldOptions &hold,
                                  A... leading) const {
    Lock lock;
    auto options = options_of(hold);
    bool is_held = detail::call_unless(QUORATE_CONFLICT, function, handle_.get(), leading...,
                                       &options, wait.limit_ms, wait.cancel,
                                       detail::Into(lock.handle_));
    if (!is_held) return std::nullopt;
    return lock;
  }
  static quorate_hold_options_t options_of(const HoldOptions &given) {
    quorate_hold_options_t options;
    quorate_hold_options_init(&options, sizeof options);
    set_hold(options, given);
    return options;
  }
  template <typename To, typename From>
  static void set_hold(To &options, const From &given) {
    if (given.ttl) options.ttl_ms = given.ttl->count();
    options.max_hold_ms = given.max_hold.count();
    if (given.check) options.check = given.check->get();
  }
  detail::Owned<quorate_client_t, quorate_client_free> handle_;
};

}  // namespace quorate

#endif
