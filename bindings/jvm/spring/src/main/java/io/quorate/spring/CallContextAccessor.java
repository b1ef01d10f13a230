package io.quorate.spring;

import io.micrometer.context.ThreadLocalAccessor;
import io.quorate.CallContext;
import org.jspecify.annotations.Nullable;

/**
 * Lets Micrometer's context propagation, which loads this as a service provider, carry the {@link
 * CallContext} to {@code @Async} methods and between threads and Reactor.
 */
public final class CallContextAccessor implements ThreadLocalAccessor<CallContext> {
  /** For {@link java.util.ServiceLoader}. */
  public CallContextAccessor() {}

  /** Also the key in Reactor's context. */
  @Override
  public Object key() {
    return CallContext.class;
  }

  @Override
  public @Nullable CallContext getValue() {
    CallContext context = CallContext.current();
    return context == CallContext.EMPTY ? null : context;
  }

  /** The scope is not needed, because Micrometer restores the previous value by setting it. */
  @Override
  public void setValue(CallContext context) {
    context.attach();
  }

  @Override
  public void setValue() {
    setValue(CallContext.EMPTY);
  }
}
