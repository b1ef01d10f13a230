// Compiled but not run. The compiler must report the marked lines, and no others.
#include <quorate.hpp>

using namespace std::chrono_literals;

void work();

void discarded(quorate::Client &client) {
  client.lock("a");                         // warns
  client.try_lock("a");                     // warns
  client.campaign("a", "me");               // warns
  client.lease(5s);                         // warns
  client.register_instance("a", "h:1");     // warns
  if (client.try_lock("a")) work();         // warns
  if (client.try_semaphore("a", 2)) work(); // warns
  if (client.once("a", {})) work();         // warns
}

std::optional<quorate::Lock> kept(quorate::Client &client,
                                  std::optional<std::chrono::seconds> ttl) {
  if (auto lock = client.try_lock("a", {}, ttl)) work();
  if (!client.try_lock("a", {}, {}) || client.try_lock("a", {}, {5s}).has_value()) return {};
  auto lock = client.try_lock("a", {}, std::nullopt);
  std::optional<quorate::Lock> plain = client.try_lock("a");
  if ((lock = client.try_lock("a")) && lock != std::nullopt) work();
  lock = std::nullopt;
  lock = {};
  lock = client.lock("a");
  lock = std::move(plain);
  plain = std::move(lock);
  std::swap(lock, plain);
  plain = ttl ? client.try_lock("a") : std::nullopt;
  plain = ttl ? client.try_lock("a") : client.lock("a");
  plain = ttl ? client.try_lock("a") : std::optional<quorate::Lock>();
  static_assert(std::is_same_v<decltype(lock), decltype(plain)>);
  static_assert(std::is_same_v<decltype(*lock), quorate::Lock &>);
  static_assert(std::is_nothrow_move_constructible_v<decltype(lock)>);
  static_assert(!std::is_copy_constructible_v<decltype(lock)>);
  lock = client.once("a", {});
  lock = client.work_queue("a").claim();
  lock = std::make_optional(client.work_queue("a").claim());
  lock = std::make_optional(client.try_lock("a").value());
  lock = std::optional(client.lock("a"));
  lock.emplace(client.lock("a")).unlock();
  std::exchange(lock, std::nullopt);
  return lock;
}
