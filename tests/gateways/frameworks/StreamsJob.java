// StreamsJob BROKERS FOLDER: restores the numbers of "streams-in" by counting their last digits.
// So "streams" is exact only if the state store is.
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

final class StreamsJob {
    public static void main(String[] words) {
        var settings = new Properties();
        settings.put("bootstrap.servers", words[0]);
        settings.put("state.dir", words[1]);
        settings.put("application.id", "count");
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("statestore.cache.max.bytes", "0");
        settings.put("session.timeout.ms", "10000");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        var builder = new StreamsBuilder();
        builder.<String, String>stream("streams-in")
            .groupBy((key, number) -> number.substring(number.length() - 1))
            .count()
            .toStream()
            .mapValues((digit, count) -> (count - 1) + digit)
            .to("streams");
        new KafkaStreams(builder.build(), settings).start();
    }
}
