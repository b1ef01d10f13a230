import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

/** The service of restarts.py. It has no code for its shutdown. */
@EnableAutoConfiguration
@RestController
public class Orders {
  @PostMapping("/orders")
  String order(@RequestBody String order) {
    return ProcessHandle.current().pid() + " " + order;
  }

  public static void main(String[] arguments) {
    SpringApplication.run(Orders.class, arguments);
  }
}
