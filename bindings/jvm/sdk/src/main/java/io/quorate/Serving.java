package io.quorate;

import io.quorate.internal.RawServing;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * The life of one server in the registry: it registers through outages, and drains before its port
 * closes, so that no call is lost at a restart. Thread-safe.
 *
 * <pre>{@code
 * var serving = new Serving(client);
 * serving.register("shop", ":" + server.getPort());
 * // At the end, as in a shutdown hook:
 * serving.drain();
 * server.shutdown();
 * }</pre>
 *
 * <p>For a drain in a shutdown hook, build the client with {@link ClientBuilder#closeOnExit
 * closeOnExit(false)}, and close it after the server.
 */
public final class Serving {
  /** One for the JVM, so that middleware needs no reference to the server that drains. */
  private static volatile long lastCall = System.nanoTime() - Long.MAX_VALUE / 2;

  private final RawServing raw;
  private final AtomicBoolean hasRegistered = new AtomicBoolean();
  private volatile boolean draining;

  /** A server that is not registered yet. */
  public Serving(QuorateClient client) {
    raw = new RawServing(client.raw);
  }

  /**
   * Notes that a call has arrived, which prolongs a drain. The middleware does so; a server without
   * it calls this for each request.
   */
  public static void noteCall() {
    lastCall = System.nanoTime();
  }

  /** Like {@link #register(String, String, RegisterOptions)}, with the default options. */
  public Optional<Registration> register(String service, String address) {
    return register(service, address, new RegisterOptions());
  }

  /**
   * Registers the server, however long an outage lasts; empty if it begins to leave meanwhile.
   *
   * @throws FailedPreconditionException the second time
   */
  public Optional<Registration> register(String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).await();
  }

  /** The asynchronous form of {@link #register(String, String)}. */
  public CompletableFuture<Optional<Registration>> registerAsync(String service, String address) {
    return registerAsync(service, address, new RegisterOptions());
  }

  /** The asynchronous form of {@link #register(String, String, RegisterOptions)}. */
  public CompletableFuture<Optional<Registration>> registerAsync(
      String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).future();
  }

  /**
   * Deregisters, and returns when the port may close: once no call has arrived for 1 s, but after
   * at least 250 ms and at most 3 s. An outage adds up to 2 s. An interrupt does not cancel it.
   */
  public void drain() {
    boolean isOver = false;
    while (!isOver) {
      isOver = drainStepOp().awaitUninterruptibly();
    }
  }

  /** The asynchronous form of {@link #drain}. */
  public CompletableFuture<Void> drainAsync() {
    return Pending.compose(
        drainStepOp().future(),
        isOver -> isOver ? CompletableFuture.<Void>completedFuture(null) : drainAsync());
  }

  /** Whether a drain has begun. HTTP/1.1 responses should then have {@code Connection: close}. */
  public boolean isDraining() {
    return draining;
  }

  /** Deregisters without a drain, or ends a registration that still waits. Takes at most 2 s. */
  public void leave() {
    Pending.of(raw::leave).awaitUninterruptibly();
  }

  Pending<Optional<Registration>> registerOp(
      String service, String address, RegisterOptions options) {
    return Pending.optional(
        () -> {
          var instance = options.instance(address).raw();
          if (hasRegistered.getAndSet(true)) {
            throw QuorateException.of(
                ErrorCode.FAILED_PRECONDITION,
                "a Serving registers only once; create another one for " + service);
          }
          return raw.register(service, instance);
        },
        Registration::new);
  }

  /** The result is whether the drain is over. */
  Pending<Boolean> drainStepOp() {
    draining = true;
    return Pending.flag(() -> raw.drain(Math.max(0, System.nanoTime() - lastCall)));
  }
}
