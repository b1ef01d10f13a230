package io.quorate;

import io.quorate.internal.Jni;
import java.util.function.Predicate;

/**
 * Follows a request to its end for provider middleware, and reports it, so that callers without an
 * SDK count too. Only the first end counts. Thread-safe.
 */
public final class Served {
  private static final int NONE = -1;

  private final long client;
  private final String service;
  private final long started = System.nanoTime();
  private long latency = NONE;
  private int status = NONE;
  private boolean hasRetryAfter;
  private boolean marked;
  private boolean ended;

  /**
   * Starts the request's clock.
   *
   * @param counts false for an exempt request, which is not reported
   */
  public Served(QuorateClient client, String service, boolean counts) {
    this.client = client.number;
    this.service = service;
    ended = !counts;
  }

  /** Notes that the response begins, so that a streamed body does not add to the latency. */
  public synchronized void beginResponse() {
    if (latency == NONE) {
      latency = System.nanoTime() - started;
    }
  }

  /**
   * Notes the response.
   *
   * @param status the HTTP status or gRPC code
   * @param hasHeader whether the response has the header or trailer of this lower-case name
   */
  public synchronized Served respond(int status, Predicate<String> hasHeader) {
    beginResponse();
    this.status = status;
    hasRetryAfter = hasHeader.test("retry-after");
    marked = hasHeader.test(Verdict.REFUSED_HEADER);
    return this;
  }

  /** Reports the request. Without a response, its caller has left. */
  public void end() {
    report(false);
  }

  /** Reports a request whose handler has failed before the response was complete. */
  public void fail() {
    report(true);
  }

  private synchronized void report(boolean failed) {
    if (!ended) {
      ended = true;
      beginResponse();
      Jni.reportServed(client, service, status, hasRetryAfter, marked, failed, latency);
    }
  }
}
