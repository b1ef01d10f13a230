package io.quorate.spring;

import io.quorate.CallContext;
import io.quorate.Outcome;
import io.quorate.Verdict;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.reactivestreams.Publisher;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancedExchangeFilterFunction;
import org.springframework.cloud.client.loadbalancer.reactive.LoadBalancerClientRequestTransformer;
import org.springframework.core.io.buffer.DataBuffer;
import org.springframework.http.client.reactive.ClientHttpRequest;
import org.springframework.http.client.reactive.ClientHttpRequestDecorator;
import org.springframework.web.reactive.function.client.ClientRequest;
import org.springframework.web.reactive.function.client.ClientResponse;
import org.springframework.web.reactive.function.client.ExchangeFunction;
import org.springframework.web.reactive.function.client.WebClientRequestException;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

/** Sends the requests of a {@code @LoadBalanced} {@code WebClient}. */
record ReactiveInterceptor(
    Exchanges exchanges, List<LoadBalancerClientRequestTransformer> transformers)
    implements LoadBalancedExchangeFilterFunction {
  /** How long the body of a response that is retried may take, before its connection is closed. */
  private static final Duration DRAIN_TIMEOUT = Duration.ofSeconds(1);

  @Override
  public Mono<ClientResponse> filter(ClientRequest request, ExchangeFunction next) {
    return Mono.deferContextual(
        context -> {
          Exchange exchange =
              exchanges.begin(
                  request.method().name(),
                  request.url(),
                  name -> HeaderAccess.get(request.headers(), name),
                  context.getOrDefault(CallContext.class, CallContext.current()));
          return exchange
              .firstLater(null)
              .flatMap(new Sender(exchange, request, Transports.strip(next))::send)
              .doOnDiscard(PickedInstance.class, instance -> instance.attempt().release());
        });
  }

  /** The attempts of one subscription. */
  private final class Sender {
    private final Exchange exchange;
    private final ClientRequest request;
    private final ExchangeFunction next;

    /** False once the body has turned out to be a stream, which cannot be sent again. */
    private volatile boolean repeatable = true;

    Sender(Exchange exchange, ClientRequest request, ExchangeFunction next) {
      this.exchange = exchange;
      this.request = request;
      this.next = next;
    }

    Mono<ClientResponse> send(PickedInstance instance) {
      Mono<ClientResponse> sent = Mono.defer(() -> next.exchange(direct(instance)));
      return exchange
          .attemptTimeout()
          .map(limit -> sent.timeout(limit, Mono.error(PolicyTimeoutException::new)))
          .orElse(sent)
          .map(response -> responded(instance, response))
          .onErrorResume(failure -> Mono.just(failed(instance, failure)))
          .flatMap(result -> result)
          .doFinally(signal -> instance.attempt().close());
    }

    private Mono<ClientResponse> responded(PickedInstance instance, ClientResponse response) {
      Verdict verdict =
          instance.responded(response.statusCode(), response.headers().asHttpHeaders());
      Optional<PickedInstance> retry =
          repeatable ? exchange.retry(instance, verdict) : Optional.empty();
      if (retry.isPresent()) {
        response.releaseBody().timeout(DRAIN_TIMEOUT).onErrorComplete().subscribe();
        return send(retry.get());
      }
      return Mono.just(exchange.remaining().isEmpty() ? response : limit(response));
    }

    private Mono<ClientResponse> failed(PickedInstance instance, Throwable failure) {
      // Any other error comes from the application's own filters or from encoding its body.
      if (!(failure instanceof WebClientRequestException
          || failure instanceof PolicyTimeoutException)) {
        // A filter's own timeout has waited for the instance.
        if (PickedInstance.outcomeOf(failure) != Outcome.TIMEOUT) {
          instance.attempt().release();
        }
        return Mono.error(failure);
      }
      return exchange
          .failed(instance, failure, repeatable)
          .map(this::send)
          .orElseGet(() -> Mono.error(failure));
    }

    private ClientResponse limit(ClientResponse response) {
      Mono<Long> deadline = Mono.defer(() -> Mono.delay(exchange.remaining().orElseThrow()));
      // After an error, WebClient subscribes again only to release the body.
      AtomicBoolean subscribed = new AtomicBoolean();
      return response
          .mutate()
          .body(
              body ->
                  Flux.defer(
                      () ->
                          subscribed.getAndSet(true)
                              ? body
                              : body.timeout(
                                  deadline,
                                  buffer -> deadline,
                                  Mono.error(PolicyTimeoutException::new))))
          .build();
    }

    private ClientRequest direct(PickedInstance instance) {
      ClientRequest directed =
          ClientRequest.from(request)
              .url(instance.direct(request.url()))
              .headers(instance::setHeaders)
              .body((message, context) -> request.body().insert(noticeStreams(message), context))
              .build();
      for (LoadBalancerClientRequestTransformer transformer : transformers) {
        directed = transformer.transformRequest(directed, instance);
      }
      return directed;
    }

    private ClientHttpRequest noticeStreams(ClientHttpRequest message) {
      return new ClientHttpRequestDecorator(message) {
        @Override
        public Mono<Void> writeWith(Publisher<? extends DataBuffer> body) {
          repeatable &= body instanceof Mono;
          return super.writeWith(body);
        }

        @Override
        public Mono<Void> writeAndFlushWith(
            Publisher<? extends Publisher<? extends DataBuffer>> body) {
          repeatable = false;
          return super.writeAndFlushWith(body);
        }
      };
    }
  }
}
