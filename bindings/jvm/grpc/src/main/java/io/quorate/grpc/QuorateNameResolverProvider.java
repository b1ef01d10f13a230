package io.quorate.grpc;

import io.grpc.NameResolver;
import io.grpc.NameResolverProvider;
import io.quorate.QuorateClient;
import java.net.URI;
import org.jspecify.annotations.Nullable;

/** Resolves the targets of {@link QuorateChannel}. grpc-java loads it as a service provider. */
public final class QuorateNameResolverProvider extends NameResolverProvider {
  static final String SCHEME = "quorate";
  static final NameResolver.Args.Key<QuorateClient> CLIENT = NameResolver.Args.Key.create(SCHEME);

  /** For {@link java.util.ServiceLoader}. */
  public QuorateNameResolverProvider() {}

  @Override
  public @Nullable NameResolver newNameResolver(URI target, NameResolver.Args args) {
    if (!SCHEME.equals(target.getScheme())) {
      return null;
    }
    QuorateClient client = args.getArg(CLIENT);
    String path = target.getPath();
    if (client == null || path == null || path.length() < 2) {
      throw new IllegalArgumentException(
          "cannot resolve "
              + target
              + ": build the channel with new QuorateChannel(client, service).builder(credentials)");
    }
    return new ServiceResolver(client, path.substring(1), args);
  }

  @Override
  public String getDefaultScheme() {
    return SCHEME;
  }

  @Override
  protected boolean isAvailable() {
    return true;
  }

  /** Below DNS, which stays the resolver of targets without a scheme. */
  @Override
  protected int priority() {
    return 4;
  }
}
