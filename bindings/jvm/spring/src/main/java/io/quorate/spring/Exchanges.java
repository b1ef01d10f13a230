package io.quorate.spring;

import io.quorate.CallContext;
import io.quorate.ErrorCode;
import io.quorate.QuorateException;
import io.quorate.Service;
import io.quorate.adapter.Caller;
import io.quorate.adapter.Headers;
import java.net.URI;
import org.jspecify.annotations.Nullable;
import org.springframework.util.ConcurrentLruCache;

/** Begins the requests of all of Spring's clients. */
final class Exchanges {
  private static final int MAX_CACHED_HOSTS = 1024;

  private final Caller caller;

  /** A handle is a native object, which is too expensive to create for each request. */
  private final ConcurrentLruCache<String, Service> hosts;

  Exchanges(Caller caller) {
    this.caller = caller;
    hosts = new ConcurrentLruCache<>(MAX_CACHED_HOSTS, caller.client()::service);
  }

  /** A request to the service that is the URL's host. */
  Exchange begin(String method, URI url, Headers headers, CallContext context) {
    return begin(url.getHost(), method, url, headers, context);
  }

  /** {@code host} names the service, in any letter case. */
  Exchange begin(
      @Nullable String host, String method, URI url, Headers headers, CallContext context) {
    if (host == null) {
      throw QuorateException.of(
          ErrorCode.INVALID_ARGUMENT,
          "the URL of a load-balanced request needs a service's name as its host, as in"
              + " http://shop/items; java.net.URI allows no underscore in a host");
    }
    return new Exchange(caller, hosts.get(host), method, url, headers, context);
  }
}
