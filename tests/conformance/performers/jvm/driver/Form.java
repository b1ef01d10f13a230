package driver;

import java.lang.invoke.MethodType;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.Locale;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;

/**
 * The three forms of a call that waits. Methods are found by the SDK's naming rule, so each op is
 * written once: {@code put}, {@code putAsync}, {@code awaitPut}.
 */
enum Form {
  /** Cancelled by an interrupt. */
  BLOCKING {
    @Override
    Object call(Object target, String name, Object[] arguments, CompletableFuture<?> cancelled) {
      cancelled.thenRun(Thread.currentThread()::interrupt);
      return invokeMember(target, name, arguments);
    }
  },
  FUTURE {
    @Override
    Object call(Object target, String name, Object[] arguments, CompletableFuture<?> cancelled) {
      var future = (CompletableFuture<?>) invokeMember(target, name + "Async", arguments);
      cancelled.thenRun(() -> future.cancel(true));
      return join(future);
    }
  },
  KOTLIN {
    @Override
    Object call(Object target, String name, Object[] arguments, CompletableFuture<?> cancelled) {
      var coroutine = new Coroutine();
      coroutine.start(target, name, arguments);
      cancelled.thenRun(coroutine::cancel);
      return join(coroutine.result);
    }
  };

  /** Calls the method, cancels the call when {@code cancelled} completes, and waits for it. */
  abstract Object call(
      Object target, String name, Object[] arguments, CompletableFuture<?> cancelled);

  /** The form that JVM_FORM names. Without it, the forms take turns by the command's ID. */
  static Form of(long id) {
    String fixed = System.getenv("JVM_FORM");
    return fixed == null ? values()[(int) (id % 3)] : valueOf(fixed.toUpperCase(Locale.ROOT));
  }

  /** Whether the arguments fit the method's first parameters. */
  static boolean accepts(Method method, Object[] arguments) {
    MethodType boxed = MethodType.methodType(void.class, method.getParameterTypes()).wrap();
    for (int n = 0; n < arguments.length; n++) {
      if (n == boxed.parameterCount() || !boxed.parameterType(n).isInstance(arguments[n])) {
        return false;
      }
    }
    return true;
  }

  static Object invoke(Method method, Object target, Object[] arguments) {
    try {
      return method.invoke(target, arguments);
    } catch (InvocationTargetException wrapped) {
      throw unchecked(wrapped.getCause());
    } catch (IllegalAccessException error) {
      throw new IllegalStateException(error);
    }
  }

  static DriverException missing(Object target, String name, Object[] arguments) {
    var types = Arrays.stream(arguments).map(each -> each.getClass().getSimpleName()).toList();
    return new DriverException("performer:unknown_op", target.getClass() + " " + name + types);
  }

  private static Object invokeMember(Object target, String name, Object[] arguments) {
    for (Method method : target.getClass().getMethods()) {
      if (method.getName().equals(name)
          && method.getParameterCount() == arguments.length
          && accepts(method, arguments)) {
        return invoke(method, target, arguments);
      }
    }
    throw missing(target, name, arguments);
  }

  private static Object join(CompletableFuture<?> future) {
    try {
      return future.join();
    } catch (CompletionException wrapped) {
      throw unchecked(wrapped.getCause());
    }
  }

  private static RuntimeException unchecked(Throwable error) {
    return error instanceof RuntimeException plain ? plain : new IllegalStateException(error);
  }
}
