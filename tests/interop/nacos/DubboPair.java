import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/** With a port, a Dubbo provider. Without one, a consumer that prints the result of each call. */
public class DubboPair {
  /** The service. */
  public interface Stock {
    String port();
  }

  public static void main(String[] arguments) throws Exception {
    var application = new ApplicationConfig(arguments.length > 1 ? "stock" : "shop");
    application.setQosEnable(false);
    var dubbo = DubboBootstrap.getInstance().application(application);
    dubbo.registry(new RegistryConfig(arguments[0]));
    if (arguments.length > 1) {
      var service = new ServiceConfig<Stock>();
      service.setInterface(Stock.class);
      service.setRef(() -> arguments[1]);
      dubbo.protocol(new ProtocolConfig("dubbo", Integer.parseInt(arguments[1])));
      dubbo.service(service).start().await();
      return;
    }
    var reference = new ReferenceConfig<Stock>();
    reference.setInterface(Stock.class);
    reference.setTimeout(30_000);
    dubbo.reference(reference).start();
    while (true) {
      System.out.println("called=" + reference.get().port());
      Thread.sleep(100);
    }
  }
}
