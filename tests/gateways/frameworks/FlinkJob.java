// FlinkJob BROKERS SETTING=VALUE...: copies "flink-in" to "flink" exactly once.
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

final class FlinkJob {
    public static void main(String[] words) throws Exception {
        var settings = new Configuration();
        for (int i = 1; i < words.length; i++) {
            String[] pair = words[i].split("=", 2);
            settings.setString(pair[0], pair[1]);
        }
        var text = new SimpleStringSchema();
        var input = KafkaSource.<String>builder().setTopics("flink-in");
        input.setBootstrapServers(words[0]).setValueOnlyDeserializer(text);
        var records = KafkaRecordSerializationSchema.<String>builder().setTopic("flink");
        var output = KafkaSink.<String>builder().setTransactionalIdPrefix("copy");
        output.setBootstrapServers(words[0]).setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE);
        output.setRecordSerializer(records.setValueSerializationSchema(text).build());
        var job = StreamExecutionEnvironment.createLocalEnvironment(2, settings);
        job.fromSource(input.build(), WatermarkStrategy.noWatermarks(), "in")
            .sinkTo(output.build());
        job.execute();
    }
}
