package shop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/** A Spring Cloud application for any registry. It calls other services by their names. */
@SpringBootApplication
public class Shop {
  public static void main(String[] arguments) {
    SpringApplication.run(Shop.class, arguments);
  }

  @Bean
  @LoadBalanced
  RestTemplate balanced() {
    return new RestTemplate();
  }

  @RestController
  record Routes(RestTemplate balanced, Environment environment) {
    @GetMapping("/")
    String name() {
      return environment.getProperty("spring.application.name");
    }

    @GetMapping("/call/{service}")
    String call(@PathVariable String service) {
      return balanced.getForObject("http://" + service + "/", String.class);
    }

    @GetMapping("/property/{name}")
    String property(@PathVariable String name) {
      return environment.getProperty(name, "");
    }
  }
}
