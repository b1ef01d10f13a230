package io.quorate;

import io.quorate.internal.RawClient;
import io.quorate.internal.Value;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/** The leadership of an {@link Election}. Closing it resigns. */
public final class Leadership extends Guard {
  Leadership(RawClient client, Value value) {
    super(client, value);
  }

  /** The election's name. */
  public String name() {
    return name;
  }

  /**
   * Changes the value that others see.
   *
   * @throws LockLostException if this is no longer the leader
   */
  public void proclaim(String value) {
    proclaimOp(() -> Bytes.of(value, "value")).await();
  }

  /** The asynchronous form of {@link #proclaim(String)}. */
  public CompletableFuture<Void> proclaimAsync(String value) {
    return proclaimOp(() -> Bytes.of(value, "value")).future();
  }

  /** Like {@link #proclaim(String)}, with a binary value. */
  public void proclaim(Bytes value) {
    proclaimOp(() -> value).await();
  }

  /** The asynchronous form of {@link #proclaim(Bytes)}. */
  public CompletableFuture<Void> proclaimAsync(Bytes value) {
    return proclaimOp(() -> value).future();
  }

  Pending<Void> proclaimOp(Supplier<Bytes> value) {
    return Pending.of(() -> raw.proclaim(Bytes.array(value.get(), "value")));
  }

  /**
   * Lets the next candidate lead, also on an interrupted thread. A second call does nothing.
   *
   * @throws LockLostException if leadership was lost before
   */
  public void resign() {
    releaseOp().awaitUninterruptibly();
  }

  /** The asynchronous form of {@link #resign()}. */
  public CompletableFuture<Void> resignAsync() {
    return releaseOp().future();
  }

  /** Registers an instance that stays registered only while this leadership is held. */
  public Registration register(String service, String address) {
    return registerOp(service, address, new RegisterOptions()).await();
  }

  /** The asynchronous form of {@link #register(String, String)}. */
  public CompletableFuture<Registration> registerAsync(String service, String address) {
    return registerOp(service, address, new RegisterOptions()).future();
  }

  /** Like {@link #register(String, String)}, with options. */
  public Registration register(String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).await();
  }

  /** The asynchronous form of {@link #register(String, String, RegisterOptions)}. */
  public CompletableFuture<Registration> registerAsync(
      String service, String address, RegisterOptions options) {
    return registerOp(service, address, options).future();
  }

  Pending<Registration> registerOp(String service, String address, RegisterOptions options) {
    return Pending.of(
        () -> raw.register(service, options.instance(address).raw()), Registration::new);
  }
}
