package io.quorate.grpc;

import static io.grpc.ConnectivityState.READY;
import static io.grpc.ConnectivityState.TRANSIENT_FAILURE;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.grpc.Attributes;
import io.grpc.CallOptions;
import io.grpc.ClientStreamTracer;
import io.grpc.Context;
import io.grpc.LoadBalancer.PickResult;
import io.grpc.Metadata;
import io.grpc.Status;
import io.quorate.ClosedException;
import io.quorate.Outcome;
import io.quorate.Pick;
import io.quorate.QuorateException;
import io.quorate.Verdict;
import io.quorate.adapter.Attempt;
import io.quorate.adapter.Attempts;
import io.quorate.grpc.PickBalancer.Connection;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * One call on the channel: its pick, the policy's timeouts, and the report of its status.
 *
 * <p>The channel may ask its picker several times for one call, and may discard the result, so the
 * pick is kept here. The call's listener reports it, since only that sees the end of every call.
 */
final class Route extends ClientStreamTracer.Factory {
  static final CallOptions.Key<Route> KEY = CallOptions.Key.create("quorate.route");

  /** How many instances without a connection a call passes over before it waits or fails. */
  private static final int MAX_SKIPPED = 8;

  private final Attempts attempts;
  private final String service;
  private final String method;
  private final Context.CancellableContext context;
  private final CompletableFuture<@Nullable Void> responded = new CompletableFuture<>();
  private final CompletableFuture<@Nullable Void> ended = new CompletableFuture<>();
  private @Nullable Pick pick;
  private @Nullable Attempt attempt;
  private @Nullable QuorateException earlyFailure;
  private boolean timed;
  private volatile boolean timedOut;

  /** Cancelling {@code context} ends the call from any thread. */
  Route(Attempts attempts, String service, String method, Context.CancellableContext context) {
    this.attempts = attempts;
    this.service = service;
    this.method = method;
    this.context = context;
  }

  /** Starts with the pick of a retry. */
  synchronized void start(Pick retry) {
    pick = retry;
    startTimers();
  }

  /** Picks before the call is created, so that the policy's timeout can become its deadline. */
  synchronized void start() {
    try {
      start(attempts.pick(service));
    } catch (QuorateException failure) {
      // A second pick would count the failure twice.
      earlyFailure = failure;
    }
  }

  /**
   * The connection that takes the call. Instances without one are passed over, which is not a
   * retry, because nothing was sent.
   */
  synchronized PickResult choose(Map<String, Connection> connections) {
    if (ended.isDone()) {
      return PickResult.withNoResult();
    }
    if (pick != null && (attempt != null || !connections.containsKey(pick.address()))) {
      // The connection closed before the instance took the call, or the instance is gone.
      hold(null);
    }
    if (pick == null && earlyFailure == null) {
      start();
    }
    if (earlyFailure != null) {
      Status status = unavailable(earlyFailure.getMessage(), earlyFailure);
      boolean isFinal = earlyFailure instanceof ClosedException;
      earlyFailure = null;
      return isFinal ? PickResult.withDrop(status) : PickResult.withError(status);
    }

    List<String> skipped = new ArrayList<>();
    Status lastError = Status.UNAVAILABLE;
    Pick candidate = pick;
    pick = null;
    while (candidate != null) {
      Connection connection = connections.get(candidate.address());
      if (connection != null && connection.state() == READY) {
        hold(candidate);
        return PickResult.withSubchannel(connection.subchannel(), this);
      } else if (connection != null && connection.state() == TRANSIENT_FAILURE) {
        candidate.report(Outcome.CONNECT_FAIL);
        lastError = connection.info().getStatus();
      } else if (pick == null) {
        pick = candidate;
      } else {
        candidate.close();
      }
      skipped.add(candidate.id());
      candidate = skipped.size() < MAX_SKIPPED ? attempts.another(skipped).orElse(null) : null;
    }
    String reason = "no instance of " + service + " can be reached: " + lastError.getDescription();
    return pick == null
        ? PickResult.withError(unavailable(reason, lastError.getCause()))
        : PickResult.withNoResult();
  }

  @Override
  public ClientStreamTracer newClientStreamTracer(
      ClientStreamTracer.StreamInfo info, Metadata headers) {
    return new ClientStreamTracer() {
      @Override
      public void streamCreated(Attributes transport, Metadata sent) {
        send(sent);
      }

      @Override
      public void inboundHeaders() {
        responded();
      }
    };
  }

  /**
   * Reports the call, and returns the instance for a retry if {@code mayRetry} and the rules do.
   *
   * @param leftStream whether the caller has ended a stream after its response headers
   */
  synchronized Optional<Pick> end(
      Status status, Metadata trailers, boolean leftStream, boolean mayRetry, boolean idempotent) {
    responded.complete(null);
    ended.complete(null);
    if (attempt == null && status.getCode() != Status.Code.DEADLINE_EXCEEDED) {
      if (pick != null && status.getCode() == Status.Code.CANCELLED) {
        // The caller has waited for this instance's connection.
        pick.report(Outcome.CANCELLED);
      }
      // Nothing was sent, so the status is the channel's own and says nothing about the instance.
      hold(null);
    }
    if (pick == null) {
      return Optional.empty();
    }
    int number = status.getCode().value();
    Function<String, @Nullable String> trailer = name -> trailers.get(Keys.of(name));
    Verdict verdict = Verdict.ofGrpc(number, status.getDescription(), trailer);
    if (leftStream && status.getCode() == Status.Code.DEADLINE_EXCEEDED) {
      verdict = Verdict.of(Outcome.CANCELLED);
    }
    String code = status.getCode().name();
    (attempt == null ? begin(pick) : attempt)
        .end(verdict, status.isOk() ? null : code, Map.of("rpc.status_code", code));
    return mayRetry && !Verdict.forbidsGrpcRetry(number, trailer)
        ? attempts.retry(pick, verdict, idempotent, timedOut)
        : Optional.empty();
  }

  private synchronized void send(Metadata headers) {
    if (pick != null && !ended.isDone()) {
      attempt = attempt == null ? begin(pick) : attempt;
      Keys.set(headers, attempt.headers());
    }
  }

  private synchronized void responded() {
    responded.complete(null);
    if (attempt != null) {
      attempt.responded();
    }
  }

  private Attempt begin(Pick pick) {
    return attempts.begin(pick, method, Map.of("rpc.system.name", "grpc", "rpc.method", method));
  }

  private void hold(@Nullable Pick next) {
    if (attempt != null) {
      attempt.release();
    }
    if (pick != null) {
      pick.report(Outcome.CANCELLED, Duration.ZERO);
    }
    attempt = null;
    pick = next;
  }

  private void startTimers() {
    if (!timed) {
      timed = true;
      attempts.attemptTimeout().ifPresent(limit -> expire(responded, limit));
      attempts.remaining().ifPresent(limit -> expire(ended, limit));
    }
  }

  private void expire(CompletableFuture<@Nullable Void> event, Duration limit) {
    // Asynchronously, because cancelling runs the application's listeners.
    event
        .orTimeout(limit.toNanos(), NANOSECONDS)
        .exceptionallyAsync(
            expired -> {
              timedOut = true;
              context.cancel(new TimeoutException("quorate: the call exceeded its policy's limit"));
              return null;
            });
  }

  private static Status unavailable(@Nullable String reason, @Nullable Throwable cause) {
    return Status.UNAVAILABLE.withDescription("quorate: " + reason).withCause(cause);
  }
}
