import java.net.URI;
import software.amazon.awssdk.auth.credentials.AwsBasicCredentials;
import software.amazon.awssdk.auth.credentials.StaticCredentialsProvider;
import software.amazon.awssdk.core.SdkBytes;
import software.amazon.awssdk.services.firehose.FirehoseClient;
import software.amazon.awssdk.services.kinesis.KinesisAsyncClient;
import software.amazon.awssdk.services.kinesis.KinesisClient;
import software.amazon.awssdk.services.kinesis.model.KinesisException;

/** Writes a record with each of AWS's clients, with their defaults: Put URL STREAM ACCESS_KEY SECRET */
public class Put {
    public static void main(String[] arguments) {
        var endpoint = URI.create(arguments[0]);
        var stream = arguments[1];
        var credentials = StaticCredentialsProvider.create(AwsBasicCredentials.create(arguments[2], arguments[3]));
        try (var kinesis = KinesisClient.builder().endpointOverride(endpoint).credentialsProvider(credentials).build();
             var async = KinesisAsyncClient.builder().endpointOverride(endpoint).credentialsProvider(credentials).build();
             var firehose = FirehoseClient.builder().endpointOverride(endpoint).credentialsProvider(credentials).build()) {
            var data = SdkBytes.fromUtf8String("kinesis");
            var put = async.putRecords(all -> all.streamName(stream).records(one -> one.partitionKey("k").data(data))).join();
            firehose.putRecord(one -> one.deliveryStreamName(stream).record(it -> it.data(SdkBytes.fromUtf8String("firehose"))));
            try {
                kinesis.putRecord(one -> one.streamName("missing").partitionKey("k").data(data));
            } catch (KinesisException missing) {
                System.out.println(put.records().get(0).shardId() + " " + missing.getClass().getSimpleName());
            }
        }
    }
}
