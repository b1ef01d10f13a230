package io.quorate.grpc;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.grpc.Context;
import io.grpc.Contexts;
import io.grpc.ForwardingServerCall.SimpleForwardingServerCall;
import io.grpc.ForwardingServerCallListener.SimpleForwardingServerCallListener;
import io.grpc.Grpc;
import io.grpc.Metadata;
import io.grpc.ServerCall;
import io.grpc.ServerCallHandler;
import io.grpc.ServerInterceptor;
import io.grpc.Status;
import io.quorate.Admission;
import io.quorate.CallContext;
import io.quorate.QuorateClient;
import io.quorate.QuorateException;
import io.quorate.Served;
import io.quorate.Verdict;
import io.quorate.adapter.Provider;
import io.quorate.adapter.ProviderOptions;
import io.quorate.adapter.Rejection;
import java.security.cert.X509Certificate;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import javax.net.ssl.SSLPeerUnverifiedException;
import javax.net.ssl.SSLSession;
import org.jspecify.annotations.Nullable;

/**
 * Admits each call by a service's policy, or ends it with {@code PERMISSION_DENIED} or {@code
 * RESOURCE_EXHAUSTED}. Handlers run in the call's {@link CallContext}, so the adapters pass its
 * baggage and trace on. Until the policy has first arrived, calls wait for it on the server's
 * executor. Each call that is not exempt is reported as served.
 *
 * <pre>{@code
 * serverBuilder.intercept(new AdmissionInterceptor(client, "shop"));
 * }</pre>
 */
public final class AdmissionInterceptor implements ServerInterceptor {
  /** How long a cancelled call still counts, if its handler never responds. */
  private static final long ABANDONED_TIMEOUT_SECONDS = 30;

  private static final Metadata.Key<String> REFUSED = Keys.of(Verdict.REFUSED_HEADER);

  private final Provider<IncomingCall> provider;

  /**
   * A call, as the {@code labels} and {@code lane} functions see it.
   *
   * @param path {@code /package.Service/Method}
   * @param metadata the request's
   */
  public record IncomingCall(String path, Metadata metadata) {
    /** Without the metadata, which may have credentials. */
    @Override
    public String toString() {
      return "IncomingCall[path=" + path + "]";
    }
  }

  /** Enforces the policy of {@code service}. */
  public AdmissionInterceptor(QuorateClient client, String service) {
    this(client, service, new ProviderOptions<>());
  }

  /** Enforces the policy of {@code service}, with options. */
  public AdmissionInterceptor(
      QuorateClient client, String service, ProviderOptions<IncomingCall> options) {
    provider = new Provider<>(client, service, options);
  }

  @Override
  public <Q, R> ServerCall.Listener<Q> interceptCall(
      ServerCall<Q, R> call, Metadata metadata, ServerCallHandler<Q, R> next) {
    String path = "/" + call.getMethodDescriptor().getFullMethodName();
    Served served = provider.begin(path);
    Provider.Incoming incoming;
    Optional<Admission> admission;
    try {
      provider.awaitPolicy(path);
      incoming =
          provider.read(
              new IncomingCall(path, metadata), "POST", path, Keys.headers(metadata), peer(call));
      Keys.set(metadata, incoming.headers());
      admission = incoming.call().map(provider::admit);
    } catch (QuorateException failure) {
      reject(call, failure, served);
      return new ServerCall.Listener<>() {};
    }

    CompletableFuture<@Nullable Void> ended = new CompletableFuture<>();
    ended.thenRun(() -> admission.ifPresent(Admission::release));
    ServerCall<Q, R> admitted =
        new SimpleForwardingServerCall<>(call) {
          @Override
          public void sendHeaders(Metadata headers) {
            served.beginResponse();
            super.sendHeaders(headers);
          }

          @Override
          public void close(Status status, Metadata trailers) {
            ended.complete(null);

            Metadata sent = trailers;
            int code = status.getCode().value();
            boolean marked = trailers.containsKey(REFUSED) || incoming.mark(code).isPresent();
            served.respond(code, name -> marked && name.equals(Verdict.REFUSED_HEADER)).end();
            if (marked) {
              // The handler may use its trailers for other calls.
              sent = new Metadata();
              sent.merge(trailers);
              Keys.add(sent, Rejection.refusalTrailers(code));
            }
            super.close(status, sent);
          }
        };
    Context context = Context.current().withValue(Keys.CALL_CONTEXT, incoming.context());
    // The listener would hear that the caller has left only after a blocking handler returns.
    context.addListener(cancelled -> served.end(), Runnable::run);
    try (var scope = incoming.context().attach()) {
      return new Handler<>(
          Contexts.interceptCall(context, admitted, metadata, next),
          incoming.context(),
          ended,
          served,
          call.getMethodDescriptor().getType().serverSendsOneMessage());
    } catch (RuntimeException | Error failure) {
      ended.complete(null);
      served.fail();
      throw failure;
    }
  }

  private static void reject(ServerCall<?, ?> call, QuorateException failure, Served served) {
    Rejection rejection = Rejection.ofGrpc(failure);
    rejection.report(served);
    Metadata trailers = new Metadata();
    Keys.add(trailers, rejection.headers());
    call.close(
        Status.fromCodeValue(rejection.status()).withDescription(rejection.body()), trailers);
  }

  private static @Nullable X509Certificate peer(ServerCall<?, ?> call) {
    SSLSession session = call.getAttributes().get(Grpc.TRANSPORT_ATTR_SSL_SESSION);
    try {
      return session == null ? null : (X509Certificate) session.getPeerCertificates()[0];
    } catch (SSLPeerUnverifiedException none) {
      return null;
    }
  }

  /**
   * Runs a handler in its context, and notices the end of a call that the handler did not close.
   */
  private static final class Handler<Q> extends SimpleForwardingServerCallListener<Q> {
    private final CallContext context;
    private final CompletableFuture<@Nullable Void> ended;
    private final Served served;
    private final boolean respondsOnce;
    private boolean hasRequest;

    Handler(
        ServerCall.Listener<Q> listener,
        CallContext context,
        CompletableFuture<@Nullable Void> ended,
        Served served,
        boolean respondsOnce) {
      super(listener);
      this.context = context;
      this.ended = ended;
      this.served = served;
      this.respondsOnce = respondsOnce;
    }

    @Override
    public void onMessage(Q message) {
      handle(() -> super.onMessage(message));
    }

    @Override
    public void onHalfClose() {
      handle(super::onHalfClose);
      hasRequest = true;
    }

    @Override
    public void onReady() {
      handle(super::onReady);
    }

    @Override
    public void onCancel() {
      // Cancelling ends a handler that streams, but not one that works on its only response.
      if (hasRequest && respondsOnce) {
        ended.completeOnTimeout(null, ABANDONED_TIMEOUT_SECONDS, SECONDS);
      } else {
        ended.complete(null);
      }
      context.wrap(super::onCancel).run();
    }

    @Override
    public void onComplete() {
      ended.complete(null);
      context.wrap(super::onComplete).run();
    }

    /** After an exception, gRPC ends the call without passing through its interceptors. */
    private void handle(Runnable event) {
      try {
        context.wrap(event).run();
      } catch (RuntimeException | Error failure) {
        served.fail();
        throw failure;
      }
    }
  }
}
