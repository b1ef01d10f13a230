package driver;

import static java.nio.charset.StandardCharsets.US_ASCII;

import io.quorate.QuorateException;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;

/**
 * The conformance driver of the JVM SDK; see PERFORMER.md. Each command runs in a thread of its
 * own, or with the argument {@code sequential} after the one before it.
 */
final class Performer {
  /** These classes have a static method for each op, with the op's name in camel case. */
  private static final List<Class<?>> OPERATIONS =
      List.of(
          ClientOps.class,
          DiscoveryOps.class,
          PickOps.class,
          KeyOps.class,
          HoldingOps.class,
          RecipeOps.class,
          JobOps.class,
          ScriptOps.class,
          ConfigOps.class,
          StreamOps.class,
          Performer.class);

  private static final Map<String, Command> RUNNING = new ConcurrentHashMap<>();

  public static void main(String[] arguments) throws IOException, InterruptedException {
    boolean sequential = List.of(arguments).contains("sequential");
    System.out.println("hello language=jvm lacks=drop,open.request_timeout");
    var input = new BufferedReader(new InputStreamReader(System.in, US_ASCII));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      var command = new Command(line);
      RUNNING.put(command.id, command);
      var thread = new Thread(() -> respond(command));
      thread.setDaemon(true);
      thread.start();
      if (sequential) {
        thread.join();
      }
    }
  }

  static void cancel(Command command) {
    Command running = RUNNING.get(command.text("id"));
    if (running != null) {
      running.cancel();
    }
  }

  private static void respond(Command command) {
    String response;
    try {
      Object fields = operation(command.op).invoke(null, command);
      command.rejectUnreadKeys();
      response = " ok" + (fields == null ? "" : fields);
    } catch (InvocationTargetException wrapped) {
      response = " error" + describe(wrapped.getCause());
    } catch (ReflectiveOperationException | DriverException error) {
      response = " error" + describe(error);
    }
    RUNNING.remove(command.id);
    System.out.println(command.id + response);
  }

  private static Method operation(String op) {
    for (Class<?> group : OPERATIONS) {
      for (Method method : group.getDeclaredMethods()) {
        if (method.getName().equalsIgnoreCase(op.replace("_", ""))) {
          return method;
        }
      }
    }
    throw new DriverException("performer:unknown_op", op);
  }

  private static Fields describe(Throwable error) {
    var fields = new Fields().set("message", String.valueOf(error.getMessage()));
    if (error instanceof QuorateException failure) {
      return fields.set("code", failure.code()).set("retryable", failure.retryable());
    }
    if (error instanceof DriverException own) {
      return fields.set("code", own.code).set("retryable", own.code.equals("timeout"));
    }
    if (error instanceof CancellationException) {
      return fields.set("code", "cancelled").set("retryable", false);
    }
    error.printStackTrace();
    return fields.set("code", "host:" + error.getClass().getSimpleName()).set("retryable", false);
  }
}
