package io.quorate.spring;

import java.lang.reflect.Field;
import java.util.Iterator;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.util.ReflectionUtils;

/**
 * The interceptors after ours and the transport, in a form that each attempt can run.
 *
 * @param isEmpty whether only the transport is left
 */
record RemainingChain(ClientHttpRequestExecution execution, boolean isEmpty) {
  static RemainingChain of(ClientHttpRequestExecution execution) {
    String type = execution.getClass().getSimpleName();
    // Spring 6 walks an iterator, so a retry would skip the interceptors that have already run.
    Field field =
        type.equals("InterceptingRequestExecution")
            ? ReflectionUtils.findField(execution.getClass(), "iterator", Iterator.class)
            : null;
    if (field == null) {
      return new RemainingChain(execution, type.equals("EndOfChainRequestExecution"));
    }
    ReflectionUtils.makeAccessible(field);
    Iterator<?> rest = (Iterator<?>) ReflectionUtils.getField(field, execution);
    boolean isEmpty = !rest.hasNext();
    return new RemainingChain(drain(rest, execution), isEmpty);
  }

  /** Once its iterator is used up, {@code transport} only sends the request. */
  private static ClientHttpRequestExecution drain(
      Iterator<?> rest, ClientHttpRequestExecution transport) {
    if (!rest.hasNext()) {
      return transport;
    }
    var first = (ClientHttpRequestInterceptor) rest.next();
    ClientHttpRequestExecution next = drain(rest, transport);
    return (request, body) -> first.intercept(request, body, next);
  }
}
