package driver;

import static driver.Arguments.BYTES;
import static driver.Arguments.FLAG;
import static driver.Arguments.INT;
import static driver.Arguments.LONG;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXT;
import static driver.Arguments.TEXTS;
import static driver.Arguments.constant;

import io.quorate.Admission;
import io.quorate.Call;
import io.quorate.NoEndpointsException;
import io.quorate.Outcome;
import io.quorate.PermissionDeniedException;
import io.quorate.Pick;
import io.quorate.QuorateClient;
import io.quorate.ResourceExhaustedException;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.function.IntFunction;

/** The ops of picks, policies and admission. */
final class PickOps {
  /** Describes call N of a command, with the keys that end in {@code _prefix} applied. */
  private static IntFunction<Call> calls(Command c) {
    var method = c.optional("method", TEXT);
    var path = c.optional("path", TEXT);
    var baggage = c.optional("baggage", TEXT);
    var caller = c.optional("caller", TEXT);
    var excluding = c.optional("excluding", TEXTS);
    var sticky = c.optional("sticky", BYTES);
    var stickyPrefix = c.optional("sticky_prefix", TEXT);
    var labels = c.chosen("labels", TEXT);
    var headers = c.chosen("headers", TEXT);
    var verified = c.optional("verified", FLAG);
    var labelPrefixes = c.chosen("label_prefix", TEXT);
    return n -> {
      var call = new Call().labels(labels);
      method.ifPresent(call::method);
      path.ifPresent(call::path);
      baggage.ifPresent(call::baggage);
      caller.ifPresent(call::caller);
      verified.ifPresent(call::verified);
      headers.forEach(call::header);
      excluding.ifPresent(call::exclude);
      sticky.ifPresent(call::hash);
      stickyPrefix.ifPresent(prefix -> call.hash(prefix + n));
      labelPrefixes.forEach((key, prefix) -> call.label(key, prefix + n));
      return call;
    };
  }

  private static Map<String, Optional<?>> routing(Pick pick) {
    return Map.of(
        "why", Optional.of(pick.why()),
        "route", pick.route(),
        "subset", pick.subset(),
        "lane", pick.lane(),
        "fallback", pick.fallback());
  }

  static Fields pick(Command c) {
    Pick pick = c.client().pick(c.text("service"), calls(c).apply(0));
    if (!c.bind(pick)) {
      pick.close();
    }
    var fields =
        new Fields()
            .set("address", pick.address())
            .set("id", pick.id())
            .set("state", pick.state())
            .set("timeout_ms", pick.timeout())
            .set("try_timeout_ms", pick.tryTimeout())
            .set(
                "retry_on",
                pick.retryOn().map(all -> all.stream().map(String::valueOf).sorted().toList()));
    pick.attempts().ifPresent(attempts -> fields.set("attempts", attempts));
    routing(pick).forEach(fields::set);
    return fields;
  }

  static void report(Command c) {
    c.named("pick", Pick.class)
        .report(
            c.required("outcome", constant(Outcome.class)),
            c.optional("latency_ms", MILLIS).orElse(null),
            c.optional("retry_after_ms", MILLIS).orElse(null));
  }

  static Fields mayRetry(Command c) {
    if (c.unread.containsKey("pick")) {
      return new Fields().set("value", c.named("pick", Pick.class).mayRetry());
    }
    return new Fields().set("value", c.client().mayRetry(c.text("service")));
  }

  static Fields pickMany(Command c) {
    QuorateClient client = c.client();
    String service = c.text("service");
    var calls = calls(c);
    var outcomes = c.chosen("outcome", TEXT);
    var latencies = c.chosen("latency_ms", MILLIS);
    var counts = new HashMap<>(Map.of("failed", 0));
    for (int n = 0, count = c.required("count", INT); n < count; n++) {
      try {
        Pick pick = client.pick(service, calls.apply(n));
        counts.merge("count." + pick.address(), 1, Integer::sum);
        routing(pick)
            .forEach(
                (key, name) ->
                    name.ifPresent(seen -> counts.merge(key + "." + seen, 1, Integer::sum)));
        String outcome = outcomes.getOrDefault(pick.address(), "ok");
        if (outcome.equals("refused")) {
          pick.reportRefused();
        } else {
          pick.report(constant(Outcome.class).apply(outcome), latencies.getOrDefault(pick.address(), Duration.ofMillis(1)));
        }
      } catch (NoEndpointsException error) {
        counts.merge("failed", 1, Integer::sum);
      }
    }
    var fields = new Fields();
    counts.forEach(fields::set);
    return fields;
  }

  static Fields policy(Command c) {
    return Fields.orNone(
        c.client().policy(c.text("service")),
        policy -> new Fields().set("revision", policy.revision()).set("json", policy.json()));
  }

  static void admit(Command c) {
    Admission admission = c.call(c.client(), "admit", c.text("service"), calls(c).apply(0));
    if (!c.bind(admission)) {
      admission.release();
    }
  }

  static Fields admitMany(Command c) throws InterruptedException {
    QuorateClient client = c.client();
    String service = c.text("service");
    var calls = calls(c);
    long pause = c.optional("pause_ms", LONG).orElse(0L);
    var counts = new HashMap<>(Map.of("admitted", 0L, "denied", 0L, "limited", 0L, "refused", 0L));
    for (int n = 0, count = c.required("count", INT); n < count; n++) {
      try {
        c.<Admission>call(client, "admit", service, calls.apply(n)).release();
        counts.merge("admitted", 1L, Long::sum);
      } catch (PermissionDeniedException error) {
        counts.merge("denied", 1L, Long::sum);
        error.refused().ifPresent(why -> counts.merge("refused", 1L, Long::sum));
      } catch (ResourceExhaustedException error) {
        counts.merge("limited", 1L, Long::sum);
        error.refused().ifPresent(why -> counts.merge("refused", 1L, Long::sum));
        error
            .retryAfter()
            .ifPresent(after -> counts.put("retry_after_ms", after.plusNanos(999_999).toMillis()));
      }
      Thread.sleep(pause);
    }
    var fields = new Fields();
    counts.forEach(fields::set);
    return fields;
  }

  static void release(Command c) {
    c.named("admission", Admission.class).release();
  }
}
