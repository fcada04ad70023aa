import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import com.zaxxer.hikari.HikariDataSource;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.SQLException;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.ReentrantLock;

/** The service `pricing`. Its arguments are its port and the number of the instance. */
public final class Pricing {
  private static final ReentrantLock PRICE_LIST = new ReentrantLock(true);
  private static final HikariDataSource POOL = new HikariDataSource();

  public static void main(String[] arguments) throws IOException, InterruptedException {
    POOL.setJdbcUrl("jdbc:h2:mem:prices;INIT=CREATE TABLE IF NOT EXISTS prices AS SELECT x AS id FROM SYSTEM_RANGE(1, 200)");
    HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(arguments[0])), 0);
    server.createContext("/price", Pricing::price);
    server.setExecutor(Executors.newFixedThreadPool(8));
    server.start();
    while (true) {
      if (arguments[1].equals("2") && hasFault("lock")) {
        PRICE_LIST.lock();
        Thread.sleep(900);
        PRICE_LIST.unlock();
      }
      Thread.sleep(600);
    }
  }

  private static boolean hasFault(String name) {
    return Files.exists(Path.of("fault-" + name));
  }

  private static void price(HttpExchange exchange) throws IOException {
    PRICE_LIST.lock();
    PRICE_LIST.unlock();
    int status;
    try (var connection = POOL.getConnection();
        var statement = connection.prepareStatement("SELECT sum(id) FROM prices");
        var rows = statement.executeQuery()) {
      status = !rows.next() || (hasFault("errors") && Math.random() < 0.2) ? 500 : 200;
    } catch (SQLException error) {
      status = 500;
    }
    exchange.sendResponseHeaders(status, -1);
    exchange.close();
  }
}
