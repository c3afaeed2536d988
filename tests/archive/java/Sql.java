import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import org.apache.spark.sql.SparkSession;

/** Runs each line of the input in Spark, and prints its rows or its error as a line of JSON. */
public class Sql {
    public static void main(String[] arguments) throws Exception {
        var spark = SparkSession.builder()
                .master("local[1]")
                .config("spark.ui.enabled", "false")
                .config("spark.driver.host", "127.0.0.1")
                .config("spark.driver.bindAddress", "127.0.0.1")
                .config("spark.sql.shuffle.partitions", "1")
                .config("spark.sql.jsonGenerator.ignoreNullFields", "false")
                .config("spark.sql.extensions", "org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions")
                .getOrCreate();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String statement; (statement = input.readLine()) != null; ) {
            try {
                var rows = spark.sql(statement).toJSON().collectAsList();
                System.out.println("{\"rows\": [" + String.join(",", rows) + "]}");
            } catch (Exception error) {
                error.printStackTrace();
                System.out.println(new ObjectMapper().writeValueAsString(Map.of("error", error.toString())));
            }
        }
    }
}
