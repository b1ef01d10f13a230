package io.quorate;

import io.quorate.internal.NativeException;
import io.quorate.internal.RawCompare;
import io.quorate.internal.RawOp;
import io.quorate.internal.Value;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;
import org.jspecify.annotations.Nullable;

/**
 * An operation on keys, with its options. Pass it to {@link QuorateClient#execute}, or add it to a
 * transaction.
 *
 * <pre>{@code
 * client.execute(Op.txn().when(Compare.missing("owner")).then(Op.put("owner", "a").lease(lease)));
 * }</pre>
 *
 * @param <R> the type of its result
 */
public abstract sealed class Op<R extends OpResult> {
  private Op() {}

  /** Writes a key. */
  public static Put put(String key, String value) {
    return put(Bytes.of(key, "key"), Bytes.of(value, "value"));
  }

  /** Writes a key. */
  public static Put put(Bytes key, Bytes value) {
    return new Put(key, value);
  }

  /** Reads one key. The result has at most one entry. */
  public static Get get(String key) {
    return get(Bytes.of(key, "key"));
  }

  /** Reads one key. The result has at most one entry. */
  public static Get get(Bytes key) {
    return new Get(key);
  }

  /** Reads the keys from {@link Range#start(String)} to {@link Range#end(String)}. */
  public static Range range() {
    return new Range(null);
  }

  /** Reads the keys that begin with {@code prefix}. */
  public static Range range(String prefix) {
    return range(Bytes.of(prefix, "prefix"));
  }

  /** Reads the keys that begin with {@code prefix}. */
  public static Range range(Bytes prefix) {
    return new Range(Bytes.array(prefix, "prefix"));
  }

  /** Deletes a key. */
  public static Delete delete(String key) {
    return delete(Bytes.of(key, "key"));
  }

  /** Deletes a key. */
  public static Delete delete(Bytes key) {
    return new Delete(key);
  }

  /** Starts a transaction, which applies one of two branches as a single revision. */
  public static Txn txn() {
    return new Txn();
  }

  abstract RawOp raw();

  /** The client, or a guard that fences the operation. */
  interface Target {
    long execute(RawOp op) throws NativeException;
  }

  /** The operation is built when the call starts, so that an invalid string fails the future. */
  @SuppressWarnings("unchecked") // Each kind of operation has one kind of result.
  static <R extends OpResult> Pending<R> execute(Target target, Supplier<? extends Op<R>> op) {
    return Pending.of(() -> target.execute(op.get().raw()), value -> (R) result(value));
  }

  private static OpResult result(Value value) {
    if (value instanceof Value.Put put) {
      return new PutResult(
          put.getRevision(), Optional.ofNullable(put.getPrevious()).map(KeyValue::from));
    }
    if (value instanceof Value.Range range) {
      List<KeyValue> kvs = range.getKvs().stream().map(KeyValue::from).toList();
      return new RangeResult(kvs, range.getCount(), range.getMore(), range.getRevision());
    }
    if (value instanceof Value.Txn txn) {
      List<OpResult> results = txn.getResults().stream().map(Op::result).toList();
      return new TxnResult(txn.getSucceeded(), txn.getRevision(), results);
    }
    return new DeleteResult(((Value.Count) value).getValue());
  }

  /** A write of one key. */
  public static final class Put extends Op<PutResult> {
    private final byte[] key;
    private final byte[] value;
    private long lease;
    private boolean previous;

    private Put(Bytes key, Bytes value) {
      this.key = Bytes.array(key, "key");
      this.value = Bytes.array(value, "value");
    }

    /** Deletes the key when the lease ends. */
    public Put lease(Lease lease) {
      return lease(lease.id());
    }

    /** Deletes the key when the lease with this id ends; 0 means none. */
    public Put lease(long lease) {
      this.lease = lease;
      return this;
    }

    /** Includes {@link PutResult#previous()}. */
    public Put previous(boolean previous) {
      this.previous = previous;
      return this;
    }

    @Override
    RawOp raw() {
      return new RawOp.Put(key, value, lease, previous);
    }
  }

  /** A read of one key. */
  public static final class Get extends Op<RangeResult> {
    private final byte[] key;
    private long revision;
    private boolean serializable;

    private Get(Bytes key) {
      this.key = Bytes.array(key, "key");
    }

    /** Reads the key as it was at this revision; 0 means now. */
    public Get revision(long revision) {
      this.revision = revision;
      return this;
    }

    /** Reads from one server without consulting the leader, so the result may be stale. */
    public Get serializable(boolean serializable) {
      this.serializable = serializable;
      return this;
    }

    @Override
    RawOp raw() {
      return new RawOp.Get(key, revision, serializable);
    }
  }

  /** A read of several keys. */
  public static final class Range extends Op<RangeResult> {
    private final byte @Nullable [] prefix;
    private byte @Nullable [] start;
    private byte @Nullable [] end;
    private long limit;
    private long revision;
    private SortBy sort = SortBy.KEY;
    private boolean descending;
    private boolean keysOnly;
    private boolean countOnly;
    private boolean serializable;
    private long maxCreateRevision;

    private Range(byte @Nullable [] prefix) {
      this.prefix = prefix;
    }

    /** The first key, inclusive. */
    public Range start(String start) {
      return start(Bytes.of(start, "start"));
    }

    /** The first key, inclusive. */
    public Range start(Bytes start) {
      this.start = Bytes.array(start, "start");
      return this;
    }

    /** The end of the range, exclusive. */
    public Range end(String end) {
      return end(Bytes.of(end, "end"));
    }

    /** The end of the range, exclusive. */
    public Range end(Bytes end) {
      this.end = Bytes.array(end, "end");
      return this;
    }

    /** Returns at most this many keys; 0 means all. */
    public Range limit(long limit) {
      this.limit = limit;
      return this;
    }

    /** Reads the keys as they were at this revision; 0 means now. */
    public Range revision(long revision) {
      this.revision = revision;
      return this;
    }

    /** Sorts by this field instead of the key. */
    public Range sort(SortBy sort) {
      this.sort = Objects.requireNonNull(sort, "sort");
      return this;
    }

    /** Reverses the order. */
    public Range descending(boolean descending) {
      this.descending = descending;
      return this;
    }

    /** Leaves out the values. */
    public Range keysOnly(boolean keysOnly) {
      this.keysOnly = keysOnly;
      return this;
    }

    /** Returns only {@link RangeResult#count()}. */
    public Range countOnly(boolean countOnly) {
      this.countOnly = countOnly;
      return this;
    }

    /** Reads from one server without consulting the leader, so the result may be stale. */
    public Range serializable(boolean serializable) {
      this.serializable = serializable;
      return this;
    }

    /** Returns only keys that were created at this revision or before; 0 means all. */
    public Range maxCreateRevision(long maxCreateRevision) {
      this.maxCreateRevision = maxCreateRevision;
      return this;
    }

    @Override
    RawOp raw() {
      return new RawOp.Range(
          prefix,
          start,
          end,
          limit,
          revision,
          sort.toString(),
          descending,
          keysOnly,
          countOnly,
          serializable,
          maxCreateRevision);
    }
  }

  /** A delete of one key, or of a prefix. */
  public static final class Delete extends Op<DeleteResult> {
    private final byte[] key;
    private boolean prefix;

    private Delete(Bytes key) {
      this.key = Bytes.array(key, "key");
    }

    /** Deletes all keys that begin with the given key. */
    public Delete prefix(boolean prefix) {
      this.prefix = prefix;
      return this;
    }

    @Override
    RawOp raw() {
      return new RawOp.Delete(key, prefix);
    }
  }

  /** A transaction. Each method appends to it, and copies the operations as they are then. */
  public static final class Txn extends Op<TxnResult> {
    /** The conversion to native values recurses, and so does the server's decoder. */
    private static final int MAX_DEPTH = 32;

    private final List<RawCompare> conditions = new ArrayList<>();
    private final List<RawOp> then = new ArrayList<>();
    private final List<RawOp> otherwise = new ArrayList<>();
    private int depth = 1;

    private Txn() {}

    /** Adds conditions, all of which must hold. */
    public Txn when(Compare... conditions) {
      this.conditions.addAll(List.of(conditions).stream().map(compare -> compare.raw).toList());
      return this;
    }

    /** Adds operations to apply if the conditions hold. */
    public Txn then(Op<?>... operations) {
      return append(then, operations);
    }

    /** Adds operations to apply if a condition does not hold. */
    public Txn otherwise(Op<?>... operations) {
      return append(otherwise, operations);
    }

    private Txn append(List<RawOp> branch, Op<?>[] operations) {
      int deepest = depth;
      List<RawOp> added = new ArrayList<>();
      for (Op<?> op : operations) {
        if (op instanceof Txn nested) {
          deepest = Math.max(deepest, nested.depth + 1);
        }
        added.add(op.raw());
      }
      if (deepest > MAX_DEPTH) {
        throw QuorateException.of(
            ErrorCode.INVALID_ARGUMENT,
            "transactions are nested more than " + MAX_DEPTH + " levels deep");
      }
      depth = deepest;
      branch.addAll(added);
      return this;
    }

    @Override
    RawOp raw() {
      return new RawOp.Txn(List.copyOf(conditions), List.copyOf(then), List.copyOf(otherwise));
    }
  }
}
