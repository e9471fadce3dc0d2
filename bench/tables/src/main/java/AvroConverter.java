import java.io.IOException;
import java.util.Date;
import java.util.Map;
import org.apache.avro.LogicalTypes;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.generic.GenericRecord;
import org.apache.avro.io.BinaryDecoder;
import org.apache.avro.io.DecoderFactory;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaAndValue;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.storage.Converter;

/**
 * Reads flat Avro records of one schema, in Confluent's framing.
 *
 * <p>Confluent's converter is not in Maven Central. This one also goes through a GenericRecord to a Struct, but looks
 * up no schemas, which favours the sink.
 */
public final class AvroConverter implements Converter {
    private static final int FRAMING_BYTES = 5;

    private GenericDatumReader<GenericRecord> reader;
    private BinaryDecoder decoder;
    private Schema schema;

    @Override
    public void configure(Map<String, ?> settings, boolean isKey) {
        var avro = new org.apache.avro.Schema.Parser().parse((String) settings.get("schema"));
        reader = new GenericDatumReader<>(avro);

        var struct = SchemaBuilder.struct();
        for (var field : avro.getFields()) {
            struct.field(field.name(), typeOf(field.schema()).build());
        }
        schema = struct.build();
    }

    private static SchemaBuilder typeOf(org.apache.avro.Schema avro) {
        return switch (avro.getType()) {
            case BOOLEAN -> SchemaBuilder.bool();
            case INT -> SchemaBuilder.int32();
            case LONG -> avro.getLogicalType() instanceof LogicalTypes.TimestampMillis
                    ? Timestamp.builder()
                    : SchemaBuilder.int64();
            case DOUBLE -> SchemaBuilder.float64();
            case STRING, ENUM -> SchemaBuilder.string();
            case UNION -> typeOf(avro.getTypes().getLast()).optional();
            default -> throw new DataException("unsupported type " + avro);
        };
    }

    @Override
    public SchemaAndValue toConnectData(String topic, byte[] bytes) {
        decoder = DecoderFactory.get().binaryDecoder(bytes, FRAMING_BYTES, bytes.length - FRAMING_BYTES, decoder);
        GenericRecord record;
        try {
            record = reader.read(null, decoder);
        } catch (IOException error) {
            throw new DataException(error);
        }

        var struct = new Struct(schema);
        for (var field : schema.fields()) {
            struct.put(field, valueOf(field.schema(), record.get(field.index())));
        }
        return new SchemaAndValue(schema, struct);
    }

    private static Object valueOf(Schema type, Object value) {
        if (value != null && type.type() == Schema.Type.STRING) {
            return value.toString();
        }
        if (value instanceof Long milliseconds && Timestamp.LOGICAL_NAME.equals(type.name())) {
            return new Date(milliseconds);
        }
        return value;
    }

    @Override
    public byte[] fromConnectData(String topic, Schema type, Object value) {
        throw new UnsupportedOperationException("the converter is for sinks");
    }
}
