import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Stores a record and consumes it, with Kafka's client. Start a node with `adminctl up --kafka`.
 * The optional argument is HOST:PORT.
 */
public final class Payments {
    public static void main(String[] arguments) throws ExecutionException, InterruptedException {
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments.length > 0 ? arguments[0] : "127.0.0.1:9092");

        var writer = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, writer, writer)) {
            // get() returns when the record is on stable storage.
            var stored = producer.send(new ProducerRecord<>("payments", "ann", "paid 5")).get();
            System.out.println("stored at offset " + stored.offset());
        }

        settings.put("group.id", "billing");
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        var reader = new StringDeserializer();
        try (var consumer = new KafkaConsumer<>(settings, reader, reader)) {
            consumer.subscribe(List.of("payments"));
            for (var record : consumer.poll(Duration.ofMinutes(1))) {
                System.out.println("received " + record.key() + ": " + record.value());
            }
            consumer.commitSync();
        }
    }
}
