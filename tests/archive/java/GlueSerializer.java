// Serializes values with AWS's serializer for Kafka, which registers their schemas at the Glue in the first argument.
// Each line of the input is a JSON object that describes a value. Each line of the output is a value in hexadecimal.

import com.amazonaws.services.schemaregistry.serializers.GlueSchemaRegistryKafkaSerializer;
import com.amazonaws.services.schemaregistry.serializers.json.JsonDataWithSchema;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import com.google.protobuf.TextFormat;
import com.google.protobuf.Timestamp;
import java.util.HexFormat;
import java.util.Map;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.DecoderFactory;
import org.json.JSONObject;

public class GlueSerializer {
    public static void main(String[] arguments) throws Exception {
        for (String line : new String(System.in.readAllBytes()).split("\n")) {
            var request = new JSONObject(line);
            var format = request.getString("format");
            var serializer = new GlueSchemaRegistryKafkaSerializer();
            var settings = Map.of(
                "endpoint", arguments[0],
                "region", "us-east-1",
                "registry.name", "shop",
                "schemaAutoRegistrationEnabled", "true",
                "dataFormat", format,
                "compression", request.getString("compression"));
            serializer.configure(settings, false);
            System.out.println(HexFormat.of().formatHex(serializer.serialize(format, value(request))));
        }
    }

    static Object value(JSONObject request) throws Exception {
        var schema = request.getString("schema");
        var text = request.getString("value");
        return switch (request.getString("format")) {
            case "AVRO" -> avro(new Schema.Parser().parse(schema), text);
            case "PROTOBUF" -> protobuf(HexFormat.of().parseHex(schema), request.getString("message"), text);
            default -> JsonDataWithSchema.builder(schema, text).build();
        };
    }

    static Object avro(Schema schema, String json) throws Exception {
        return new GenericDatumReader<>(schema).read(null, DecoderFactory.get().jsonDecoder(schema, json));
    }

    static Object protobuf(byte[] descriptor, String name, String text) throws Exception {
        FileDescriptor[] imports = {Timestamp.getDescriptor().getFile(), additionalTypes.Decimals.getDescriptor()};
        var file = FileDescriptor.buildFrom(FileDescriptorProto.parseFrom(descriptor), imports);
        var path = name.split("\\.");
        var type = file.findMessageTypeByName(path[0]);
        for (int depth = 1; depth < path.length; depth++) {
            type = type.findNestedTypeByName(path[depth]);
        }
        var message = DynamicMessage.newBuilder(type);
        TextFormat.merge(text, message);
        return message.build();
    }
}
