import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.UUID;

/** PostgreSQL's JDBC driver. */
public class Jdbc {
    public static void main(String[] arguments) throws SQLException {
        var env = System.getenv();
        var url = "jdbc:postgresql://" + env.get("PGHOST") + ":" + env.get("PGPORT") + "/" + env.get("PGDATABASE");
        try (var connection = DriverManager.getConnection(url, env.get("PGUSER"), env.get("PGPASSWORD"))) {
            connection.createStatement().execute("CREATE TABLE t (id serial PRIMARY KEY, name varchar(9) NOT NULL, at time(3))");
            values(connection);
            batchesAndPortals(connection);
            metadata(connection);
        }
    }

    /** After five runs the driver names the statement and takes binary. */
    static void values(Connection connection) throws SQLException {
        var moment = OffsetDateTime.parse("2024-02-29T01:02:03.456Z");
        for (var value : List.of(7, 1L << 40, 1.5, true, "a'b", new BigDecimal("-12.340"), new UUID(1, 2), moment, moment.toLocalDate())) {
            var echo = connection.prepareStatement("SELECT ?, ? AS " + value.getClass().getSimpleName());
            for (int run = 0; run < 8; run++) {
                echo.setObject(1, value);
                echo.setObject(2, new int[] {run});
                var row = echo.executeQuery();
                row.next();
                check(row.getObject(1, value.getClass()), value);
                check(row.getArray(2).getArray(), new Integer[] {run});
            }
        }
    }

    static void batchesAndPortals(Connection connection) throws SQLException {
        connection.setAutoCommit(false);
        var insert = connection.prepareStatement("INSERT INTO t (name) VALUES (?)", Statement.RETURN_GENERATED_KEYS);
        for (var name : List.of("a", "b", "c")) {
            insert.setString(1, name);
            insert.addBatch();
        }
        check(insert.executeBatch(), new int[] {1, 1, 1});
        check(column(insert.getGeneratedKeys(), "id"), "1 2 3");
        var query = connection.createStatement(ResultSet.TYPE_FORWARD_ONLY, ResultSet.CONCUR_UPDATABLE);
        query.setFetchSize(2);
        for (var rows = query.executeQuery("SELECT id, name FROM t ORDER BY id"); rows.next(); ) {
            rows.updateString("name", rows.getString("name").repeat(2));
            rows.updateRow();
        }
        connection.commit();
        check(column(query.executeQuery("SELECT name FROM t ORDER BY id"), "name"), "aa bb cc");
    }

    static void metadata(Connection connection) throws SQLException {
        var database = connection.getMetaData();
        check(column(database.getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME"), "t");
        check(column(database.getColumns(null, "public", "t", "%"), "TYPE_NAME"), "serial varchar time");
        check(column(database.getPrimaryKeys(null, "public", "t"), "COLUMN_NAME"), "id");
        var columns = connection.prepareStatement("SELECT * FROM t").getMetaData();
        check(columns.getTableName(1), "t");
        check(columns.isAutoIncrement(1), true);
        check(columns.isNullable(2), ResultSetMetaData.columnNoNulls);
        check(columns.getScale(3), 3);
    }

    static String column(ResultSet rows, String name) throws SQLException {
        var values = new ArrayList<String>();
        while (rows.next()) {
            values.add(rows.getString(name));
        }
        return String.join(" ", values);
    }

    static void check(Object found, Object expected) {
        if (!Objects.deepEquals(found, expected)) {
            throw new AssertionError(found + " instead of " + expected);
        }
    }
}
