package io.quorate;

import static java.util.Objects.requireNonNull;

import io.quorate.internal.Jni;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/** One incoming call to admit. It waits only while the service's policy is not known yet. */
final class AdmissionRequest {
  private final QuorateClient client;
  private final String service;
  private final byte[] call;

  AdmissionRequest(QuorateClient client, String service, Call call) {
    this.client = client;
    this.service = requireNonNull(service, "service");
    this.call = call.encode(service);
  }

  Admission await() {
    Admission admission;
    while ((admission = tryAdmit()) == null) {
      policyKnownOp().await();
    }
    return admission;
  }

  CompletableFuture<Admission> future() {
    try {
      Admission admission = tryAdmit();
      return admission == null
          ? Pending.compose(policyKnownOp().future(), known -> future())
          : CompletableFuture.completedFuture(admission);
    } catch (QuorateException refusal) {
      return CompletableFuture.failedFuture(refusal);
    }
  }

  /** Decides from memory; null if the policy is not known yet. */
  @Nullable Admission tryAdmit() {
    long decision = Native.call(() -> Jni.tryAdmit(client.number, call));
    return decision == 0 ? null : new Admission(decision);
  }

  Pending<Void> policyKnownOp() {
    return Pending.of(() -> client.raw.policyKnown(service));
  }
}
