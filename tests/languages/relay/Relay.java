import java.util.Map;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.http.HttpMethod;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.ResourceAccessException;
import org.springframework.web.client.RestClient;

/** The relay in Java: see test_relays.py. */
@EnableAutoConfiguration
@Import(Relay.Clients.class)
@RestController
public class Relay {
  static class Clients {
    @Bean
    @LoadBalanced
    RestClient.Builder services() {
      return RestClient.builder();
    }
  }

  @Autowired private RestClient.Builder services;

  @GetMapping("/**")
  ResponseEntity<String> respond(@RequestHeader Map<String, String> headers) {
    var response = ResponseEntity.status(Integer.parseInt(headers.getOrDefault("x-status", "200")));
    if (headers.containsKey("x-mark")) {
      response.header("quorate-refused", headers.get("x-mark"));
    }
    return response.body(relay(headers));
  }

  private String relay(Map<String, String> headers) {
    if (!headers.containsKey("x-call")) {
      return headers.getOrDefault("quorate-caller", "");
    }
    String[] call = headers.get("x-call").split(" ");
    var request = services.build().method(HttpMethod.valueOf(call[0])).uri(call[1]);
    if (headers.containsKey("x-own-user")) {
      request.header("x-user", headers.get("x-own-user"));
    }
    try {
      return request.exchange((sent, response) -> "" + response.getStatusCode().value());
    } catch (ResourceAccessException failure) {
      return "error";
    }
  }

  public static void main(String[] arguments) {
    var environment = SpringApplication.run(Relay.class, arguments).getEnvironment();
    System.out.println("relay on port " + environment.getProperty("local.server.port") + ".");
  }
}
