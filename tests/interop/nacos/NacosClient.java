import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import java.util.Properties;

/** The scenario of tests/frontends/nacos_scenario.py, for Nacos's Java clients. */
public class NacosClient {
  public static void main(String[] arguments) throws Exception {
    var settings = new Properties();
    settings.put("serverAddr", arguments[0]);
    settings.put("username", arguments[1]);
    settings.put("password", arguments[2]);
    var naming = NacosFactory.createNamingService(settings);
    var configs = NacosFactory.createConfigService(settings);
    naming.registerInstance("shop", "127.0.0.1", 7);
    naming.subscribe(
        "stock",
        event -> {
          var all = ((NamingEvent) event).getInstances().stream();
          var ports = all.filter(one -> one.isHealthy()).map(one -> "" + one.getPort()).sorted();
          System.out.println("stock=" + String.join(",", ports.toList()));
        });
    System.out.println("config=" + configs.getConfig("shop.properties", "DEFAULT_GROUP", 10_000));
    configs.addListener(
        "shop.properties",
        "DEFAULT_GROUP",
        new AbstractListener() {
          @Override
          public void receiveConfigInfo(String content) {
            System.out.println("config=" + content);
          }
        });
    configs.publishConfig("note", "G1", "größe 100%");
    Thread.currentThread().join();
  }
}
