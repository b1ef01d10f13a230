package driver;

import static driver.Arguments.INT;
import static driver.Arguments.MILLIS;
import static driver.Arguments.TEXT;
import static driver.Arguments.constant;

import io.quorate.InstanceStatus;
import io.quorate.InstanceUpdate;
import io.quorate.RegisterOptions;
import io.quorate.Registration;
import io.quorate.ServiceSummary;
import java.util.List;

/** The ops of registrations and discovery. */
final class DiscoveryOps {
  static RegisterOptions registerOptions(Arguments a) {
    var options = new RegisterOptions().metadata(a.chosen("metadata", TEXT));
    a.optional("id", TEXT).ifPresent(options::id);
    a.optional("weight", INT).ifPresent(options::weight);
    a.optional("zone", TEXT).ifPresent(options::zone);
    a.optional("version", TEXT).ifPresent(options::version);
    a.optional("status", constant(InstanceStatus.class)).ifPresent(options::status);
    a.optional("ttl_ms", MILLIS).ifPresent(options::ttl);
    return options;
  }

  static Fields register(Command c) {
    Registration registration =
        c.call(c.writer(), "register", c.text("service"), c.text("address"), registerOptions(c));
    c.bind(registration);
    return new Fields().set("id", registration.id()).set("revision", registration.revision());
  }

  static Fields registration(Command c) {
    var registration = c.named("registration", Registration.class);
    return new Fields()
        .set("id", registration.id())
        .set("namespace", registration.namespace())
        .set("service", registration.service())
        .set("revision", registration.revision())
        .set("evicted", registration.evicted());
  }

  static Fields update(Command c) {
    var registration = c.named("registration", Registration.class);
    var update = new InstanceUpdate();
    c.optional("status", constant(InstanceStatus.class)).ifPresent(update::status);
    c.optional("weight", INT).ifPresent(update::weight);
    var metadata = c.chosen("metadata", TEXT);
    c.call(registration, "update", metadata.isEmpty() ? update : update.metadata(metadata));
    return new Fields().set("revision", registration.revision());
  }

  static void deregister(Command c) {
    c.call(c.named("registration", Registration.class), "deregister");
  }

  static Fields discover(Command c) {
    return Values.view(c.call(c.client(), "discover", c.text("service"), c.timeout()));
  }

  static Fields view(Command c) {
    return Fields.orNone(c.client().service(c.text("service")).view(), Values::view);
  }

  static Fields listServices(Command c) {
    List<ServiceSummary> services =
        c.call(c.client(), "listServices", c.optional("namespace", TEXT).orElse(null));
    return new Fields()
        .set("services", services.size())
        .numbered("service", services, Values::summary);
  }
}
