package io.quorate;

import io.quorate.internal.Jni;
import io.quorate.internal.QuorateKt;
import java.security.cert.CertificateEncodingException;
import java.security.cert.X509Certificate;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;

/** Reads incoming requests by their service's policy, for provider middleware. Thread-safe. */
public final class RequestReader {
  private final QuorateClient client;
  private final String service;

  /**
   * What a provider has established about a request.
   *
   * @param caller empty if it is unnamed
   * @param call for the admission, with the caller and the headers that the policy reads
   * @param propagated the headers for the calls that the request causes
   */
  public record Received(String caller, Call call, Map<String, String> propagated) {}

  /** Checks the service's name, and subscribes to its policy. */
  public RequestReader(QuorateClient client, String service) {
    this.client = client;
    this.service = service;
    client.policy(service);
  }

  /** Waits until the policy is known, at most the client's request timeout. */
  public void awaitPolicy() {
    if (names() == null) {
      policyKnownOp().await();
    }
  }

  /** The asynchronous form of {@link #awaitPolicy}. */
  public CompletableFuture<Void> policyKnown() {
    return names() == null ? policyKnownOp().future() : CompletableFuture.completedFuture(null);
  }

  /**
   * Reads a request, from memory.
   *
   * @param header returns {@code ""} for an absent one
   * @param peer the verified client certificate, if there is one
   * @param trustHeader lets {@code quorate-caller} name a caller without one, unless the policy
   *     forbids that
   */
  public Received read(
      UnaryOperator<String> header, @Nullable X509Certificate peer, boolean trustHeader) {
    Call call = new Call().caller(header.apply("quorate-caller"));
    List<String> names = names();
    if (names != null) {
      names.forEach(name -> call.header(name, headerText(header.apply(name))));
    }
    String[] lines =
        Native.call(() -> Jni.receive(client.number, call.encode(service), der(peer), trustHeader));
    Map<String, String> propagated = new HashMap<>();
    for (int at = 2; at < lines.length; at += 2) {
      propagated.put(lines[at], lines[at + 1]);
    }
    call.caller(lines[0]).verified(Boolean.parseBoolean(lines[1]));
    return new Received(lines[0], call, propagated);
  }

  /** A header's value as a policy sees it. Printable ASCII saves a slow call through UniFFI. */
  static String headerText(String value) {
    return value.chars().allMatch(c -> c >= ' ' && c <= '~') ? value : QuorateKt.headerText(value);
  }

  private @Nullable List<String> names() {
    return Native.call(() -> Jni.incomingHeaders(client.number, service));
  }

  private Pending<Void> policyKnownOp() {
    return Pending.of(() -> client.raw.policyKnown(service));
  }

  private static byte @Nullable [] der(@Nullable X509Certificate peer) {
    try {
      return peer == null ? null : peer.getEncoded();
    } catch (CertificateEncodingException malformed) {
      return new byte[0];
    }
  }
}
