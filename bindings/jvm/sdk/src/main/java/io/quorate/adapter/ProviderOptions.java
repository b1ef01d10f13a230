package io.quorate.adapter;

import static java.util.Objects.requireNonNull;

import java.util.Collection;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * The options of provider middleware.
 *
 * @param <R> the framework's type of request
 */
public final class ProviderOptions<R> {
  Function<? super R, Map<String, String>> labels = request -> Map.of();
  Function<? super R, @Nullable String> lane = request -> null;
  Set<String> exempt = Set.of();
  boolean entry;
  boolean trustCallerHeader = true;

  /** The defaults. */
  public ProviderOptions() {}

  /** The labels of a request, for the policy's limits. */
  public ProviderOptions<R> labels(Function<? super R, Map<String, String>> labels) {
    this.labels = requireNonNull(labels, "labels");
    return this;
  }

  /** Chooses the lane of a request. Null leaves the request's own, and {@code ""} removes it. */
  public ProviderOptions<R> lane(Function<? super R, @Nullable String> lane) {
    this.lane = requireNonNull(lane, "lane");
    return this;
  }

  /** Exact paths that are always admitted, such as those of health checks. */
  public ProviderOptions<R> exempt(Collection<String> paths) {
    exempt = Set.copyOf(paths);
    return this;
  }

  /** Requests come from outsiders, so their lane and {@code quorate-caller} header are removed. */
  public ProviderOptions<R> entry(boolean entry) {
    this.entry = entry;
    return this;
  }

  /** With {@code false}, only a verified client certificate names the caller. */
  public ProviderOptions<R> trustCallerHeader(boolean trust) {
    trustCallerHeader = trust;
    return this;
  }
}
