package driver;

import static driver.Arguments.FLAG;
import static driver.Arguments.MILLIS;
import static driver.Arguments.PATH;
import static driver.Arguments.TEXT;
import static driver.Arguments.TEXTS;

import io.quorate.ClientBuilder;
import io.quorate.Instance;
import io.quorate.QuorateClient;
import io.quorate.ServerStatus;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;

/** The ops of clients. */
final class ClientOps {
  static void open(Command c) {
    ClientBuilder builder = QuorateClient.builder();
    c.optional("endpoints", TEXTS).ifPresent(builder::endpoints);
    c.optional("namespace", TEXT).ifPresent(builder::namespace);
    c.optional("cache_dir", PATH).ifPresent(builder::cacheDir);
    c.optional("request_timeout_ms", MILLIS).ifPresent(builder::requestTimeout);
    c.optional("connect_timeout_ms", MILLIS).ifPresent(builder::connectTimeout);
    c.optional("algorithm", TEXT).ifPresent(builder::algorithm);
    c.optional("client_name", TEXT).ifPresent(builder::clientName);
    c.optional("tls_ca", PATH).ifPresent(builder::tlsCa);
    c.optional("tls_cert", PATH).ifPresent(builder::tlsCert);
    c.optional("tls_key", PATH).ifPresent(builder::tlsKey);
    c.optional("tls_server_name", TEXT).ifPresent(builder::tlsServerName);
    c.optional("credentials", PATH).ifPresent(builder::credentials);
    c.optional("user", TEXT).ifPresent(builder::user);
    c.optional("password", TEXT).ifPresent(builder::password);
    c.optional("password_file", PATH).ifPresent(builder::passwordFile);
    c.optional("token", TEXT).ifPresent(builder::token);
    c.optional("backup_endpoints", TEXTS).ifPresent(builder::backupEndpoints);
    c.optional("backup_credentials", PATH).ifPresent(builder::backupCredentials);
    c.optional("caller", TEXT).ifPresent(builder::caller);
    c.optional("zone", TEXT).ifPresent(builder::zone);
    c.optional("ignore_policies", FLAG).ifPresent(builder::ignorePolicies);
    c.optional("admit_without_policy", FLAG).ifPresent(builder::admitWithoutPolicy);
    c.chosen("balancer", TEXT).forEach(builder::balancer);
    var fixed = new LinkedHashMap<String, List<Instance>>();
    for (Arguments each : c.numbered("static")) {
      var instance = Instance.of(each.text("address"), DiscoveryOps.registerOptions(each));
      fixed.computeIfAbsent(each.text("service"), service -> new ArrayList<>()).add(instance);
    }
    fixed.forEach(builder::staticInstances);
    c.bind(builder.build());
  }

  static void connected(Command c) {
    c.call(c.client(), "connected");
  }

  static void close(Command c) {
    c.call(c.client(), "close");
  }

  static Fields metrics(Command c) {
    var fields = new Fields();
    c.client().metrics().forEach(fields::set);
    return fields;
  }

  static Fields serverStatus(Command c) {
    List<ServerStatus> servers = c.call(c.client(), "serverStatus");
    return new Fields().numbered("server", servers, Values::server);
  }
}
