package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.jspecify.annotations.Nullable;

/**
 * A lock, permit, leadership, claim, run, partition or barrier that this program holds. Its writes
 * are fenced: the server applies them only while the guard is still held, and otherwise they throw
 * {@link LockLostException}.
 */
public abstract sealed class Guard extends Holding
    permits LockGuard, Leadership, Claim, Participant, Run {
  final String name;
  final RawClient client;
  private final Bytes key;
  private final long token;

  Guard(RawClient client, Value value) {
    this(client, (Value.Guard) value);
  }

  private Guard(RawClient client, Value.Guard granted) {
    super(granted.getGuard());
    this.client = client;
    name = granted.getName();
    key = new Bytes(granted.getKey());
    token = granted.getToken();
  }

  /** The key that represents this holder. */
  public Bytes key() {
    return key;
  }

  /** The fencing token, which is greater than that of every earlier holder. */
  public long token() {
    return token;
  }

  /** Writes a key if this guard is still held. */
  public PutResult put(String key, String value) {
    return putOp(key, value).await();
  }

  /** The asynchronous form of {@link #put(String, String)}. */
  public CompletableFuture<PutResult> putAsync(String key, String value) {
    return putOp(key, value).future();
  }

  /** Writes a key if this guard is still held. */
  public PutResult put(Bytes key, Bytes value) {
    return executeOp(Op.put(key, value)).await();
  }

  /** The asynchronous form of {@link #put(Bytes, Bytes)}. */
  public CompletableFuture<PutResult> putAsync(Bytes key, Bytes value) {
    return executeOp(Op.put(key, value)).future();
  }

  /** Writes a key, with options, if this guard is still held. */
  public PutResult execute(Op.Put put) {
    return executeOp(put).await();
  }

  /** The asynchronous form of {@link #execute(Op.Put)}. */
  public CompletableFuture<PutResult> executeAsync(Op.Put put) {
    return executeOp(put).future();
  }

  /** Runs a transaction if this guard is still held; otherwise neither branch is applied. */
  public TxnResult execute(Op.Txn txn) {
    return executeOp(txn).await();
  }

  /** The asynchronous form of {@link #execute(Op.Txn)}. */
  public CompletableFuture<TxnResult> executeAsync(Op.Txn txn) {
    return executeOp(txn).future();
  }

  Pending<PutResult> putOp(String key, String value) {
    return Op.execute(raw::execute, () -> Op.put(key, value));
  }

  <R extends OpResult> Pending<R> executeOp(Op<R> op) {
    return Op.execute(raw::execute, () -> op);
  }

  /** Acknowledges a claim, records a run as done, or leaves a double barrier. */
  Pending<Void> finishOp(@Nullable Duration timeout) {
    return endOp(() -> raw.finish(Native.nanosOrNull(timeout)));
  }

  @Override
  public String toString() {
    return getClass().getSimpleName() + "[" + name + ", token=" + token + "]";
  }
}
