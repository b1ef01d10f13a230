package io.quorate.internal;

import java.nio.charset.StandardCharsets;
import java.util.List;
import org.jspecify.annotations.Nullable;

/**
 * The calls that a program makes for each request. They use JNI, because a call through the
 * generated code costs microseconds. Not part of the API.
 */
public final class Jni {
  static {
    NativeLibrary.load();
  }

  private Jni() {}

  /**
   * Picks an instance and returns a ticket for {@link #report}.
   *
   * @param target the number of a {@link RawService} or a {@link RawClient}
   * @param call from {@link CallBytes}; it names the service if the target is a client
   */
  public static long pick(long target, byte @Nullable [] call) throws NativeException {
    return checked(nativePick(target, call));
  }

  /** A number that is equal for unreported picks with the same {@code describePick}. */
  public static native long choice(long ticket);

  /** Reports a pick, once. Times are nanoseconds, or -1 for none. */
  public static native void report(long ticket, int outcome, long latency, long retryAfter);

  /** As {@link #report}, for an adapter's attempt. The status is -1 without a response. */
  public static void finish(
      long ticket,
      int outcome,
      long retryAfter,
      int status,
      boolean marked,
      long latency,
      @Nullable String traceparent) {
    nativeFinish(ticket, outcome, retryAfter, status, marked, latency, utf8(traceparent));
  }

  /** The request headers that the routes of a service's policy read. */
  public static List<String> routingHeaders(long client, String service) throws NativeException {
    return names(checked(nativeRoutingHeaders(client, utf8(service))));
  }

  /** Begins a request, and returns the number of its attempts for {@link #freeAttempts}. */
  public static long openAttempts(long client, byte[] call, int retries) throws NativeException {
    return checked(nativeOpenAttempts(client, call, retries));
  }

  /** As {@link #pick}, for a request's attempts. */
  public static long pickAttempt(long attempts) throws NativeException {
    return checked(nativePickAttempt(attempts));
  }

  /** The nanoseconds for an attempt that starts now, or else for the request; -1 for no limit. */
  public static native long timeLimit(long attempts, boolean ofAttempt);

  /** Ends the number of a request's attempts. */
  public static native void freeAttempts(long attempts);

  /** Whether a request with this HTTP method may run twice. */
  public static boolean isIdempotent(String method) {
    return nativeIsIdempotent(utf8(method));
  }

  /** The headers that a policy limits by or propagates; null while it is not known. */
  public static @Nullable List<String> incomingHeaders(long client, String service)
      throws NativeException {
    String names = checked(nativeIncomingHeaders(client, utf8(service)));
    return names.equals("?") ? null : names(names);
  }

  /** The caller, whether it is verified, and the name and value of each propagated header. */
  public static String[] receive(
      long client, byte[] call, byte @Nullable [] certificate, boolean trustHeader)
      throws NativeException {
    return checked(nativeReceive(client, call, certificate, trustHeader)).split("\n");
  }

  /** Returns {@code ticket << 1 | audited}, or 0 while the policy is not known. */
  public static long tryAdmit(long client, byte[] call) throws NativeException {
    return checked(nativeTryAdmit(client, call));
  }

  /** Ends an admitted call, once. */
  public static native void release(long ticket);

  /** Counts a request that a provider has served. The status is -1 without a response. */
  public static void reportServed(
      long client,
      String service,
      int status,
      boolean hasRetryAfter,
      boolean marked,
      boolean failed,
      long latency) {
    nativeReportServed(client, utf8(service), status, hasRetryAfter, marked, failed, latency);
  }

  /** Returns {@code (delay + 1) << 8 | outcome}. The delay is nanoseconds, or -1 for none. */
  public static long httpOutcome(int status, @Nullable String retryAfter) {
    return nativeHttpOutcome(status, utf8(retryAfter));
  }

  /** As {@link #httpOutcome}, for a gRPC status and its {@code grpc-retry-pushback-ms}. */
  public static long grpcOutcome(int code, @Nullable String message, @Nullable String pushback) {
    return nativeGrpcOutcome(code, utf8(message), utf8(pushback));
  }

  /** Whether a gRPC status with this {@code grpc-retry-pushback-ms} must not be retried. */
  public static boolean grpcForbidsRetry(int code, @Nullable String pushback) {
    return nativeGrpcForbidsRetry(code, utf8(pushback)) != 0;
  }

  /** The lane in a {@code baggage} header. */
  public static @Nullable String laneOf(String baggage) {
    byte[] lane = nativeLaneOf(utf8(baggage));
    return lane == null ? null : text(lane);
  }

  /** A {@code baggage} header with its lane replaced, or removed if null or empty. */
  public static String withLane(String baggage, @Nullable String lane) {
    return text(nativeWithLane(utf8(baggage), utf8(lane)));
  }

  /** The members of two {@code baggage} headers. Those of {@code own} win. */
  public static String mergeBaggage(String own, String incoming) {
    return own.isEmpty() && incoming.isEmpty()
        ? ""
        : text(nativeMergeBaggage(utf8(own), utf8(incoming)));
  }

  private static List<String> names(String joined) {
    return joined.isEmpty() ? List.of() : List.of(joined.split(","));
  }

  private static long checked(long result) throws NativeException {
    if (result < 0) {
      throw failure();
    }
    return result;
  }

  private static String checked(byte @Nullable [] result) throws NativeException {
    if (result == null) {
      throw failure();
    }
    return text(result);
  }

  /** The failure is thread-local. Nothing here blocks, so a virtual thread keeps its carrier. */
  private static NativeException failure() {
    String[] fields = text(takeFailure()).split("\n", 7);
    long retryAfter = Long.parseLong(fields[4]);
    return new NativeException.Failed(
        new RawFailure(
            fields[0],
            Integer.parseInt(fields[1]),
            fields[6],
            Boolean.parseBoolean(fields[2]),
            fields[3],
            retryAfter < 0 ? null : retryAfter,
            fields[5].isEmpty() ? null : fields[5]));
  }

  private static byte @Nullable [] utf8(@Nullable String text) {
    return text == null ? null : text.getBytes(StandardCharsets.UTF_8);
  }

  private static String text(byte[] utf8) {
    return new String(utf8, StandardCharsets.UTF_8);
  }

  private static native byte[] takeFailure();

  private static native long nativeOpenAttempts(long client, byte[] call, int retries);

  private static native long nativePickAttempt(long attempts);

  private static native boolean nativeIsIdempotent(byte @Nullable [] method);

  private static native long nativePick(long target, byte @Nullable [] call);

  private static native void nativeFinish(
      long ticket,
      int outcome,
      long retryAfter,
      int status,
      boolean marked,
      long latency,
      byte @Nullable [] traceparent);

  private static native byte @Nullable [] nativeRoutingHeaders(long client, byte[] service);

  private static native byte @Nullable [] nativeIncomingHeaders(long client, byte[] service);

  private static native byte @Nullable [] nativeReceive(
      long client, byte[] call, byte @Nullable [] certificate, boolean trustHeader);

  private static native long nativeTryAdmit(long client, byte[] call);

  private static native void nativeReportServed(
      long client,
      byte[] service,
      int status,
      boolean hasRetryAfter,
      boolean marked,
      boolean failed,
      long latency);

  private static native long nativeHttpOutcome(int status, byte @Nullable [] retryAfter);

  private static native long nativeGrpcOutcome(
      int code, byte @Nullable [] message, byte @Nullable [] pushback);

  private static native int nativeGrpcForbidsRetry(int code, byte @Nullable [] pushback);

  private static native byte @Nullable [] nativeLaneOf(byte[] baggage);

  private static native byte[] nativeWithLane(byte[] baggage, byte @Nullable [] lane);

  private static native byte[] nativeMergeBaggage(byte[] own, byte[] incoming);
}
