package io.quorate;

import io.quorate.internal.RawCompare;

/** An immutable condition of a {@linkplain Op#txn() transaction}. */
public final class Compare {
  /** The relation that the stored field must have to the given value. */
  public enum Operator {
    /** {@code ==} */
    EQUAL("=="),
    /** {@code !=} */
    NOT_EQUAL("!="),
    /** {@code <} */
    LESS("<"),
    /** {@code >} */
    GREATER(">");

    private final String symbol;

    Operator(String symbol) {
      this.symbol = symbol;
    }

    /** The symbol, such as {@code ==}. */
    @Override
    public String toString() {
      return symbol;
    }
  }

  final RawCompare raw;

  private Compare(RawCompare raw) {
    this.raw = raw;
  }

  private static Compare of(Bytes key, String target, Operator operator, Bytes value, long number) {
    return new Compare(
        new RawCompare(
            Bytes.array(key, "key"),
            false,
            target,
            operator.symbol,
            Bytes.array(value, "value"),
            number));
  }

  /** The key exists. */
  public static Compare exists(String key) {
    return exists(Bytes.of(key, "key"));
  }

  /** The key exists. */
  public static Compare exists(Bytes key) {
    return of(key, "exists", Operator.EQUAL, Bytes.EMPTY, 0);
  }

  /** The key does not exist. */
  public static Compare missing(String key) {
    return missing(Bytes.of(key, "key"));
  }

  /** The key does not exist. */
  public static Compare missing(Bytes key) {
    return of(key, "missing", Operator.EQUAL, Bytes.EMPTY, 0);
  }

  /** Compares the key's value. It never holds for a missing key. */
  public static Compare value(String key, Operator operator, String value) {
    return value(Bytes.of(key, "key"), operator, Bytes.of(value, "value"));
  }

  /** Compares the key's value. It never holds for a missing key. */
  public static Compare value(Bytes key, Operator operator, Bytes value) {
    return of(key, "value", operator, value, 0);
  }

  /** Compares the key's version, which is 0 for a missing key. */
  public static Compare version(String key, Operator operator, long version) {
    return version(Bytes.of(key, "key"), operator, version);
  }

  /** Compares the key's version, which is 0 for a missing key. */
  public static Compare version(Bytes key, Operator operator, long version) {
    return of(key, "version", operator, Bytes.EMPTY, version);
  }

  /** Compares the revision that created the key, which is 0 for a missing key. */
  public static Compare createRevision(String key, Operator operator, long revision) {
    return createRevision(Bytes.of(key, "key"), operator, revision);
  }

  /** Compares the revision that created the key, which is 0 for a missing key. */
  public static Compare createRevision(Bytes key, Operator operator, long revision) {
    return of(key, "create_revision", operator, Bytes.EMPTY, revision);
  }

  /** Compares the revision of the key's last change, which is 0 for a missing key. */
  public static Compare modRevision(String key, Operator operator, long revision) {
    return modRevision(Bytes.of(key, "key"), operator, revision);
  }

  /** Compares the revision of the key's last change, which is 0 for a missing key. */
  public static Compare modRevision(Bytes key, Operator operator, long revision) {
    return of(key, "mod_revision", operator, Bytes.EMPTY, revision);
  }

  /** Compares the id of the key's lease, which is 0 if it has none. */
  public static Compare lease(String key, Operator operator, long id) {
    return lease(Bytes.of(key, "key"), operator, id);
  }

  /** Compares the id of the key's lease, which is 0 if it has none. */
  public static Compare lease(Bytes key, Operator operator, long id) {
    return of(key, "lease", operator, Bytes.EMPTY, id);
  }

  /** The same condition for every key that begins with this one's key. */
  public Compare prefix() {
    return new Compare(
        new RawCompare(
            raw.getKey(),
            true,
            raw.getTarget(),
            raw.getComparison(),
            raw.getValue(),
            raw.getNumber()));
  }
}
