package io.quorate.adapter;

import io.quorate.Admission;
import io.quorate.Call;
import io.quorate.CallContext;
import io.quorate.QuorateClient;
import io.quorate.RequestReader;
import io.quorate.Served;
import io.quorate.Serving;
import java.security.cert.X509Certificate;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import org.jspecify.annotations.Nullable;

/**
 * What the provider middleware of all frameworks shares: the caller's identity, the lane,
 * admission, and the report of each request. Thread-safe.
 *
 * @param <R> the framework's type of request
 */
public final class Provider<R> {
  private final QuorateClient client;
  private final String service;
  private final RequestReader reader;
  private final Function<? super R, Map<String, String>> labels;
  private final Function<? super R, @Nullable String> lane;
  private final Set<String> exempt;
  private final boolean entry;
  private final boolean trustCallerHeader;

  /**
   * An incoming request.
   *
   * @param headers to set before the application sees the request; an empty value removes one
   * @param context for the calls that the request causes
   * @param call what to {@link Provider#admit admit}; empty on an exempt path
   */
  public record Incoming(Map<String, String> headers, CallContext context, Optional<Call> call) {
    /** As {@link Refusals#mark}, for this request. */
    public Optional<String> mark(int status) {
      return context.refusals().flatMap(refusals -> refusals.mark(status));
    }
  }

  /** Checks the service's name, and subscribes to its policy. */
  public Provider(QuorateClient client, String service, ProviderOptions<R> options) {
    this.client = client;
    this.service = service;
    labels = options.labels;
    lane = options.lane;
    exempt = options.exempt;
    entry = options.entry;
    trustCallerHeader = options.trustCallerHeader && !entry;
    reader = new RequestReader(client, service);
  }

  /**
   * Call it when a request arrives, and end the result with the request. The arrival also prolongs
   * a {@linkplain Serving#drain drain}.
   */
  public Served begin(String path) {
    Serving.noteCall();
    return new Served(client, service, !exempt.contains(path));
  }

  /**
   * Waits until the policy is known, unless the path is exempt. Call it before {@link #read}: the
   * policy says which headers matter.
   */
  public void awaitPolicy(String path) {
    if (!exempt.contains(path)) {
      reader.awaitPolicy();
    }
  }

  /** The asynchronous form of {@link #awaitPolicy}. */
  public CompletableFuture<Void> policyKnown(String path) {
    return exempt.contains(path) ? CompletableFuture.completedFuture(null) : reader.policyKnown();
  }

  /**
   * Reads a request.
   *
   * @param path the one that the application routes on
   * @param peer the verified client certificate, if there is one
   */
  public Incoming read(
      R request, String method, String path, Headers headers, @Nullable X509Certificate peer) {
    RequestReader.Received received = reader.read(headers::text, peer, trustCallerHeader);
    CallContext context =
        CallContext.EMPTY
            .withRefusals(new Refusals())
            .withPropagated(received.propagated())
            .withBaggage(headers.text(Headers.BAGGAGE))
            .withTrace(
                nullIfEmpty(headers.text(Headers.TRACEPARENT)),
                nullIfEmpty(headers.text(Headers.TRACESTATE)));
    String chosen = lane.apply(request);
    if (entry || chosen != null) {
      context = context.withLane(chosen);
    }
    Call call = received.call().method(method).path(path);
    return new Incoming(
        Map.of(Headers.CALLER, received.caller(), Headers.BAGGAGE, context.baggage()),
        context,
        exempt.contains(path) ? Optional.empty() : Optional.of(call.labels(labels.apply(request))));
  }

  /** As {@link QuorateClient#admit}, for this service. */
  public Admission admit(Call call) {
    return client.admit(service, call);
  }

  /** The asynchronous form of {@link #admit}. */
  public CompletableFuture<Admission> admitAsync(Call call) {
    return client.admitAsync(service, call);
  }

  private static @Nullable String nullIfEmpty(String text) {
    return text.isEmpty() ? null : text;
  }
}
