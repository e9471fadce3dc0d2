import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.function.Function;

/** The exchange with readers.py: a job in job.json, and the rows of each query in rows.json. */
final class Queries {
  private static final ObjectMapper JSON = new ObjectMapper();
  private static final DateTimeFormatter TIME = DateTimeFormatter.ofPattern("HH:mm:ss.SSSSSS");

  record Query(String table, List<String> columns, String where) {}

  record Job(Map<String, String> settings, List<Query> queries) {}

  static Job job() throws IOException {
    return JSON.readValue(new File("job.json"), Job.class);
  }

  static void answer(List<?> results) throws IOException {
    JSON.writeValue(new File("rows.json"), results);
  }

  /** The same form as `plain` in readers.py. `unwrap` turns an engine's own containers into maps and lists. */
  static Object plain(Object value, Function<Object, Object> unwrap) {
    return switch (unwrap.apply(value)) {
      case null -> null;
      case Map<?, ?> map -> {
        var members = new HashMap<Object, Object>();
        map.forEach((key, member) -> members.put(key, plain(member, unwrap)));
        yield members;
      }
      case Iterable<?> list -> {
        var items = new ArrayList<Object>();
        list.forEach(item -> items.add(plain(item, unwrap)));
        yield items;
      }
      case ByteBuffer buffer -> {
        var bytes = new byte[buffer.remaining()];
        buffer.duplicate().get(bytes);
        yield plain(bytes, unwrap);
      }
      case byte[] bytes -> HexFormat.of().formatHex(bytes);
      case BigDecimal decimal -> decimal.toPlainString();
      case LocalDate date -> date.toString();
      case LocalTime time -> TIME.format(time);
      case LocalDateTime time -> time.toLocalDate() + "T" + TIME.format(time);
      case Instant time -> plain(LocalDateTime.ofInstant(time, ZoneOffset.UTC), unwrap) + "+00:00";
      case OffsetDateTime time -> plain(time.toInstant(), unwrap);
      case Object other -> other;
    };
  }
}
