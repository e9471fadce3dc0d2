import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Map;
import org.apache.hadoop.conf.Configuration;
import org.apache.iceberg.MetadataColumns;
import org.apache.iceberg.catalog.TableIdentifier;
import org.apache.iceberg.data.IcebergGenerics;
import org.apache.iceberg.data.Record;
import org.apache.iceberg.expressions.Expression;
import org.apache.iceberg.expressions.Expressions;
import org.apache.iceberg.rest.RESTCatalog;

/** Answers queries with Iceberg's generic reader. */
final class IcebergReader {
  static void main() throws IOException {
    var job = Queries.job();
    var results = new ArrayList<Object>();
    try (var catalog = new RESTCatalog()) {
      catalog.setConf(new Configuration());
      catalog.initialize("lake", job.settings());
      for (var query : job.queries()) {
        var table = catalog.loadTable(TableIdentifier.of("thalweg", query.table()));
        var scan = IcebergGenerics.read(table).select(query.columns()).where(parse(query.where()));
        try (var records = scan.build()) {
          var rows = new ArrayList<Map<String, Object>>();
          records.forEach(record -> rows.add(members(record)));
          // The generic reader adds each row's position if its file has deletes.
          rows.forEach(row -> row.remove(MetadataColumns.ROW_POSITION.name()));
          results.add(Queries.plain(rows, value -> value instanceof Record record ? members(record) : value));
        }
      }
    }
    Queries.answer(results);
  }

  private static Map<String, Object> members(Record record) {
    var members = new HashMap<String, Object>();
    record.struct().fields().forEach(field -> members.put(field.name(), record.getField(field.name())));
    return members;
  }

  /** Takes `true`, `COLUMN IS NULL` and `COLUMN OPERATOR LITERAL`. */
  private static Expression parse(String where) {
    if (where.equals("true")) {
      return Expressions.alwaysTrue();
    }
    var words = where.split(" ", 3);
    return switch (words[1]) {
      case "IS" -> Expressions.isNull(words[0]);
      case "=" -> Expressions.equal(words[0], literal(words[2]));
      // Unlike SQL, Iceberg's expressions take null for the least value.
      case "<" -> Expressions.and(Expressions.notNull(words[0]), Expressions.lessThan(words[0], literal(words[2])));
      default -> throw new IllegalArgumentException(where);
    };
  }

  private static Object literal(String text) {
    if (text.startsWith("'")) {
      return text.substring(1, text.length() - 1);
    }
    if (text.contains(".")) {
      return Double.valueOf(text);
    }
    return Long.valueOf(text);
  }
}
