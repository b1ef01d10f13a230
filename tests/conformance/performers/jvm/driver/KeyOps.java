package driver;

import static driver.Arguments.BYTES;
import static driver.Arguments.FLAG;
import static driver.Arguments.LONG;
import static driver.Arguments.TEXT;
import static driver.Arguments.constant;

import io.quorate.Bytes;
import io.quorate.Compare;
import io.quorate.DeleteResult;
import io.quorate.KeyValue;
import io.quorate.Lease;
import io.quorate.Op;
import io.quorate.PutResult;
import io.quorate.RangeResult;
import io.quorate.SortBy;
import io.quorate.TxnResult;
import java.util.Optional;

/**
 * The ops of keys and transactions. A command without options uses the short method, such as {@code
 * put}, and any other uses {@code execute}.
 */
final class KeyOps {
  /** A decimal ID, or the name of a lease. */
  private static final Arguments.Type<Long> LEASE =
      raw -> raw.matches("-?\\d+") ? LONG.apply(raw) : Command.lookUp(raw, Lease.class).id();

  static Fields put(Command c) {
    Object writer = c.writer();
    PutResult result =
        c.unread.size() == 2
            ? c.call(writer, "put", c.bytes("key"), c.bytes("value"))
            : c.call(writer, "execute", putOp(c));
    return Values.result(result);
  }

  static Fields get(Command c) {
    var client = c.client();
    Optional<KeyValue> found =
        c.unread.size() == 1
            ? c.callOptional(client, "get", c.bytes("key"))
            : c.<RangeResult>call(client, "execute", getOp(c)).kvs().stream().findFirst();
    return Fields.orNone(found, Values::keyValue);
  }

  static Fields range(Command c) {
    var client = c.client();
    RangeResult result =
        c.unread.size() == 1 && c.unread.containsKey("prefix")
            ? c.call(client, "range", c.bytes("prefix"))
            : c.call(client, "execute", rangeOp(c));
    return Values.result(result).set("revision", result.revision());
  }

  static Fields delete(Command c) {
    var client = c.client();
    DeleteResult result =
        c.unread.size() == 1
            ? c.call(client, "delete", c.bytes("key"))
            : c.call(client, "execute", deleteOp(c));
    return Values.result(result);
  }

  static Fields txn(Command c) {
    TxnResult result = c.call(c.writer(), "execute", txnOp(c));
    return Values.result(result).set("revision", result.revision());
  }

  static void compact(Command c) {
    c.call(c.client(), "compact", c.required("revision", LONG));
  }

  private static Op.Put putOp(Arguments a) {
    var put = Op.put(a.bytes("key"), a.bytes("value"));
    a.optional("lease", LEASE).ifPresent(put::lease);
    a.optional("previous", FLAG).ifPresent(put::previous);
    return put;
  }

  private static Op.Get getOp(Arguments a) {
    var get = Op.get(a.bytes("key"));
    a.optional("revision", LONG).ifPresent(get::revision);
    a.optional("serializable", FLAG).ifPresent(get::serializable);
    return get;
  }

  private static Op.Range rangeOp(Arguments a) {
    Op.Range range = a.optional("prefix", BYTES).map(Op::range).orElseGet(Op::range);
    a.optional("start", BYTES).ifPresent(range::start);
    a.optional("end", BYTES).ifPresent(range::end);
    a.optional("limit", LONG).ifPresent(range::limit);
    a.optional("revision", LONG).ifPresent(range::revision);
    a.optional("sort", constant(SortBy.class)).ifPresent(range::sort);
    a.optional("descending", FLAG).ifPresent(range::descending);
    a.optional("keys_only", FLAG).ifPresent(range::keysOnly);
    a.optional("count_only", FLAG).ifPresent(range::countOnly);
    a.optional("serializable", FLAG).ifPresent(range::serializable);
    a.optional("max_create_revision", LONG).ifPresent(range::maxCreateRevision);
    return range;
  }

  private static Op.Delete deleteOp(Arguments a) {
    var delete = Op.delete(a.bytes("key"));
    a.optional("prefix", FLAG).ifPresent(delete::prefix);
    return delete;
  }

  private static Op.Txn txnOp(Arguments a) {
    var txn = Op.txn();
    a.numbered("when").forEach(each -> txn.when(comparison(each)));
    a.numbered("then").forEach(each -> txn.then(anyOp(each)));
    a.numbered("otherwise").forEach(each -> txn.otherwise(anyOp(each)));
    return txn;
  }

  private static Op<?> anyOp(Arguments a) {
    return switch (a.text("op")) {
      case "put" -> putOp(a);
      case "get" -> getOp(a);
      case "range" -> rangeOp(a);
      case "delete" -> deleteOp(a);
      case "txn" -> txnOp(a);
      default -> throw new DriverException("performer:malformed", "op");
    };
  }

  private static Compare comparison(Arguments a) {
    Bytes key = a.bytes("key");
    var operator =
        switch (a.optional("symbol", TEXT).orElse("==")) {
          case "==" -> Compare.Operator.EQUAL;
          case "!=" -> Compare.Operator.NOT_EQUAL;
          case "<" -> Compare.Operator.LESS;
          case ">" -> Compare.Operator.GREATER;
          default -> throw new DriverException("performer:malformed", "symbol");
        };
    Compare compare =
        switch (a.text("kind")) {
          case "exists" -> Compare.exists(key);
          case "missing" -> Compare.missing(key);
          case "value" -> Compare.value(key, operator, a.bytes("value"));
          case "version" -> Compare.version(key, operator, a.required("value", LONG));
          case "create_revision" ->
              Compare.createRevision(key, operator, a.required("value", LONG));
          case "mod_revision" -> Compare.modRevision(key, operator, a.required("value", LONG));
          case "lease" -> Compare.lease(key, operator, a.required("value", LEASE));
          default -> throw new DriverException("performer:malformed", "kind");
        };
    return a.optional("prefix", FLAG).orElse(false) ? compare.prefix() : compare;
  }
}
