import java.io.File;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestHeader;
import org.springframework.web.bind.annotation.RestController;

/** A Spring Boot provider whose only tie to Quorate is the starter on its class path. */
@EnableAutoConfiguration
@RestController
public class Shop {
  @Value("${quorate.registration.version}")
  private String version;

  @GetMapping("/version")
  String version(@RequestHeader("quorate-caller") String caller) {
    return version + " " + caller;
  }

  /** Responds when the file exists, so that the test decides how long the request is in flight. */
  @GetMapping("/slow")
  String slow() throws InterruptedException {
    System.out.println("a slow request has arrived");
    while (!new File("respond").exists()) {
      Thread.sleep(10);
    }
    return "done";
  }

  /** Runs one instance of each version in the arguments; they share a JVM to save its start. */
  public static void main(String[] versions) {
    for (String version : versions) {
      SpringApplication.run(Shop.class, "--quorate.registration.version=" + version);
    }
  }
}
