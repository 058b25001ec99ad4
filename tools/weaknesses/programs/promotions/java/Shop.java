import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.sql.SQLException;
import java.util.concurrent.Executors;

/** Writes once per request with HikariCP. With ADVISED, it follows our advice on demotions. */
public class Shop {
    private static final HikariDataSource POOL = new HikariDataSource();

    public static void main(String[] arguments) throws IOException {
        var url = URI.create(System.getenv("DATABASE_URL"));
        var login = url.getUserInfo().split(":");
        var options = System.getenv("ADVISED") == null ? "" : "?targetServerType=primary";
        POOL.setJdbcUrl("jdbc:postgresql://" + url.getHost() + ":" + url.getPort() + url.getPath() + options);
        POOL.setUsername(login[0]);
        POOL.setPassword(login[1]);

        var server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(System.getenv("PORT"))), 0);
        server.setExecutor(Executors.newCachedThreadPool());
        server.createContext("/orders", Shop::order);
        server.start();
    }

    private static void order(HttpExchange exchange) throws IOException {
        exchange.getRequestBody().readAllBytes();
        int status = 200;
        try (var connection = POOL.getConnection(); var statement = connection.createStatement()) {
            statement.executeUpdate("INSERT INTO orders (item) VALUES ('tea')");
        } catch (SQLException error) {
            System.err.println("write failed: " + error.getMessage());
            status = 500;
        }
        exchange.sendResponseHeaders(status, -1);
        exchange.close();
    }
}
