// A Spring Boot application that serves HTTP and gRPC, and calls both through the Service's address.
// The file `fault` in the working directory decides how it responds.
package shop;

import io.grpc.*;
import io.grpc.stub.*;
import java.io.*;
import java.net.URI;
import java.net.http.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.concurrent.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.http.ResponseEntity;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestClient;

@SpringBootApplication
@RestController
public class Shop {
    static final MethodDescriptor.Marshaller<String> EMPTY = new MethodDescriptor.Marshaller<>() {
        public InputStream stream(String value) { return InputStream.nullInputStream(); }
        public String parse(InputStream stream) { return ""; }
    };
    static final MethodDescriptor<String, String> ORDER = MethodDescriptor.newBuilder(EMPTY, EMPTY)
        .setType(MethodDescriptor.MethodType.UNARY).setFullMethodName("shop.Orders/Get").build();

    @GetMapping("/orders")
    ResponseEntity<Void> orders() {
        return ResponseEntity.status(status()).build();
    }

    static void order(String request, StreamObserver<String> response) {
        switch (status()) {
            case 404 -> response.onError(Status.NOT_FOUND.asException());
            case 500 -> response.onError(Status.INTERNAL.asException());
            default -> {
                response.onNext("");
                response.onCompleted();
            }
        }
    }

    static int status() {
        try {
            var fault = Files.readString(Path.of("fault")).split(" ");
            Thread.sleep(Duration.ofSeconds(Integer.parseInt(fault[1])));
            return Integer.parseInt(fault[0]);
        } catch (IOException | InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var threads = Executors.newVirtualThreadPerTaskExecutor();
        var http = SpringApplication.run(Shop.class, arguments).getBean(RestClient.Builder.class).build();
        var service = ServerServiceDefinition.builder("shop.Orders")
            .addMethod(ORDER, ServerCalls.asyncUnaryCall(Shop::order));
        ServerBuilder.forPort(9001).executor(threads).addService(service.build()).build().start();
        var channel = ManagedChannelBuilder.forAddress("api.shop", 8001).usePlaintext().build();
        var plainHttp = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
        var request = HttpRequest.newBuilder(URI.create("http://api.shop:8000/orders")).timeout(Duration.ofSeconds(4)).build();

        while (true) {
            var deadline = CallOptions.DEFAULT.withDeadlineAfter(4, TimeUnit.SECONDS);
            threads.submit(() -> ClientCalls.blockingUnaryCall(channel, ORDER, deadline, ""));
            threads.submit(() -> http.get().uri("http://api.shop.svc.cluster.local:8000/orders").retrieve().toBodilessEntity());
            threads.submit(() -> plainHttp.send(request, HttpResponse.BodyHandlers.discarding()));
            Thread.sleep(250);
        }
    }
}
