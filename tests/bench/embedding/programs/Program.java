import io.grpc.CallOptions;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.InsecureServerCredentials;
import io.grpc.MethodDescriptor;
import io.grpc.ServerServiceDefinition;
import io.grpc.stub.ClientCalls;
import io.grpc.stub.ServerCalls;
import io.quorate.QuorateClient;
import io.quorate.adapter.ProviderOptions;
import io.quorate.grpc.AdmissionInterceptor;
import io.quorate.grpc.QuorateChannel;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.Scanner;
import java.util.function.IntConsumer;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;

/** Java's callers and servers for costs.py. */
@EnableAutoConfiguration
@RestController
public class Program {
  static class Bytes implements MethodDescriptor.Marshaller<byte[]> {
    @Override
    public InputStream stream(byte[] message) {
      return new ByteArrayInputStream(message);
    }

    @Override
    public byte[] parse(InputStream stream) {
      try {
        return stream.readAllBytes();
      } catch (IOException failure) {
        throw new UncheckedIOException(failure);
      }
    }
  }

  @Bean
  @LoadBalanced
  static RestClient.Builder services() {
    return RestClient.builder();
  }

  @GetMapping("/items/{id}")
  String item() {
    return "{\"id\":7}";
  }

  static ApplicationContext spring(String service, boolean isServer) {
    return SpringApplication.run(
        Program.class,
        "--quorate.enabled=" + !service.isEmpty(),
        "--quorate.registration.enabled=" + isServer,
        "--spring.application.name=" + (isServer ? service : "bench"),
        "--spring.main.web-application-type=" + (isServer ? "servlet" : "none"),
        "--server.address=127.0.0.1",
        "--server.port=0",
        "--spring.main.banner-mode=off",
        "--logging.level.root=off");
  }

  static MethodDescriptor<byte[], byte[]> check() {
    return MethodDescriptor.newBuilder(new Bytes(), new Bytes())
        .setType(MethodDescriptor.MethodType.UNARY)
        .setFullMethodName("grpc.health.v1.Health/Check")
        .build();
  }

  static IntConsumer callRestClient(String service, String url) {
    var balanced = spring(service, false).getBean(RestClient.Builder.class);
    var http = (service.isEmpty() ? RestClient.builder() : balanced).build();
    return number -> http.get().uri(url + number).retrieve().body(String.class);
  }

  static IntConsumer callGrpc(String service, String target) {
    var credentials = InsecureChannelCredentials.create();
    var builder =
        service.isEmpty()
            ? Grpc.newChannelBuilder(target, credentials)
            : new QuorateChannel(QuorateClient.builder().build(), service).builder(credentials);
    var channel = builder.build();
    var check = check();
    return number -> ClientCalls.blockingUnaryCall(channel, check, CallOptions.DEFAULT, new byte[0]);
  }

  static void serveGrpc(String service) throws IOException, InterruptedException {
    ServerCalls.UnaryMethod<byte[], byte[]> handler =
        (request, response) -> {
          response.onNext(new byte[] {8, 1});
          response.onCompleted();
        };
    var health = ServerServiceDefinition.builder("grpc.health.v1.Health");
    var builder = Grpc.newServerBuilderForPort(0, InsecureServerCredentials.create());
    builder.addService(health.addMethod(check(), ServerCalls.asyncUnaryCall(handler)).build());
    var client = service.isEmpty() ? null : QuorateClient.builder().build();
    if (client != null) {
      builder.intercept(new AdmissionInterceptor(client, service, new ProviderOptions<>()));
    }
    var server = builder.build().start();
    try (var registration = client == null ? null : client.register(service, "127.0.0.1:" + server.getPort())) {
      System.out.println("port " + server.getPort());
      server.awaitTermination();
    }
  }

  public static void main(String[] arguments) throws IOException, InterruptedException {
    boolean isGrpc = arguments[0].equals("grpc-java");
    String service = arguments[1];
    if (arguments.length == 3) {
      var call = isGrpc ? callGrpc(service, arguments[2]) : callRestClient(service, arguments[2]);
      int number = 0;
      for (var counts = new Scanner(System.in); counts.hasNextInt(); System.out.println()) {
        for (int end = number + counts.nextInt(); number < end; number++) {
          call.accept(number);
        }
      }
    } else if (isGrpc) {
      serveGrpc(service);
    } else {
      var environment = spring(service, true).getEnvironment();
      System.out.println("port " + environment.getProperty("local.server.port"));
    }
  }
}
