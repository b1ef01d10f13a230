package io.quorate;

import io.quorate.internal.Jni;
import io.quorate.internal.QuorateKt;
import java.lang.ref.Cleaner;
import java.lang.ref.Reference;
import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/**
 * The core's attempts of one request, for adapters. It sends each to a different instance, by the
 * rules of its first pick. Thread-safe.
 */
public final class CallAttempts {
  private static final Cleaner CLEANER = Cleaner.create();

  private final long number;

  /**
   * Begins a request, once its service is discovered.
   *
   * @param call gets each {@code header} that the policy's routes name
   * @param retries the maximum number of retries if the policy sets none
   */
  public CallAttempts(
      QuorateClient client, String service, Call call, UnaryOperator<String> header, int retries) {
    for (String name : Native.call(() -> Jni.routingHeaders(client.number, service))) {
      call.header(name, RequestReader.headerText(header.apply(name)));
    }
    long opened = Native.call(() -> Jni.openAttempts(client.number, call.encode(service), retries));
    CLEANER.register(this, () -> Jni.freeAttempts(opened));
    number = opened;
  }

  /** Whether a request with this HTTP method may run twice. */
  public static boolean isIdempotent(String method) {
    return Jni.isIdempotent(method);
  }

  /** An instance that has not failed this request, unless there is no other. */
  public Pick pick() {
    return new Pick(call(() -> Jni.pickAttempt(number)));
  }

  /** An instance that has not failed this request and whose id is not in {@code skipped}. */
  public Optional<Pick> another(Collection<String> skipped) {
    return picked(call(() -> QuorateKt.anotherAttempt(number, List.copyOf(skipped))));
  }

  /**
   * The instance for the attempt after {@code last}, if the rules and the retry budget allow one.
   *
   * @param expired whether {@link #attemptTimeout} ended it; any other timeout ends the request
   */
  public Optional<Pick> retry(Pick last, Verdict verdict, boolean idempotent, boolean expired) {
    int outcome = verdict.report().outcome().ordinal();
    return picked(
        call(
            () ->
                QuorateKt.retryAttempt(
                    number,
                    last.id(),
                    outcome,
                    verdict.status(),
                    verdict.marked(),
                    idempotent,
                    expired)));
  }

  /** What is left of the policy's {@code timeout}, which limits the request to its end. */
  public Optional<Duration> remaining() {
    return timeLimit(false);
  }

  /** How long an attempt that starts now may wait for the head of its response. */
  public Optional<Duration> attemptTimeout() {
    return timeLimit(true);
  }

  private Optional<Duration> timeLimit(boolean ofAttempt) {
    long nanos = call(() -> Jni.timeLimit(number, ofAttempt));
    return nanos < 0 ? Optional.empty() : Optional.of(Duration.ofNanos(nanos));
  }

  /** The number is valid while this object is reachable. */
  private <T extends @Nullable Object> T call(Native.Call<T> call) {
    try {
      return Native.call(call);
    } finally {
      Reference.reachabilityFence(this);
    }
  }

  private static Optional<Pick> picked(@Nullable Long ticket) {
    return Optional.ofNullable(ticket).map(Pick::new);
  }
}
