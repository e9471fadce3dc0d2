import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import scala.jdk.javaapi.CollectionConverters;

/** Answers queries with Spark's SQL. */
final class SparkReader {
  static void main() throws IOException {
    var job = Queries.job();
    var builder = SparkSession.builder().master("local[1]");
    builder.config("spark.ui.enabled", false).config("spark.sql.datetime.java8API.enabled", true);
    job.settings().forEach(builder::config);

    var results = new ArrayList<Object>();
    try (var spark = builder.getOrCreate()) {
      for (var query : job.queries()) {
        var columns = String.join(", ", query.columns());
        var sql = "SELECT %s FROM lake.thalweg.%s WHERE %s".formatted(columns, query.table(), query.where());
        results.add(Queries.plain(spark.sql(sql).collectAsList(), SparkReader::unwrap));
      }
    }
    Queries.answer(results);
  }

  private static Object unwrap(Object value) {
    return switch (value) {
      case Row row -> {
        var members = new HashMap<String, Object>();
        for (var name : row.schema().fieldNames()) {
          members.put(name, row.getAs(name));
        }
        yield members;
      }
      case scala.collection.Map<?, ?> map -> CollectionConverters.asJava(map);
      case scala.collection.Seq<?> list -> CollectionConverters.asJava(list);
      case null, default -> value;
    };
  }
}
