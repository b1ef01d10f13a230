package io.quorate;

import io.quorate.internal.RawStream;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.Iterator;
import java.util.Objects;
import java.util.Optional;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/**
 * The events of a watch, in order. It ends when it or its client is closed, or after it has thrown
 * an error. A read that is cancelled or times out loses no event.
 *
 * @param <T> the type of the events
 */
public final class EventStream<T> implements Iterable<T>, AutoCloseable {
  private final RawStream raw;
  private final Function<Value, T> convert;

  EventStream(RawStream raw, Function<Value, T> convert) {
    this.raw = raw;
    this.convert = convert;
  }

  /** Waits for the next event; empty if the stream has ended. */
  public Optional<T> next() {
    return nextOp().await();
  }

  /**
   * Waits for the next event; empty if the stream has ended.
   *
   * @throws QuorateTimeoutException if none arrives in time; the stream stays open
   */
  public Optional<T> next(Duration timeout) {
    return nextOp().await(timeout);
  }

  /** The asynchronous form of {@link #next()}. */
  public CompletableFuture<Optional<T>> nextAsync() {
    return nextOp().future();
  }

  Pending<Optional<T>> nextOp() {
    return Pending.optional(raw::next, convert);
  }

  /**
   * Calls {@code action} for each event, one at a time, and holds no thread in between. The future
   * completes when the stream ends. Cancelling it, or an exception from {@code action}, closes the
   * stream. A failure is also logged.
   */
  public CompletableFuture<Void> forEachAsync(Consumer<? super T> action) {
    Objects.requireNonNull(action, "action");
    CompletableFuture<Void> ended = new CompletableFuture<>();
    ended.whenComplete((nothing, failure) -> close());
    forward(action, ended);
    return ended;
  }

  private void forward(Consumer<? super T> action, CompletableFuture<Void> ended) {
    nextAsync()
        .thenAcceptAsync(
            event -> {
              if (event.isEmpty() || ended.isDone()) {
                ended.complete(null);
              } else {
                action.accept(event.get());
                forward(action, ended);
              }
            },
            Native.EXECUTOR)
        .exceptionally(
            failure -> {
              Throwable cause = Pending.unwrap(failure);
              if (!ended.isDone()) {
                Logs.notice("a watch has failed, and delivers no more events", cause);
              }
              ended.completeExceptionally(cause);
              return null;
            });
  }

  /** The remaining events, for a {@code for} loop. {@code hasNext} waits like {@link #next()}. */
  @Override
  public Iterator<T> iterator() {
    return Spliterators.iterator(spliterator());
  }

  @Override
  public Spliterator<T> spliterator() {
    return new Spliterators.AbstractSpliterator<>(
        Long.MAX_VALUE, Spliterator.ORDERED | Spliterator.NONNULL) {
      @Override
      public boolean tryAdvance(Consumer<? super T> action) {
        Optional<T> event = next();
        event.ifPresent(action);
        return event.isPresent();
      }
    };
  }

  /** The remaining events. Closing the result closes this stream. */
  public Stream<T> stream() {
    return StreamSupport.stream(spliterator(), false).onClose(this::close);
  }

  /** Ends the stream, also for a thread that is waiting for an event. */
  @Override
  public void close() {
    raw.stop();
  }
}
