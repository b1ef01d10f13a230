package driver;

import io.quorate.Guard;
import io.quorate.QuorateClient;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/** One command: its fields, the objects that they name, its form and its cancellation. */
final class Command extends Arguments {
  private static final Map<String, Object> NAMED = new ConcurrentHashMap<>();

  final String id;
  final String op;
  final Form form;
  private final Optional<String> as;
  private final CompletableFuture<Void> cancelled = new CompletableFuture<>();

  Command(String line) {
    super(new HashMap<>(), "");
    String[] words = line.split(" ");
    id = words[0];
    op = words[1];
    form = Form.of(Long.parseLong(id));
    for (int n = 2; n < words.length; n++) {
      String[] field = words[n].split("=", 2);
      unread.put(field[0], field[1]);
    }
    as = optional("as", TEXT);
    if (optional("cancelled", FLAG).orElse(false)) {
      cancel();
    }
  }

  void cancel() {
    cancelled.complete(null);
  }

  void rejectUnreadKeys() {
    if (!unread.isEmpty()) {
      throw new DriverException("performer:unknown_key", unread.keySet().toString());
    }
  }

  /**
   * Calls a method that waits, by its blocking form's name, in this command's form. Null arguments
   * are left out, which selects the overload or the default argument for them.
   */
  @SuppressWarnings("unchecked")
  <T> T call(Object target, String method, Object... arguments) {
    rejectUnreadKeys();
    Object[] given = Arrays.stream(arguments).filter(Objects::nonNull).toArray();
    return (T) form.call(target, method, given, cancelled);
  }

  /** Like {@link #call}, for a call of the command's job, which cancelling does not reach. */
  void callInJob(Object target, String method, Object... arguments) {
    form.call(target, method, arguments, new CompletableFuture<>());
  }

  /** Like {@link #call}, for a result that is optional in Java and nullable in Kotlin. */
  <T> Optional<T> callOptional(Object target, String method, Object... arguments) {
    return form == Form.KOTLIN
        ? Optional.ofNullable(call(target, method, arguments))
        : call(target, method, arguments);
  }

  /** The command's timeout, or null. */
  Duration timeout() {
    return optional("timeout_ms", MILLIS).orElse(null);
  }

  /** Gives the object the name in {@code as}; false if there is no such field. */
  boolean bind(Object object) {
    as.ifPresent(name -> NAMED.put(name, object));
    return as.isPresent();
  }

  String boundName() {
    return as.orElseThrow(() -> new DriverException("performer:missing_key", "as"));
  }

  static <T> T lookUp(String name, Class<T> type) {
    Object found = NAMED.get(name);
    if (!type.isInstance(found)) {
      throw new DriverException("performer:unknown_name", name);
    }
    return type.cast(found);
  }

  <T> T named(String key, Class<T> type) {
    return lookUp(text(key), type);
  }

  QuorateClient client() {
    return named("client", QuorateClient.class);
  }

  /** The guard of a fenced write, or else the client. */
  Object writer() {
    return unread.containsKey("holding") ? named("holding", Guard.class) : client();
  }
}
