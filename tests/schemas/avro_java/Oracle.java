import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/**
 * Apache Avro's answers about schemas: java Oracle.java QUESTIONS ANSWERS. Each line of the files is a case in JSON.
 *
 * <p>A question is [references, old, new]. Its answer is [[old texts, new texts], [backward, forward]], or null.
 */
public class Oracle {
  record Parsed(Schema schema, List<Schema> references) {}

  /** The library cannot check a default whose type is not yet defined to its end. */
  static class Undecided extends Exception {}

  public static void main(String[] arguments) throws Exception {
    var json = new ObjectMapper();
    try (var answers = Files.newBufferedWriter(Path.of(arguments[1]))) {
      for (String line : Files.readAllLines(Path.of(arguments[0]))) {
        var question = json.readTree(line);
        var references = json.treeToValue(question.get(0), String[].class);
        var answer = answer(references, question.get(1).asText(), question.get(2).asText());
        answers.write(json.writeValueAsString(answer) + "\n");
      }
    }
  }

  static List<?> answer(String[] references, String oldText, String newText) {
    try {
      Parsed old = parse(references, oldText), next = parse(references, newText);
      return List.of(Arrays.asList(texts(old), texts(next)), List.of(reasons(next, old), reasons(old, next)));
    } catch (Undecided undecided) {
      return null;
    }
  }

  /** Null for an invalid schema. */
  static Parsed parse(String[] references, String text) throws Undecided {
    var parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR).setValidateDefaults(true);
    try {
      var parsed = new ArrayList<Schema>();
      for (String reference : references) {
        parsed.add(parser.parse(reference));
      }
      return new Parsed(parser.parse(text), parsed);
    } catch (RuntimeException invalid) {
      String message = String.valueOf(invalid.getMessage());
      if (message.equals("Schema fields not set yet") || message.matches("(?s)Invalid default.*UnresolvedSchema.*")) {
        throw new Undecided();
      }
      return null;
    }
  }

  /** The text that only names the references, and the text that defines them. */
  @SuppressWarnings("deprecation")
  static List<String> texts(Parsed one) {
    return one == null ? null : List.of(one.schema.toString(one.references, false), one.schema.toString());
  }

  static List<String> reasons(Parsed reader, Parsed writer) {
    if (reader == null || writer == null) {
      return List.of();
    }
    try {
      var result = SchemaCompatibility.checkReaderWriterCompatibility(reader.schema, writer.schema).getResult();
      return result.getIncompatibilities().stream().map(reason -> reason.getType().name()).toList();
    } catch (RuntimeException ambiguous) {
      // The library throws if a field's name and aliases fit several of the writer's fields.
      return List.of("AMBIGUOUS_ALIAS");
    }
  }
}
