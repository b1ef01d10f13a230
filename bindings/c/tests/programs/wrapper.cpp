// quorate.hpp: exceptions, owners that give up what they hold, values, callbacks.
#include <quorate.hpp>

#include <atomic>
#include <cstdlib>
#include <future>
#include <iostream>
#include <thread>
#include <type_traits>

using namespace std::chrono_literals;

#define CHECK(condition)                                                                         \
  do {                                                                                           \
    if (!(condition)) {                                                                          \
      std::cerr << __FILE__ << ":" << __LINE__ << ": failed: " << #condition << std::endl;       \
      std::abort();                                                                              \
    }                                                                                            \
  } while (0)

template <typename F>
static void fails(quorate_code_t code, F &&function) {
  try {
    function();
  } catch (const quorate::Error &error) {
    CHECK(error.code() == code && *error.what() != '\0' && !error.next_step().empty());
    return;
  }
  CHECK(!"it succeeded");
}

template <typename T>
constexpr bool move_only = std::is_move_constructible_v<T> && !std::is_copy_constructible_v<T>;
static_assert(move_only<quorate::Client> && move_only<quorate::Lock> && move_only<quorate::Lease>);
static_assert(move_only<quorate::Registration> && move_only<quorate::Queue>);
static_assert(move_only<quorate::Pick> && move_only<quorate::Watch> && move_only<quorate::Event>);
static_assert(move_only<quorate::WorkQueue> && move_only<quorate::Claim> && move_only<quorate::Config>);

static void locks(const quorate::Client &client) {
  std::int64_t first = 0;
  {
    quorate::Lock lock = client.lock("cpp-lock", 60s, 5s);
    quorate::Lock moved = std::move(lock);
    first = moved.token();
    CHECK(moved.name() == "cpp-lock" && moved.key().rfind("cpp-lock/", 0) == 0 && !moved.is_lost());
    CHECK(!client.try_lock("cpp-lock"));
    fails(QUORATE_TIMEOUT, [&] { (void)client.lock("cpp-lock", 20ms); });
    quorate::Cancel cancel;
    auto waiting = std::async(std::launch::async, [&] {
      fails(QUORATE_CANCELLED, [&] { (void)client.lock("cpp-lock", cancel); });
    });
    cancel.fire();
    waiting.get();
  }
  // Released when it went.
  auto again = client.lock("cpp-lock", 60s);
  CHECK(again.token() > first);
  quorate::Queue queue;
  auto watch = again.notify(queue);
  client.erase(again.key());
  auto lost = queue.next(60s);
  CHECK(lost && (*lost)->kind == QUORATE_EVENT_LOST && again.wait_lost(60s) && again.is_lost());
  fails(QUORATE_LOCK_LOST, [&] { again.unlock(); });

  auto leadership = client.campaign("cpp-chief", "anna", 60s);
  CHECK(client.leader("cpp-chief")->value == "anna" && !leadership.wait_lost(0s));
  leadership.proclaim("annie");
  CHECK(client.leader("cpp-chief")->token == leadership.token());
  leadership.resign();
  CHECK(!client.leader("cpp-chief"));

  int turns = 0;
  try {
    client.run_as_leader("cpp-chief", "anna", [&](const quorate::Leadership &leads) {
      if (++turns > 1) throw std::logic_error("of the job");
      client.erase(leads.key());
      leads.put("cpp/late", "");
    });
    CHECK(false);
  } catch (const std::logic_error &) {
    CHECK(turns == 2 && !client.leader("cpp-chief"));
  }

  auto lease = client.lease(5s);
  client.put("cpp/leased", "x", {lease.id(), false});
  CHECK(client.lease_time_to_live(lease.id())->keys.at(0) == "cpp/leased");
  lease.revoke();
  CHECK(!client.lease_time_to_live(lease.id()) && !client.get("cpp/leased"));
}

static void keys(const quorate::Client &client) {
  std::string binary("a\0b", 3);
  client.put("cpp/k", "one");
  CHECK(client.put("cpp/k", binary, {0, true}).previous->value == "one");
  CHECK(client.get("cpp/k")->value == binary && !client.get("cpp/none"));
  quorate::RangeOptions all;
  all.prefix = "cpp/";
  all.keys_only = true;
  CHECK(client.range(all).kvs.at(0).key == "cpp/k");
  fails(QUORATE_INVALID_ARGUMENT, [&] { client.range({}); });
  quorate::Txn inner;
  inner.erase(QUORATE_THEN, "cpp/k");
  quorate::Txn txn;
  txn.when_exists("cpp/k")
      .when_missing("cpp/none")
      .when_number("cpp/k", QUORATE_TARGET_VERSION, QUORATE_GREATER, 0)
      .put(QUORATE_THEN, "cpp/l", "two")
      .get(QUORATE_THEN, "cpp/l")
      .range(QUORATE_OTHERWISE, all)
      .nested(QUORATE_THEN, inner);
  auto done = client.txn(txn);
  CHECK(done.succeeded && done.results.size() == 3 && done.results[0].put);
  CHECK(done.results[1].range->kvs.at(0).value == "two");
  CHECK(done.results[2].txn->results.at(0).deleted == 1u);
}

static void services(const quorate::Client &client) {
  std::promise<void> snapshot;
  std::promise<std::string> seen;
  std::promise<quorate_reason_t> removed;
  quorate::Queue queue;
  queue.dispatch([&](const quorate_event_t &event) {
    if (event.kind != QUORATE_EVENT_SERVICE) return;
    quorate::View view(*event.service->view);
    if (event.service->change == QUORATE_SERVICE_SNAPSHOT) snapshot.set_value();
    if (event.service->added_count == 1) seen.set_value(view.instances.at(0).metadata.at("team"));
    if (event.service->removed_count == 1) removed.set_value(event.service->removed[0]->reason);
  });
  auto watch = client.watch_service("cpp", queue);
  snapshot.get_future().get();
  {
    quorate::InstanceOptions options;
    options.metadata = {{"team", "checkout"}};
    options.ttl = 5s;
    auto registration = client.register_instance("cpp", "10.0.0.1:80", options);
    CHECK(registration.id() == "10.0.0.1:80" && !registration.evicted());
    CHECK(seen.get_future().get() == "checkout");
    auto service = client.service("cpp");
    CHECK(service.view()->instances.size() == 1);
    auto pick = service.pick();
    CHECK(std::string(pick.address()) == "10.0.0.1:80" && pick.instance().weight == 100);
    pick.report(QUORATE_OUTCOME_OK, 250us);
    quorate::Update change;
    change.weight = 7;
    registration.update(change);
    fails(QUORATE_INVALID_ARGUMENT, [&] { client.discover(std::string("a\0b", 3)); });
    bool found = false;
    for (const auto &one : client.list_services()) found = found || one.service == "cpp";
    CHECK(found && client.metrics().registrations == 1);
  }
  CHECK(removed.get_future().get() == QUORATE_REASON_DEREGISTERED);
  fails(QUORATE_FAILED_PRECONDITION, [&] { queue.next(); });
  CHECK(!client.server_status().at(0).error);
}

// Under policy.yaml.
static void policies(const quorate::Client &client) {
  quorate::InstanceOptions canary;
  canary.version = "2";
  auto registration = client.register_instance("governed", "10.0.0.2:80", canary);
  CHECK(client.discover("governed").instances.size() == 1 && client.caller() == "default/web");
  quorate::Call call{"GET", "/cart", {{"group", "beta"}}, quorate::with_lane("a=1", "blue")};
  CHECK(quorate::lane_of(call.baggage) == "blue" && !quorate::lane_of("a=1"));
  CHECK(quorate::with_lane(call.baggage, std::nullopt) == "a=1" && !quorate::certificate_caller(""));
  quorate::Pick pick = client.pick("governed", {}, call);
  CHECK(pick.subset() == std::string("canary") && pick.lane() == nullptr);
  CHECK(pick.fallback() == QUORATE_FALLBACK_EMPTY_LANE && pick.attempts() == 2u);
  CHECK(pick.timeout() == 2s && pick.try_timeout() == 800ms && pick.retry_on()->size() == 2);
  CHECK(pick.should_retry(QUORATE_OUTCOME_TIMEOUT, 1, 800ms, true));
  CHECK(client.service("governed").pick({}, call).route() == std::string("testers"));
  CHECK(client.policy("governed")->revision > 0 && client.zone() == "eu-1");

  fails(QUORATE_PERMISSION_DENIED, [&] { client.admit("governed").release(); });
  call.method = "PUT";
  call.caller = "default/web";
  try {
    quorate::Admission first = client.admit("governed", call);
    quorate::Admission second = client.admit("governed", call);
    CHECK(!"it succeeded");
  } catch (const quorate::Error &error) {
    CHECK(error.code() == QUORATE_RESOURCE_EXHAUSTED && error.retry_after() == 100ms);
  }
  CHECK(!client.admit("governed", call).audited());
}

static void limits(const quorate::Client &client) {
  quorate::WorkQueueOptions brief;
  brief.max_hold = 1ms;
  auto jobs = client.work_queue("cpp-brief", brief);
  jobs.put("job");
  CHECK(jobs.claim().wait_lost(60s));
  std::atomic<bool> healthy = true;
  quorate::HoldCheck check(10ms, [&] { return healthy ? true : throw std::runtime_error("down"); });
  quorate::HoldOptions hold;
  hold.check = &check;
  auto leadership = client.campaign("cpp-checked", "me", 60s, hold);
  healthy = false;
  CHECK(leadership.wait_lost(60s));
}

static void guards(const quorate::Client &client) {
  auto reader = client.lock_shared("cpp-book");
  CHECK(client.try_lock_shared("cpp-book").has_value() && !client.try_lock("cpp-book"));
  auto permit = client.semaphore("cpp-pool", 1, 60s, 5s);
  CHECK(!client.try_semaphore("cpp-pool", 1));
  quorate::Txn read;
  read.get(QUORATE_THEN, "cpp/fenced");
  permit.put("cpp/fenced", "one");
  CHECK(permit.txn(read).results.at(0).range->kvs.at(0).value == "one");
  permit.unlock();
  fails(QUORATE_LOCK_LOST, [&] { permit.put("cpp/fenced", "late"); });
  auto leadership = client.campaign("cpp-primary", "anna");
  CHECK(leadership.put("cpp/fenced", "two", {0, true}).previous->value == "one");
  CHECK(leadership.txn(read).succeeded);
  CHECK(leadership.register_instance("cpp-db", "10.0.0.3:80").service() == "cpp-db");

  auto hold = client.hold_barrier("cpp-gate");
  fails(QUORATE_TIMEOUT, [&] { client.wait_barrier("cpp-gate", 0s); });
  hold.unlock();
  client.set_barrier("cpp-gate");
  CHECK(client.remove_barrier("cpp-gate") && !client.remove_barrier("cpp-gate"));
  client.enter_double_barrier("cpp-step", 1).leave();

  auto now = std::chrono::system_clock::now();
  auto write_nothing = [](const quorate::Lock &run) { run.put("", ""); };
  fails(QUORATE_INVALID_ARGUMENT, [&] { client.run_once("cpp-daily", now, write_nothing); });
  CHECK(client.run_once("cpp-daily", now, [](const auto &) {}, 60s));
  CHECK(!client.run_once("cpp-daily", now, write_nothing) && !client.once("cpp-daily", now));
}

static void work_queues(const quorate::Client &client) {
  quorate::WorkQueueOptions options;
  options.priority = options.opens_on_release = true;
  options.max_deliveries = 1;
  auto queue = client.work_queue("cpp-jobs", options);
  CHECK(queue.put("later", {{}, "key", 9}) && !queue.put("later", {{}, "key", 9}));
  CHECK(queue.put("sooner", {"named", {}, 1}) && !queue.status().open);
  queue.release();
  quorate::Claim claim = queue.claim(60s);
  CHECK(claim.item().value == "sooner" && claim.item().name == "named");
  CHECK(claim.item().priority == 1 && claim.item().deliveries == 1);
  claim.ack();
  claim = queue.claim(60s);
  claim.unlock();
  CHECK(queue.status().dead == 1 && queue.dead_letters().at(0).value == "later");
  CHECK(queue.requeue_dead_letters() == 1 && queue.purge() == 1 && queue.name() == "cpp-jobs");
  queue.reset();
}

static void workers(const quorate::Client &client) {
  quorate::WorkQueueOptions settings;
  settings.max_deliveries = 2;
  quorate::WorkQueue queue = client.work_queue("cpp-workers", settings);
  queue.put("tomorrow", {{}, {}, {}, 24h});
  queue.put("bad");
  queue.claim(60s).release({1ms, "busy"});
  quorate::Cancel stop;
  auto work = [&](const quorate::Claim &claim) {
    if (claim.item().value == "stop") return stop.fire();
    CHECK(claim.item().last_error == "busy");
    queue.put("stop");
    throw std::runtime_error("no such customer");
  };
  queue.run(work, &stop, {2});
  CHECK(queue.dead_letters().at(0).last_error == "no such customer");
  CHECK(queue.status().delayed == 1 && queue.status().ready == 0);

  stop.reset();
  std::vector<std::chrono::system_clock::time_point> times;
  auto job = [&](const quorate::ScheduledRun &run) {
    times.push_back(run.scheduled());
    if (times.size() == 1) throw 1;
    run.put("cpp-report", "sent");
    stop.fire();
  };
  fails(QUORATE_INVALID_ARGUMENT, [&] { client.run_schedule("cpp-tick", "1s", job, &stop, {"Mars"}); });
  client.run_schedule("cpp-tick", "1s", job, &stop, {"Europe/London", 0s});
  CHECK(times.size() == 2 && times[0] < times[1]);
  CHECK(!client.once("cpp-tick", times[0]) && !client.once("cpp-tick", times[1]));
}

static void partitions(const quorate::Client &client) {
  fails(QUORATE_INVALID_ARGUMENT, [&] { client.partitions("cpp-shards", {0}); });
  CHECK(client.partitions("cpp-shards", {1}).partition_of("ada") == "0");
  quorate::PartitionsOptions options;
  options.instance = {"cpp-tenants", "10.0.0.1:80"};
  options.instance->options.metadata = {{"rack", "7"}};
  quorate::Partitions group = client.partitions("cpp-tenants", options);
  group.add({"ada", "bob"});
  group.remove({"bob"});
  quorate::Cancel stop;
  int calls = 0;
  auto job = [&](const quorate::Partition &partition) {
    CHECK(partition.name() == "ada" && !partition.index());
    if (calls++ == 0) {
      CHECK(!partition.checkpoint() && !partition.wait_stopping(1ms));
      partition.save("7");
      throw std::runtime_error("the disk is full");
    }
    CHECK(partition.checkpoint() == "7" && !partition.is_stopping());
    while (client.discover("cpp-tenants").instances.empty()) partition.wait_stopping(10ms);
    CHECK(client.discover("cpp-tenants").instances.at(0).metadata.at("rack") == "7");
    stop.fire();
    CHECK(partition.wait_stopping() && !partition.is_lost());
  };
  group.run(job, &stop);
  CHECK(calls == 2);
}

static void configuration(const quorate::Client &client) {
  quorate::ConfigOptions options;
  options.json = true;
  options.validator = [](const quorate::ConfigSnapshot &candidate) {
    if (candidate.values.at("limit") == "0") throw std::runtime_error("no capacity");
  };
  fails(QUORATE_FAILED_PRECONDITION, [&] { client.config("cpp-app", options); });
  client.put("cpp-app/limit", "1");
  quorate::Config opened = client.config("cpp-app", options);
  options.validator = nullptr;
  quorate::Config config = std::move(opened);
  quorate::Queue queue;
  auto watch = config.watch(queue);
  CHECK(quorate::ConfigSnapshot(*(*queue.next(60s))->config).values.at("limit") == "1");
  client.put("cpp-app/limit", "0");
  while (!config.status().rejection) std::this_thread::yield();
  config.close();
  CHECK(config.status().rejection->message == "no capacity" && config.status().error);
  CHECK(config.get("limit") == "1" && !config.get("none") && config.prefix() == "cpp-app/");
  CHECK(config.snapshot().values.size() == 1);
}

static void drain(const quorate::Client &client) {
  fails(QUORATE_INVALID_ARGUMENT, [&] { (void)client.serving("no name", "127.0.0.1:80"); });
  quorate::Serving serving = client.serving("drained", "127.0.0.1:80");
  CHECK(serving.registered(60s)->address() == "127.0.0.1:80");
  CHECK(!serving.drain(0s));
  CHECK(serving.drain());
  CHECK(serving.note_call() && !serving.registered());
}

int main(int argc, char **argv) {
  CHECK(argc == 2);
  quorate::Options options;
  options.endpoints = {argv[1]};
  options.request_timeout = 60s;
  options.balancer = {{"panic_threshold", 0.3}};
  options.caller = "web";
  options.zone = "eu-1";
  quorate::Client client(options);
  client.connected(60s);
  locks(client);
  keys(client);
  services(client);
  drain(client);
  policies(client);
  guards(client);
  limits(client);
  work_queues(client);
  workers(client);
  partitions(client);
  configuration(client);
  CHECK(client.connection_state() == QUORATE_CONNECTION_CONNECTED);
  client.close();
  CHECK(client.connection_state() == QUORATE_CONNECTION_CLOSED);
  fails(QUORATE_CLOSED, [&] { client.put("k", "v"); });
  options.balancer = {{"no such thing", 1}};
  fails(QUORATE_INVALID_ARGUMENT, [&] { quorate::Client wrong(options); });
}
