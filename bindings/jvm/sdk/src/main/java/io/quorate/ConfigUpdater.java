package io.quorate;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.quorate.internal.RawConfig;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * Takes each candidate snapshot of a configuration from the core, validates it, and keeps the
 * accepted one, so that a read does not leave the JVM. It holds no thread while it waits.
 */
final class ConfigUpdater {
  final RawConfig raw;
  private final ConfigRequest.@Nullable Validator validator;

  /** Set before the configuration is returned. */
  volatile @Nullable ConfigSnapshot current;

  ConfigUpdater(RawConfig raw, ConfigRequest.@Nullable Validator validator) {
    this.raw = raw;
    this.validator = validator;
  }

  /** Validates on this thread: on another, a validator would deadlock with a static initializer. */
  Config open() {
    try {
      while (current == null) {
        review(candidateOp().await());
      }
      Pending.of(raw::saved).await();
    } catch (RuntimeException | Error failure) {
      raw.stop();
      throw failure;
    }
    return startUpdates();
  }

  CompletableFuture<Config> openAsync() {
    CompletableFuture<Config> opened =
        Pending.compose(loadAsync(), saved -> CompletableFuture.completedFuture(startUpdates()));
    opened.whenComplete(
        (config, failure) -> {
          if (failure != null) {
            raw.stop();
          }
        });
    return opened;
  }

  private CompletableFuture<Void> loadAsync() {
    return current == null
        ? Pending.compose(reviewNext(), reviewed -> loadAsync())
        : Pending.of(raw::saved).future();
  }

  private Config startUpdates() {
    update();
    return new Config(this);
  }

  /** Runs until the configuration or its client is closed, which fails the wait for a candidate. */
  private void update() {
    reviewNext()
        .whenComplete(
            (reviewed, failure) -> {
              if (failure == null) {
                update();
              } else {
                // Whatever ends the updates, the values must not go on looking live.
                raw.stop();
                if (!(Pending.unwrap(failure) instanceof ClosedException)) {
                  Logs.notice("a configuration has failed, and gets no more updates", failure);
                }
              }
            });
  }

  private CompletableFuture<Void> reviewNext() {
    return candidateOp().future().thenAcceptAsync(this::review, Native.EXECUTOR);
  }

  private Pending<ConfigSnapshot> candidateOp() {
    return Pending.of(raw::nextCandidate, ConfigSnapshot::from);
  }

  private void review(ConfigSnapshot candidate) {
    String reason = reasonToReject(candidate);
    if (reason == null) {
      // First, so that a read after an item of changes() is at least as new as that item.
      current = candidate;
      raw.accept();
    } else {
      // The round trip replaces unpaired surrogates, which the core does not take.
      raw.reject(new String(reason.getBytes(UTF_8), UTF_8));
    }
  }

  private @Nullable String reasonToReject(ConfigSnapshot candidate) {
    try {
      return validator == null || validator.accepts(candidate)
          ? null
          : "the validator returned false";
    } catch (Throwable failure) {
      // Also an Error, such as a failed assertion or a parser's stack overflow.
      if (failure instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      return failure.toString();
    }
  }
}
