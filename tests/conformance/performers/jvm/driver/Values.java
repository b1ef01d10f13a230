package driver;

import io.quorate.ConfigSnapshot;
import io.quorate.DeleteResult;
import io.quorate.Freshness;
import io.quorate.Instance;
import io.quorate.KeyEvent;
import io.quorate.KeyValue;
import io.quorate.Leader;
import io.quorate.OpResult;
import io.quorate.PutResult;
import io.quorate.QueueItem;
import io.quorate.RangeResult;
import io.quorate.ServerStatus;
import io.quorate.ServiceEvent;
import io.quorate.ServiceSummary;
import io.quorate.ServiceView;
import io.quorate.TxnResult;
import io.quorate.WatchBatch;
import java.util.Locale;

/** Converts the SDK's results to response fields. */
final class Values {
  static Fields server(ServerStatus server) {
    var fields =
        new Fields()
            .set("address", server.address())
            .set("backup", server.backup())
            .set("active", server.active())
            .set("error", server.error().map(Throwable::getMessage));
    server
        .info()
        .ifPresent(
            info ->
                fields
                    .set("version", info.version())
                    .set("leader", Long.toUnsignedString(info.leader()))
                    .set("term", info.term())
                    .set("revision", info.revision()));
    return fields;
  }

  static Fields summary(ServiceSummary service) {
    return new Fields()
        .set("namespace", service.namespace())
        .set("name", service.service())
        .set("instances", service.instances())
        .set("up", service.up())
        .set("out_of_service", service.outOfService());
  }

  static Fields view(ServiceView view) {
    return freshness(view.freshness())
        .set("instances", view.instances().size())
        .numbered("instance", view.instances(), Values::instance);
  }

  private static Fields freshness(Freshness freshness) {
    return new Fields()
        .set("state", freshness.state())
        .set("complete", freshness.complete())
        .set("revision", freshness.revision());
  }

  private static Fields instance(Instance instance) {
    var fields =
        new Fields()
            .set("id", instance.id())
            .set("address", instance.address())
            .set("weight", instance.weight())
            .set("zone", instance.zone())
            .set("version", instance.version())
            .set("status", instance.status())
            .set("ttl_ms", instance.ttl())
            .set("revision", instance.revision());
    instance.metadata().forEach((key, value) -> fields.set("metadata." + key, value));
    return fields;
  }

  static Fields keyValue(KeyValue kv) {
    return new Fields()
        .set("key", kv.key())
        .set("value", kv.value())
        .set("version", kv.version())
        .set("create_revision", kv.createRevision())
        .set("mod_revision", kv.modRevision())
        .set("lease", kv.lease());
  }

  static Fields result(OpResult result) {
    var fields = new Fields();
    if (result instanceof PutResult put) {
      return fields
          .set("revision", put.revision())
          .set("previous", put.previous().map(KeyValue::value));
    }
    if (result instanceof RangeResult range) {
      fields.set("count", range.count()).set("more", range.more()).set("kvs", range.kvs().size());
      return fields.numbered("kv", range.kvs(), Values::keyValue);
    }
    if (result instanceof TxnResult txn) {
      fields.set("succeeded", txn.succeeded()).set("results", txn.results().size());
      return fields.numbered("result", txn.results(), each -> result(each).set("kind", kind(each)));
    }
    return fields.set("deleted", ((DeleteResult) result).deleted());
  }

  private static String kind(OpResult result) {
    return result.getClass().getSimpleName().replace("Result", "").toLowerCase(Locale.ROOT);
  }

  static Fields leader(Leader leader) {
    return new Fields()
        .set("value", leader.value())
        .set("key", leader.key())
        .set("token", leader.token());
  }

  static Fields item(Fields fields, QueueItem item) {
    return fields
        .set("value", item.value())
        .set("name", item.name())
        .set("priority", item.priority())
        .set("deliveries", item.deliveries())
        .set("last_error", item.lastError());
  }

  static Fields snapshot(ConfigSnapshot snapshot) {
    var fields =
        new Fields().set("revision", snapshot.revision()).set("values", snapshot.values().size());
    snapshot.values().forEach((key, value) -> fields.set("value." + key, value));
    return fields;
  }

  static Fields streamItem(Object item) {
    if (item instanceof WatchBatch batch) {
      return new Fields()
          .set("revision", batch.revision())
          .set("events", batch.events().size())
          .numbered("event", batch.events(), Values::keyEvent);
    }
    if (item instanceof ServiceEvent event) {
      return serviceEvent(event).set("kind", event.kind());
    }
    return item instanceof Leader leader ? leader(leader) : snapshot((ConfigSnapshot) item);
  }

  private static Fields keyEvent(KeyEvent event) {
    KeyValue kv = event.kv();
    Fields fields =
        event.kind() == KeyEvent.Kind.PUT
            ? keyValue(kv)
            : new Fields().set("key", kv.key()).set("mod_revision", kv.modRevision());
    return fields.set("kind", event.kind()).set("previous", event.previous().map(KeyValue::value));
  }

  private static Fields serviceEvent(ServiceEvent event) {
    return switch (event.kind()) {
      case STATE -> freshness(event.view().freshness());
      case SNAPSHOT, RESYNC -> view(event.view());
      case CHANGED ->
          view(event.view())
              .set("added", event.added().stream().map(Instance::id).toList())
              .set("updated", event.updated().stream().map(Instance::id).toList())
              .set("removed", event.removed().stream().map(each -> each.instance().id()).toList())
              .set(
                  "reasons",
                  event.removed().stream()
                      .map(each -> each.reason().map(String::valueOf).orElse("none"))
                      .toList());
    };
  }
}
