import com.fasterxml.jackson.databind.ObjectMapper;
import io.apicurio.registry.utils.converter.avro.AvroData;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.errors.RetriableException;
import org.apache.kafka.connect.storage.Converter;

/**
 * Stands in for Confluent's converter, which is not in Maven Central. Apicurio's copy of Confluent's AvroData maps the
 * schemas and the values. This class only registers the schemas and writes Confluent's wire format.
 */
public final class AvroConverter implements Converter {
  private static final ObjectMapper JSON = new ObjectMapper();
  private final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
  private final AvroData data = new AvroData(100);
  private final Map<String, Integer> ids = new HashMap<>();
  private String registry;
  private String suffix;

  @Override
  public void configure(Map<String, ?> settings, boolean isKey) {
    registry = (String) settings.get("schema.registry.url");
    suffix = isKey ? "-key" : "-value";
  }

  @Override
  public ConfigDef config() {
    return new ConfigDef();
  }

  @Override
  public byte[] fromConnectData(String topic, Schema schema, Object value) {
    if (value == null) {
      return null;
    }
    var avro = data.fromConnectSchema(schema);
    var bytes = new ByteArrayOutputStream();
    try {
      bytes.write(ByteBuffer.allocate(5).put((byte) 0).putInt(register(topic + suffix, avro.toString())).array());
      var encoder = EncoderFactory.get().directBinaryEncoder(bytes, null);
      new GenericDatumWriter<>(avro).write(data.fromConnectData(schema, value), encoder);
    } catch (IOException | InterruptedException error) {
      throw new RetriableException(error);
    }
    return bytes.toByteArray();
  }

  @Override
  public SchemaAndValue toConnectData(String topic, byte[] value) {
    throw new UnsupportedOperationException("only for sources");
  }

  private int register(String subject, String schema) throws IOException, InterruptedException {
    if (ids.get(subject + schema) instanceof Integer id) {
      return id;
    }
    var request = HttpRequest.newBuilder(URI.create(registry + "/subjects/" + subject + "/versions"))
        .timeout(Duration.ofSeconds(30))
        .header("Content-Type", "application/json")
        .POST(HttpRequest.BodyPublishers.ofString(JSON.writeValueAsString(Map.of("schema", schema))));
    var response = http.send(request.build(), HttpResponse.BodyHandlers.ofString());
    if (response.statusCode() >= 500) {
      throw new IOException(response.body());
    }
    if (response.statusCode() != 200) {
      throw new DataException(response.body());
    }

    int id = JSON.readTree(response.body()).get("id").asInt();
    ids.put(subject + schema, id);
    return id;
  }
}
