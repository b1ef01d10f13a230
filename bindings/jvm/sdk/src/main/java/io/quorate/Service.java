package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.RawService;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A subscription to a service. Keep it on a hot path, because its picks need no lookup by name. It
 * needs no closing, and is thread-safe.
 */
public final class Service {
  private final RawService raw;
  private final long number;
  private final String name;

  Service(RawService raw) {
    this.raw = raw;
    number = raw.number();
    name = raw.name();
  }

  /** The service's name. */
  public String name() {
    return name;
  }

  /** The current view, from memory; empty while nothing is known. */
  public Optional<ServiceView> view() {
    return Optional.ofNullable(raw.view()).map(ServiceView::from);
  }

  /**
   * Chooses an instance for one call, from memory. Use {@link QuorateClient#discover} first, to
   * wait for the instances.
   *
   * @throws NoEndpointsException if none is available
   */
  public Pick pick() {
    return Pick.from(raw, number, null);
  }

  /** Like {@link #pick()}, for a call with a hash, exclusions, or properties that routes match. */
  public Pick pick(Call call) {
    return Pick.from(raw, number, call.encode(null));
  }

  /** Takes one retry from the service's retry budget; returns false if the budget is spent. */
  public boolean mayRetry() {
    return raw.mayRetry();
  }

  /**
   * The service that this name means as the host of a URL, where case is lost. It comes from
   * memory; if it is empty, use {@link #findHost()}.
   */
  public Optional<String> matchHost() {
    return Optional.ofNullable(Native.call(raw::matchHost));
  }

  /** Searches for the service that this name means as the host of a URL. */
  public String findHost() {
    return findHostOp(null).await();
  }

  /** Like {@link #findHost()}, with a timeout other than the request timeout. */
  public String findHost(Duration timeout) {
    return findHostOp(requireNonNull(timeout, "timeout")).await();
  }

  /** The asynchronous form of {@link #findHost()}. */
  public CompletableFuture<String> findHostAsync() {
    return findHostOp(null).future();
  }

  /** The asynchronous form of {@link #findHost(Duration)}. */
  public CompletableFuture<String> findHostAsync(Duration timeout) {
    return findHostOp(requireNonNull(timeout, "timeout")).future();
  }

  @Override
  public String toString() {
    return "Service[name=" + name + "]";
  }

  Pending<String> findHostOp(@Nullable Duration timeout) {
    return Pending.of(
        () -> raw.findHost(Native.nanosOrNull(timeout)), value -> ((Value.Text) value).getValue());
  }
}
