package io.quorate.spring;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.Function;
import java.util.function.UnaryOperator;
import org.jspecify.annotations.Nullable;
import org.springframework.http.HttpMethod;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.reactive.ClientHttpConnector;
import org.springframework.http.client.reactive.ClientHttpRequest;
import org.springframework.http.client.reactive.ClientHttpResponse;
import org.springframework.objenesis.SpringObjenesis;
import org.springframework.util.ReflectionUtils;
import reactor.core.publisher.Mono;

/**
 * Turns off the redirects and the retries of the HTTP library beneath a load-balanced request. A
 * redirect would take the caller's name, the baggage and the trace to any host, and a retry would
 * send a POST twice.
 *
 * <p>Spring gives an interceptor no access to its transport, and most libraries cannot be changed
 * once they are built. So this class finds them by the types of fields, and puts in copies that
 * share the original's pool, TLS and timeouts. Other clients of the same library stay as they are.
 */
final class Transports {
  private static final SpringObjenesis OBJENESIS = new SpringObjenesis();

  /** The copy of each library's client. No copy refers to its original. */
  private static final Map<Object, Object> COPIES =
      Collections.synchronizedMap(new WeakHashMap<>());

  private Transports() {}

  /** Changes an object that only load-balanced requests use, such as the rest of their chain. */
  static <T> T strip(T holder) {
    ReflectionUtils.doWithFields(
        holder.getClass(),
        field -> strip(holder, field),
        field -> !Modifier.isStatic(field.getModifiers()));
    return holder;
  }

  /** A copy for load-balanced requests of an object that others use too. */
  static <T> T stripped(T shared) {
    return strip(copy(shared));
  }

  private static void strip(Object holder, Field field) throws IllegalAccessException {
    UnaryOperator<Object> change = change(field);
    if (change != null) {
      ReflectionUtils.makeAccessible(field);
      Object old = field.get(holder);
      Object changed = old == null ? null : change.apply(old);
      if (changed != old && isChangeable(holder)) {
        field.set(holder, changed);
      }
    }
  }

  /** By the names of the types, because the libraries are optional. */
  private static @Nullable UnaryOperator<Object> change(Field field) {
    return switch (field.getType().getName()) {
      case "org.springframework.http.client.ClientHttpRequestExecution",
          "org.springframework.http.client.InterceptingClientHttpRequest",
          "org.springframework.http.client.ClientHttpRequest",
          "org.springframework.web.client.RestClient",
          "org.springframework.web.reactive.function.client.ExchangeFunction" ->
          Transports::strip;
      case "org.springframework.http.client.ClientHttpRequestFactory" -> Transports::factory;
      case "org.springframework.http.client.reactive.ClientHttpConnector" -> Connector::of;
      case "java.net.HttpURLConnection" -> Transports::connection;
      case "java.net.http.HttpClient" -> client -> jdk((HttpClient) client);
      case "org.apache.hc.client5.http.classic.HttpClient",
          "org.apache.hc.client5.http.impl.async.CloseableHttpAsyncClient" ->
          client -> COPIES.computeIfAbsent(client, Transports::apache);
      case "org.eclipse.jetty.client.Request" -> request -> disable(request, "followRedirects");
      case "reactor.netty.http.client.HttpClient" -> Transports::reactor;
      case "okhttp3.OkHttpClient" -> client -> COPIES.computeIfAbsent(client, Transports::okHttp);
      // Reactor's connector may build its client at the first request.
      case "java.util.function.Function" ->
          field.getDeclaringClass().getSimpleName().equals("ReactorClientHttpConnector")
              ? mapper -> ((Function<?, ?>) mapper).andThen(Transports::reactor)
              : null;
      default -> null;
    };
  }

  private static ClientHttpRequestFactory factory(Object original) {
    return (uri, method) -> strip(((ClientHttpRequestFactory) original).createRequest(uri, method));
  }

  private record Connector(ClientHttpConnector copy) implements ClientHttpConnector {
    static Object of(Object original) {
      return original instanceof Connector
          ? original
          : new Connector(stripped((ClientHttpConnector) original));
    }

    @Override
    public Mono<ClientHttpResponse> connect(
        HttpMethod method, URI uri, Function<? super ClientHttpRequest, Mono<Void>> write) {
      return copy.connect(method, uri, request -> write.apply(strip(request)));
    }
  }

  private static Object connection(Object connection) {
    ((HttpURLConnection) connection).setInstanceFollowRedirects(false);
    return connection;
  }

  private static Object jdk(HttpClient client) {
    if (client.followRedirects() == HttpClient.Redirect.NEVER) {
      return client;
    }
    return COPIES.computeIfAbsent(
        client,
        original -> {
          HttpClient.Builder copy = HttpClient.newBuilder().version(client.version());
          copy.sslContext(client.sslContext()).sslParameters(client.sslParameters());
          client.connectTimeout().ifPresent(copy::connectTimeout);
          client.cookieHandler().ifPresent(copy::cookieHandler);
          client.authenticator().ifPresent(copy::authenticator);
          client.executor().ifPresent(copy::executor);
          client.proxy().ifPresent(copy::proxy);
          return copy.build();
        });
  }

  /** Reactor Netty repeats only a request of which it has sent nothing. */
  private static Object reactor(Object client) {
    return disable(client, "followRedirect");
  }

  private static Object okHttp(Object client) {
    Object builder = disable(call(client, "newBuilder"), "retryOnConnectionFailure");
    return call(disable(builder, "followRedirects"), "build");
  }

  private static Object apache(Object client) {
    if (ReflectionUtils.findField(client.getClass(), "execChain") != null) {
      return with(client, "execChain", withoutRepeats(get(client, "execChain")));
    }
    if (client.getClass().getSimpleName().startsWith("Minimal")) {
      return copy(client);
    }
    throw new IllegalStateException(
        "cannot turn off the retries and redirects of %s; give a load-balanced client one that"
                .formatted(client.getClass().getName())
            + " HttpClients has built");
  }

  /** Apache's handlers from this element of their chain on. */
  private static @Nullable Object withoutRepeats(@Nullable Object element) {
    if (element == null) {
      return null;
    }
    Object rest = withoutRepeats(get(element, "next"));
    String handler = get(element, "handler").getClass().getSimpleName();
    boolean repeats = handler.endsWith("RetryExec") || handler.endsWith("RedirectExec");
    return repeats ? rest : with(element, "next", rest);
  }

  private static boolean isChangeable(Object object) {
    return !object.getClass().isHidden() && !object.getClass().isRecord();
  }

  @SuppressWarnings("unchecked")
  private static <T> T copy(T original) {
    if (!isChangeable(original)) {
      return original;
    }
    T copy = (T) OBJENESIS.newInstance(original.getClass());
    ReflectionUtils.doWithFields(
        original.getClass(),
        field -> {
          ReflectionUtils.makeAccessible(field);
          field.set(copy, field.get(original));
        },
        field -> !Modifier.isStatic(field.getModifiers()));
    return copy;
  }

  private static Object with(Object original, String name, @Nullable Object value) {
    Object copy = copy(original);
    ReflectionUtils.setField(field(copy, name), copy, value);
    return copy;
  }

  private static Object get(Object object, String name) {
    return ReflectionUtils.getField(field(object, name), object);
  }

  private static Field field(Object object, String name) {
    Field field = ReflectionUtils.findField(object.getClass(), name);
    ReflectionUtils.makeAccessible(field);
    return field;
  }

  private static Object call(Object object, String name) {
    return ReflectionUtils.invokeMethod(
        ReflectionUtils.findMethod(object.getClass(), name), object);
  }

  private static Object disable(Object object, String setter) {
    Method method = ReflectionUtils.findMethod(object.getClass(), setter, boolean.class);
    return ReflectionUtils.invokeMethod(method, object, false);
  }
}
