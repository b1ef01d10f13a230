package io.quorate;

import io.quorate.internal.RawView;
import java.time.Duration;
import java.util.List;

/**
 * The instances of a service, as this client knows them.
 *
 * @param namespace the service's namespace
 * @param service the service's name
 * @param instances all instances, sorted by id, including those that are not up
 * @param freshness how current they are
 */
public record ServiceView(
    String namespace, String service, List<Instance> instances, Freshness freshness) {

  static ServiceView from(RawView raw) {
    var freshness =
        new Freshness(
            Names.parse(CacheState.class, raw.getState()),
            raw.getEpoch(),
            raw.getRevision(),
            Duration.ofNanos(raw.getAge()),
            raw.getComplete());
    return new ServiceView(
        raw.getNamespace(), raw.getService(), Instance.from(raw.getInstances()), freshness);
  }
}
