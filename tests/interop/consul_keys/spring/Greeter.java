package greeter;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A Spring Cloud application that returns two properties from Consul's keys. */
@SpringBootApplication
public class Greeter {
  public static void main(String[] arguments) {
    SpringApplication.run(Greeter.class, arguments);
  }

  @RestController
  record Greetings(Environment environment) {
    @GetMapping("/greeting")
    String greeting() {
      return environment.getProperty("greeting.word") + " " + environment.getProperty("audience");
    }
  }
}
