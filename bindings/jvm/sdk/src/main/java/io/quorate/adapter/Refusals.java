package io.quorate.adapter;

import io.quorate.Verdict;
import io.quorate.internal.QuorateKt;
import java.util.Optional;

/**
 * Whether a call in the context of the request being served has ended in a refusal. Thread-safe.
 */
public final class Refusals {
  private volatile boolean seen;

  Refusals() {}

  void note(Verdict verdict) {
    if (verdict.marked() && QuorateKt.refusalMark(verdict.status()) != null) {
      seen = true;
    }
  }

  /**
   * The value of {@link Verdict#REFUSED_HEADER} for a response with this HTTP status or gRPC code,
   * if it passes a refusal on.
   */
  public Optional<String> mark(int status) {
    return seen ? Optional.ofNullable(QuorateKt.refusalMark(status)) : Optional.empty();
  }
}
