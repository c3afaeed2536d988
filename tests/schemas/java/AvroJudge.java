import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

/** Answers the questions of judge.rs with Apache Avro, set up as a registry does for new schemas. */
public class AvroJudge {
    public static void main(String[] arguments) throws Exception {
        var mapper = new ObjectMapper();
        var pairs = mapper.readerFor(JsonNode.class).<JsonNode>readValues(System.in);
        while (pairs.hasNext()) {
            JsonNode pair = pairs.next();
            ObjectNode result = mapper.createObjectNode();
            Schema before = parse(pair, "old", result.putObject("old"));
            Schema after = parse(pair, "new", result.putObject("new"));
            if (before != null && after != null) {
                result.put("backward", reads(after, before));
                result.put("forward", reads(before, after));
            }
            System.out.println(result);
        }
    }

    @SuppressWarnings("deprecation")
    static Schema parse(JsonNode pair, String side, ObjectNode texts) {
        try {
            var parser = new Schema.Parser(NameValidator.STRICT_VALIDATOR);
            var referenced = new ArrayList<Schema>();
            for (JsonNode reference : pair.path("references")) {
                referenced.add(parser.parse(reference.get("text").asText()));
            }
            Schema schema = parser.parse(pair.get(side).asText());
            texts.put("canonical", schema.toString(referenced, false));
            texts.put("resolved", schema.toString());
            return schema;
        } catch (RuntimeException error) {
            texts.put("error", error.toString());
            return null;
        }
    }

    static boolean reads(Schema reader, Schema writer) {
        try {
            var pair = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer);
            return pair.getResult().getIncompatibilities().isEmpty();
        } catch (AvroRuntimeException fieldMatchesTwice) {
            return false;
        }
    }
}
