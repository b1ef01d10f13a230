package driver;

import java.lang.reflect.Array;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import java.util.function.Function;
import kotlin.ResultKt;
import kotlin.Unit;
import kotlin.coroutines.Continuation;
import kotlin.coroutines.CoroutineContext;
import kotlin.coroutines.intrinsics.IntrinsicsKt;
import kotlin.jvm.functions.Function2;
import kotlinx.coroutines.Dispatchers;
import kotlinx.coroutines.Job;
import kotlinx.coroutines.JobKt;

/** Calls one of the SDK's suspending extensions in the way that compiled Kotlin does. */
final class Coroutine implements Continuation<Object> {
  private static final List<String> FILES =
      List.of("Clients", "Services", "Locks", "Recipes", "Flows", "Jobs");

  final CompletableFuture<Object> result = new CompletableFuture<>();
  private final Job job = JobKt.Job((Job) null);

  static <T> Function2<T, Continuation<?>, Object> suspendLambda(Consumer<T> body) {
    return (argument, continuation) -> {
      body.accept(argument);
      return Unit.INSTANCE;
    };
  }

  /** A suspending lambda that awaits the future of {@code body}, also after a cancellation. */
  static <T> Function2<T, Continuation<Object>, Object> awaiting(
      Function<T, CompletableFuture<?>> body) {
    return (argument, continuation) -> {
      Continuation<Object> caller = IntrinsicsKt.intercepted(continuation);
      body.apply(argument)
          .whenComplete(
              (done, error) ->
                  caller.resumeWith(
                      error == null ? Unit.INSTANCE : ResultKt.createFailure(error.getCause())));
      return IntrinsicsKt.getCOROUTINE_SUSPENDED();
    };
  }

  /** Runs the extension that corresponds to a blocking method, until it first suspends. */
  void start(Object receiver, String blockingName, Object[] arguments) {
    String name =
        switch (blockingName) {
          case "waitLost" -> "awaitLost";
          case "await" -> "awaitOpen";
          default -> "await" + blockingName;
        };
    var given = new ArrayList<>(List.of(receiver));
    given.addAll(List.of(arguments));
    // The continuation follows the parameters. NAME$default also takes a mask of the omitted ones.
    Method method = find(name, given, given.size() + 1);
    if (method != null) {
      given.add(this);
    } else if ((method = find(name + "$default", given, given.size() + 4)) != null) {
      // The omitted argument is null, or zero if its type is primitive.
      Object omitted = Array.get(Array.newInstance(method.getParameterTypes()[given.size()], 1), 0);
      given.addAll(Arrays.asList(omitted, this, 1 << arguments.length, null));
    } else {
      throw Form.missing(receiver, name, arguments);
    }
    Object returned = Form.invoke(method, null, given.toArray());
    if (returned != IntrinsicsKt.getCOROUTINE_SUSPENDED()) {
      result.complete(returned);
    }
  }

  void cancel() {
    job.cancel(null);
  }

  @Override
  public CoroutineContext getContext() {
    return job.plus(Dispatchers.getDefault());
  }

  @Override
  public void resumeWith(Object outcome) {
    try {
      ResultKt.throwOnFailure(outcome);
      result.complete(outcome);
    } catch (RuntimeException | Error error) {
      result.completeExceptionally(error);
    }
  }

  private static Method find(String name, List<Object> first, int parameterCount) {
    for (String file : FILES) {
      for (Method method :
          Class.forName(Form.class.getModule(), "io.quorate." + file + "Kt").getDeclaredMethods()) {
        if (method.getName().equalsIgnoreCase(name)
            && method.getParameterCount() == parameterCount
            && Form.accepts(method, first.toArray())) {
          return method;
        }
      }
    }
    return null;
  }
}
