import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.concurrent.locks.LockSupport;
import org.postgresql.PGConnection;

/** pgJDBC with HikariCP; `run` describes the sessions. */
public class Shop {
    static final String URL = System.getenv("JDBC");
    static final HikariDataSource POOL = new HikariDataSource();

    interface Work {
        void run(String session) throws SQLException;
    }

    public static void main(String[] arguments) {
        POOL.setJdbcUrl(URL);
        if (System.getenv("HIKARI") != null) {
            POOL.setConnectionTimeout(Long.parseLong(System.getenv("HIKARI").replace("connectionTimeout=", "")));
        }
        repeat("short1", Shop::shortStatement);
        repeat("short2", Shop::shortStatement);
        repeat("long", Shop::longStatements);
        if (System.getenv("CHANNEL") != null) {
            repeat("listen", Shop::listen);
        }
    }

    static void tell(String session, String text) {
        System.out.print("pgjdbc/" + session + " " + text.replace('\n', ' ') + "\n");
    }

    static void call(String session, Connection connection) throws SQLException {
        try (var statement = connection.prepareStatement("select " + System.getenv("FUNCTION") + "(?)")) {
            statement.setInt(1, 1);
            var rows = statement.executeQuery();
            rows.next();
            tell(session, "ok " + rows.getString(1));
        }
    }

    static void shortStatement(String session) throws SQLException {
        try (var connection = POOL.getConnection()) {
            call(session, connection);
        }
    }

    static void longStatements(String session) throws SQLException {
        try (var connection = POOL.getConnection(); var statement = connection.createStatement()) {
            while (true) {
                call(session, connection);
                statement.execute("select pg_sleep(" + System.getenv("LONG_SECONDS") + ")");
            }
        }
    }

    static void listen(String session) throws SQLException {
        try (var connection = DriverManager.getConnection(URL); var statement = connection.createStatement()) {
            statement.execute("listen " + System.getenv("CHANNEL"));
            while (true) {
                for (var notification : connection.unwrap(PGConnection.class).getNotifications(0)) {
                    tell(session, "ok " + notification.getParameter());
                }
            }
        }
    }

    static void repeat(String session, Work work) {
        new Thread(() -> {
            while (true) {
                try {
                    work.run(session);
                } catch (SQLException error) {
                    tell(session, "error " + error.getSQLState() + " " + error.getMessage());
                }
                LockSupport.parkNanos(100_000_000);
            }
        }).start();
    }
}
