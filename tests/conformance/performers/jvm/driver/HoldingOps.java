package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.INT;
import static driver.Arguments.LONG;
import static driver.Arguments.MILLIS;

import io.quorate.Election;
import io.quorate.Guard;
import io.quorate.Holding;
import io.quorate.Leadership;
import io.quorate.Lease;
import io.quorate.LeaseInfo;
import io.quorate.LockGuard;
import io.quorate.LockRequest;
import java.util.Optional;

/** The ops of locks, elections and leases. */
final class HoldingOps {
  /** Names a guard that was acquired, and describes it. */
  static Fields acquired(Command c, Guard guard) {
    c.bind(guard);
    return new Fields().set("token", guard.token()).set("key", guard.key());
  }

  private static LockRequest lockRequest(Command c) {
    var client = c.client();
    String name = c.text("name");
    LockRequest request =
        c.optional("limit", INT)
            .map(limit -> client.semaphore(name, limit))
            .orElseGet(() -> client.lock(name));
    c.optional("shared", FLAG).ifPresent(request::shared);
    c.optional("ttl_ms", MILLIS).ifPresent(request::ttl);
    c.optional("timeout_ms", MILLIS).ifPresent(request::timeout);
    return request;
  }

  static Fields lock(Command c) {
    return acquired(c, c.call(lockRequest(c), "acquire"));
  }

  static Fields tryLock(Command c) {
    return acquired(c, c.call(lockRequest(c), "tryAcquire"));
  }

  static void unlock(Command c) {
    Guard guard = c.named("holding", Guard.class);
    c.call(guard, guard instanceof LockGuard ? "unlock" : "release");
  }

  static Fields campaign(Command c) {
    Election election = c.client().election(c.text("name"));
    c.optional("ttl_ms", MILLIS).ifPresent(election::ttl);
    c.optional("timeout_ms", MILLIS).ifPresent(election::timeout);
    return acquired(c, c.call(election, "campaign", c.bytes("value")));
  }

  static void proclaim(Command c) {
    c.call(c.named("holding", Leadership.class), "proclaim", c.bytes("value"));
  }

  static void resign(Command c) {
    c.call(c.named("holding", Leadership.class), "resign");
  }

  static Fields leader(Command c) {
    return Fields.orNone(
        c.callOptional(c.client().election(c.text("name")), "leader"), Values::leader);
  }

  static Fields lease(Command c) {
    Lease lease = c.call(c.client(), "lease", c.required("ttl_ms", MILLIS));
    c.bind(lease);
    return new Fields().set("id", lease.id()).set("ttl_ms", lease.ttl());
  }

  static Fields leaseTimeToLive(Command c) {
    Optional<LeaseInfo> found =
        c.callOptional(c.client(), "leaseTimeToLive", c.required("id", LONG));
    return Fields.orNone(
        found,
        info ->
            new Fields()
                .set("ttl_ms", info.remaining())
                .set("granted_ms", info.granted())
                .set("keys", info.keys().stream().sorted().toList()));
  }

  static void revoke(Command c) {
    c.call(c.named("holding", Lease.class), "revoke");
  }

  static Fields held(Command c) {
    Holding holding = c.named("holding", Holding.class);
    var fields = new Fields().set("lost", holding.isLost());
    return holding instanceof Guard guard ? fields.set("token", guard.token()) : fields;
  }

  static Fields waitLost(Command c) {
    return new Fields()
        .set("value", c.call(c.named("holding", Holding.class), "waitLost", c.timeout()));
  }
}
