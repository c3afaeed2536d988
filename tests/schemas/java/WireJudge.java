import com.fasterxml.jackson.databind.ObjectMapper;
import com.squareup.wire.schema.Location;
import com.squareup.wire.schema.internal.parser.ProtoParser;

/** Parses Protobuf texts with Square's Wire, and prints the error for each, or null. */
public class WireJudge {
    public static void main(String[] arguments) throws Exception {
        var mapper = new ObjectMapper();
        var texts = mapper.readerFor(String.class).<String>readValues(System.in);
        while (texts.hasNext()) {
            String text = texts.next();
            try {
                ProtoParser.Companion.parse(Location.get(""), text);
                System.out.println("null");
            } catch (RuntimeException error) {
                System.out.println(mapper.writeValueAsString(error.toString()));
            }
        }
    }
}
