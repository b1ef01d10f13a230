package io.quorate.grpc;

import static io.quorate.testing.TestServer.eventually;
import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.HOURS;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.grpc.CallOptions;
import io.grpc.Context;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.InsecureServerCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.Server;
import io.grpc.ServerCredentials;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.grpc.TlsChannelCredentials;
import io.grpc.TlsServerCredentials;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.ServerCalls;
import io.grpc.stub.StreamObserver;
import io.opentelemetry.api.common.AttributeKey;
import io.opentelemetry.sdk.testing.junit5.OpenTelemetryExtension;
import io.quorate.CallContext;
import io.quorate.QuorateClient;
import io.quorate.RegisterOptions;
import io.quorate.Registration;
import io.quorate.adapter.ProviderOptions;
import io.quorate.testing.Policies;
import io.quorate.testing.TestCertificate;
import io.quorate.testing.TestServer;
import io.quorate.testing.Traffic;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;

/** Real channels and servers over TCP. */
class GrpcTest {
  @RegisterExtension static final OpenTelemetryExtension TRACING = OpenTelemetryExtension.create();

  private static final MethodDescriptor.Marshaller<String> TEXT =
      new MethodDescriptor.Marshaller<>() {
        @Override
        public InputStream stream(String text) {
          return new ByteArrayInputStream(text.getBytes(UTF_8));
        }

        @Override
        public String parse(InputStream stream) {
          try {
            return new String(stream.readAllBytes(), UTF_8);
          } catch (IOException e) {
            throw new UncheckedIOException(e);
          }
        }
      };
  private static final MethodDescriptor<String, String> GET =
      MethodDescriptor.newBuilder(TEXT, TEXT)
          .setType(MethodDescriptor.MethodType.UNARY)
          .setFullMethodName("test.Shop/Get")
          .build();

  private final String service = TestServer.unique("shop");
  private final QuorateClient client = TestServer.shared().builder().caller("web").build();
  private final List<Runnable> cleanups = new ArrayList<>();
  private final ProviderOptions<AdmissionInterceptor.IncomingCall> admission =
      new ProviderOptions<>();
  private ServerCredentials credentials = InsecureServerCredentials.create();

  @AfterEach
  void close() {
    cleanups.forEach(Runnable::run);
    client.close();
  }

  @Test
  void followsInstancesAndRoutes() throws Exception {
    Registration stable = serve("1", reply -> respond(reply, "stable"));
    ManagedChannel channel = open(new QuorateChannel(client, service));
    assertEquals("stable", call(channel));

    serve("2", reply -> respond(reply, "canary"));
    policy(
        """
        subsets: {stable: version=1, canary: version=2}
        routes:
          - {name: beta, match: {labels: {group: [beta]}, path: {exact: /test.Shop/Get}}, to: [{subset: canary}]}
          - {name: main, to: [{subset: stable}], else: canary}
        """);
    assertEquals(Set.of("stable"), responses(channel));
    try (var scope = CallContext.EMPTY.withLabel("group", "beta").attach()) {
      assertEquals(Set.of("canary"), responses(channel));
    }
    stable.deregister();
    eventually(() -> call(channel).equals("canary"));
  }

  @Test
  void passesOverInstancesThatCannotBeReached() throws Exception {
    try (Socket refusing = new Socket()) {
      refusing.bind(new InetSocketAddress("127.0.0.1", 0));
      client.register(service, "localhost:" + refusing.getLocalPort());
      ManagedChannel channel = open(new QuorateChannel(client, service));
      Status status = failure(channel).getStatus();
      assertEquals(Status.Code.UNAVAILABLE, status.getCode());
      assertTrue(status.getDescription().contains("can be reached"), status.toString());

      serve("1", reply -> respond(reply, "alive"));
      assertEquals(Set.of("alive"), responses(channel));
    }
  }

  @Test
  void withoutInstancesACallFailsOrWaitsForReadiness() throws Exception {
    ManagedChannel channel = open(new QuorateChannel(client, service));
    assertEquals(Status.Code.UNAVAILABLE, failure(channel).getStatus().getCode());
    Future<String> waiting = start(channel, CallOptions.DEFAULT.withWaitForReady());
    serve("1", reply -> respond(reply, "late"));
    assertEquals("late", waiting.get());
  }

  @Test
  void withoutAServerACallFailsAfterTheRequestTimeout() throws Exception {
    try (Socket refusing = new Socket()) {
      refusing.bind(new InetSocketAddress("127.0.0.1", 0));
      var builder = QuorateClient.builder().endpoints("127.0.0.1:" + refusing.getLocalPort());
      try (QuorateClient alone = builder.requestTimeout(Duration.ofMillis(50)).build()) {
        Status status = failure(open(new QuorateChannel(alone, service))).getStatus();
        assertEquals(Status.Code.UNAVAILABLE, status.getCode());
      }
    }
  }

  @Test
  void retriesOnlyIdempotentCallsWithASpanForEachAttempt() throws Exception {
    AtomicInteger calls = new AtomicInteger();
    for (int i = 0; i < 2; i++) {
      serve(
          "1",
          reply -> {
            if (calls.getAndIncrement() < 2) {
              reply.onError(Status.UNAVAILABLE.asException());
            } else {
              respond(reply, CallContext.current().traceparent().orElse(""));
            }
          });
    }
    failure(open(new QuorateChannel(client, service)));
    assertEquals(1, calls.get());

    TRACING.clearSpans();
    String traceparent = call(open(new QuorateChannel(client, service).idempotent(method -> true)));
    var spans = TRACING.getSpans();
    assertEquals(List.of("UNAVAILABLE", "OK"), attributes("rpc.status_code"));
    assertEquals(2, Set.copyOf(attributes("quorate.instance.id")).size());
    assertTrue(traceparent.contains(spans.get(1).getSpanId()), traceparent);
  }

  @Test
  void aCallThatNoOtherInstanceCanDoBetterIsNotRetried() throws Exception {
    var trailers = new Metadata();
    trailers.put(Keys.of("grpc-retry-pushback-ms"), "-1");
    var oversized = Status.RESOURCE_EXHAUSTED.withDescription("gRPC message exceeds maximum size");
    var errors = List.of(oversized.asException(), Status.UNAVAILABLE.asException(trailers));
    AtomicInteger calls = new AtomicInteger();
    for (int i = 0; i < 2; i++) {
      serve("1", reply -> reply.onError(errors.get(calls.getAndIncrement() % 2)));
    }
    ManagedChannel channel = open(new QuorateChannel(client, service).idempotent(method -> true));
    for (int made = 1; made <= 2; made++) {
      failure(channel);
      assertEquals(made, calls.get());
    }
  }

  @Test
  void reportedFailuresOpenTheBreaker() throws Exception {
    serve("1", reply -> respond(reply, "good"));
    serve("1", reply -> reply.onError(Status.INTERNAL.asException()));
    policy("balance: {algorithm: weighted_round_robin}\nbreaker: {consecutive_failures: 1}");
    ManagedChannel channel = open(new QuorateChannel(client, service).idempotent(method -> true));
    eventually(
        () -> call(channel).equals("good") && attributes("rpc.status_code").contains("INTERNAL"));
    eventually(
        () -> {
          TRACING.clearSpans();
          responses(channel);
          return !attributes("rpc.status_code").contains("INTERNAL");
        });
  }

  @Test
  void enforcesThePolicysTimeouts() throws Exception {
    for (int i = 0; i < 2; i++) {
      serve("1", reply -> {});
    }
    ManagedChannel channel = open(new QuorateChannel(client, service).idempotent(method -> true));
    policy("call: {try_timeout: 50ms}");
    assertEquals(Status.Code.DEADLINE_EXCEEDED, failure(channel).getStatus().getCode());
    assertEquals(2, TRACING.getSpans().size());

    policy("call: {timeout: 50ms}");
    assertEquals(Status.Code.DEADLINE_EXCEEDED, failure(channel).getStatus().getCode());
    assertEquals(3, TRACING.getSpans().size());
  }

  @Test
  void theServerGetsThePolicysDeadlineAndTheCallersContext() throws Exception {
    serve(
        "1",
        reply ->
            respond(
                reply,
                CallContext.current().baggage()
                    + " "
                    + Context.current().getDeadline().timeRemaining(HOURS)));
    policy("call: {timeout: 5m}");
    ManagedChannel channel = open(new QuorateChannel(client, service));
    try (var scope = CallContext.EMPTY.withBaggage("tenant=7").withLane("blue").attach()) {
      assertEquals(
          "lane=blue,tenant=7 0",
          start(channel, CallOptions.DEFAULT.withDeadlineAfter(9, HOURS)).get());
    }
  }

  @Test
  void theCallersDeadlineAndCancellationAreFinal() throws Exception {
    CompletableFuture<Void> arrived = new CompletableFuture<>();
    for (int i = 0; i < 2; i++) {
      serve("1", reply -> arrived.complete(null));
    }
    ManagedChannel channel = open(new QuorateChannel(client, service).idempotent(method -> true));
    Future<String> cancelled = start(channel, CallOptions.DEFAULT);
    arrived.get();
    cancelled.cancel(true);
    eventually(() -> !TRACING.getSpans().isEmpty());
    assertThrows(
        StatusRuntimeException.class,
        () ->
            ClientCalls.blockingUnaryCall(
                channel, GET, CallOptions.DEFAULT.withDeadlineAfter(50, MILLISECONDS), ""));
    assertEquals(List.of("CANCELLED", "DEADLINE_EXCEEDED"), attributes("rpc.status_code"));
  }

  @Test
  void aCallFromAResponseCallbackIsNotCancelled() throws Exception {
    serve("1", reply -> respond(reply, "ok"));
    ManagedChannel channel = open(new QuorateChannel(client, service));
    CompletableFuture<Boolean> cancelled = new CompletableFuture<>();
    ClientCalls.asyncUnaryCall(
        channel.newCall(GET, CallOptions.DEFAULT),
        "",
        new StreamObserver<>() {
          @Override
          public void onNext(String response) {}

          @Override
          public void onError(Throwable failure) {
            cancelled.completeExceptionally(failure);
          }

          @Override
          public void onCompleted() {
            cancelled.complete(Context.current().isCancelled());
          }
        });
    assertFalse(cancelled.get());
  }

  @Test
  void admitsByCallerAndRate() throws Exception {
    serve("1", reply -> respond(reply, "ok"));
    ManagedChannel channel = open(new QuorateChannel(client, service));
    policy("callers: {verified: false, deny: [web]}");
    assertEquals(Status.Code.PERMISSION_DENIED, failure(channel).getStatus().getCode());

    policy("callers: {verified: false, allow: [web]}\nlimits: [{name: hourly, rate: 1/h}]");
    assertEquals("ok", call(channel));
    StatusRuntimeException limited = failure(channel);
    assertEquals(Status.Code.RESOURCE_EXHAUSTED, limited.getStatus().getCode());
    assertNotNull(limited.getTrailers().get(Keys.of("grpc-retry-pushback-ms")));
  }

  @Test
  void aRefusalByALimitPerHeaderIsNotRetried() throws Exception {
    for (int i = 0; i < 2; i++) {
      serve("1", reply -> respond(reply, CallContext.current().propagated().get("x-user")));
    }
    policy("limits: [{name: fair, rate: 1/h, per: headers.x-user}]\npropagate_headers: [x-user]");
    ManagedChannel channel = open(new QuorateChannel(client, service).idempotent(method -> true));
    for (String user : List.of("ann", "bob")) {
      try (var scope = CallContext.EMPTY.withPropagated(Map.of("x-user", user)).attach()) {
        TRACING.clearSpans();
        assertEquals(user, call(channel));
        failure(channel);
        assertEquals(List.of("OK", "RESOURCE_EXHAUSTED"), attributes("rpc.status_code"));
      }
    }
  }

  @Test
  void aStatusThatPassesARefusalOnIsMarked() throws Exception {
    CompletableFuture<ManagedChannel> self = new CompletableFuture<>();
    serve(
        "1",
        reply -> {
          if (CallContext.current().lane().isPresent()) {
            try (var scope =
                CallContext.current()
                    .withPropagated(Map.of("x-user", "ann"))
                    .withLane(null)
                    .attach()) {
              failure(self.join());
            }
          }
          reply.onError(Status.RESOURCE_EXHAUSTED.asException());
        });
    policy(
        "limits: [{name: fair, match: {headers: {x-user: [ann]}}, rate: 1/h, per: headers.x-user}]");
    self.complete(open(new QuorateChannel(client, service)));
    // The first inner call is admitted, and its handler reports overload. The second is refused.
    try (var scope = CallContext.EMPTY.withLane("outer").attach()) {
      assertFalse(failure(self.join()).getTrailers().containsKey(Keys.of("quorate-refused")));
      Metadata trailers = failure(self.join()).getTrailers();
      assertEquals("limited", trailers.get(Keys.of("quorate-refused")));
      var report = Metadata.Key.of("endpoint-load-metrics-bin", Metadata.BINARY_BYTE_MARSHALLER);
      assertEquals("B\021\n\017quorate.refused", new String(trailers.get(report), UTF_8));
    }
  }

  @Test
  void aCertificateNamesTheCallerWhateverItClaims(@TempDir Path directory) throws Exception {
    var pem = TestCertificate.create(directory, "billing");
    credentials =
        TlsServerCredentials.newBuilder()
            .keyManager(pem.certificate(), pem.key())
            .trustManager(pem.certificate())
            .clientAuth(TlsServerCredentials.ClientAuth.REQUIRE)
            .build();
    serve("1", reply -> respond(reply, "ok"));
    policy("callers: {allow: [billing], verified: true}");
    var tls =
        TlsChannelCredentials.newBuilder()
            .keyManager(pem.certificate(), pem.key())
            .trustManager(pem.certificate())
            .build();
    ManagedChannel channel =
        new QuorateChannel(client, service).builder(tls).overrideAuthority("127.0.0.1").build();
    cleanups.add(channel::shutdownNow);
    assertEquals("ok", call(channel));
  }

  @Test
  void aCancelledCallCountsUntilItsHandlerResponds() throws Exception {
    CompletableFuture<StreamObserver<String>> held = new CompletableFuture<>();
    CompletableFuture<Void> seenCancelled = new CompletableFuture<>();
    serve(
        "1",
        reply -> {
          Context.current().addListener(context -> seenCancelled.complete(null), Runnable::run);
          if (!held.complete(reply)) {
            respond(reply, "ok");
          }
        });
    policy("limits: [{name: one, concurrency: 1}]");
    ManagedChannel channel = open(new QuorateChannel(client, service));
    Future<String> first = start(channel, CallOptions.DEFAULT);
    held.get();
    first.cancel(true);
    seenCancelled.get();
    assertEquals(Status.Code.RESOURCE_EXHAUSTED, failure(channel).getStatus().getCode());
    held.get().onError(Status.CANCELLED.asException());
    assertEquals("ok", call(channel));
  }

  @Test
  void anEntryPointRemovesTheLaneAndTheCaller() throws Exception {
    admission.entry(true);
    serve("1", reply -> respond(reply, CallContext.current().baggage()));
    policy("callers: {verified: false, deny: [web]}");
    try (var scope = CallContext.EMPTY.withBaggage("tenant=7").withLane("blue").attach()) {
      assertEquals("tenant=7", call(open(new QuorateChannel(client, service))));
    }
  }

  @Test
  void misuseHasAClearError() throws Exception {
    var bare = Grpc.newChannelBuilder("quorate:///shop", InsecureChannelCredentials.create());
    assertTrue(
        assertThrows(IllegalArgumentException.class, bare::build)
            .getMessage()
            .contains("QuorateChannel"));

    serve("1", reply -> respond(reply, "ok"));
    ManagedChannel channel = open(new QuorateChannel(client, service));
    call(channel);
    channel.enterIdle();
    assertEquals("ok", call(channel));
    client.close();
    assertTrue(failure(channel).getMessage().contains("closed"));
  }

  @Test
  void theInterceptorReportsTheCallsOfACallerWithoutTheSdk() throws Exception {
    AtomicInteger calls = new AtomicInteger();
    Registration instance =
        serve(
            "1",
            reply -> {
              switch (calls.getAndIncrement()) {
                case 0 -> reply.onError(Status.INTERNAL.asException());
                case 1 -> throw new IllegalStateException("as the test expects");
                default -> respond(reply, "ok");
              }
            });
    ManagedChannel channel =
        Grpc.newChannelBuilder(instance.address(), InsecureChannelCredentials.create()).build();
    cleanups.add(channel::shutdownNow);
    failure(channel);
    failure(channel);
    call(channel);
    Traffic.awaitSuccessRatio(service, 1.0 / 3);
  }

  private Registration serve(String version, Consumer<StreamObserver<String>> handler)
      throws IOException {
    var definition =
        ServerServiceDefinition.builder("test.Shop")
            .addMethod(GET, ServerCalls.asyncUnaryCall((request, reply) -> handler.accept(reply)))
            .build();
    Server server =
        NettyServerBuilder.forAddress(new InetSocketAddress("127.0.0.1", 0), credentials)
            .addService(definition)
            .intercept(new AdmissionInterceptor(client, service, admission))
            .build()
            .start();
    cleanups.add(server::shutdownNow);
    String address = "127.0.0.1:" + server.getPort();
    Registration registration =
        client.register(service, address, new RegisterOptions().version(version));
    eventually(
        () ->
            client.discover(service).instances().stream()
                .anyMatch(one -> one.id().equals(address)));
    return registration;
  }

  private void policy(String yaml) {
    Policies.apply(client, service, yaml);
  }

  private ManagedChannel open(QuorateChannel settings) {
    ManagedChannel channel = settings.builder(InsecureChannelCredentials.create()).build();
    cleanups.add(channel::shutdownNow);
    return channel;
  }

  private static void respond(StreamObserver<String> reply, String text) {
    reply.onNext(text);
    reply.onCompleted();
  }

  private static String call(ManagedChannel channel) {
    return ClientCalls.blockingUnaryCall(channel, GET, CallOptions.DEFAULT, "");
  }

  private static Future<String> start(ManagedChannel channel, CallOptions options) {
    return ClientCalls.futureUnaryCall(channel.newCall(GET, options), "");
  }

  private static StatusRuntimeException failure(ManagedChannel channel) {
    return assertThrows(StatusRuntimeException.class, () -> call(channel));
  }

  private static Set<String> responses(ManagedChannel channel) {
    return Stream.generate(() -> call(channel)).limit(10).collect(Collectors.toSet());
  }

  private static List<String> attributes(String name) {
    return TRACING.getSpans().stream()
        .map(span -> span.getAttributes().get(AttributeKey.stringKey(name)))
        .toList();
  }
}
