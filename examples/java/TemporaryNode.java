import java.io.IOException;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** A node for one test. `main` shows its use. */
public final class TemporaryNode implements AutoCloseable {
    private final Process up;
    private final String addresses;

    public TemporaryNode() throws IOException {
        var command = new ProcessBuilder("adminctl", "up", "--temporary");
        up = command.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        addresses = up.inputReader().readLine();
        if (addresses == null) {
            throw new IOException("the node does not start: see standard error");
        }
    }

    /** `name` is "address", "kafka", "nats", "amqp" or "http". */
    public String get(String name) {
        var field = Pattern.compile('"' + name + "\": \"(.*?)\"");
        return field.matcher(addresses).results().findFirst().orElseThrow().group(1);
    }

    @Override
    public void close() throws IOException {
        up.getOutputStream().close();
        up.onExit().join();
    }

    public static void main(String[] arguments)
        throws ExecutionException, InterruptedException, IOException {
        try (var node = new TemporaryNode()) {
            Map<String, Object> settings = Map.of("bootstrap.servers", node.get("kafka"));
            var writer = new StringSerializer();
            try (var producer = new KafkaProducer<>(settings, writer, writer)) {
                var stored = producer.send(new ProducerRecord<>("payments", "paid 5")).get();
                System.out.println("stored at offset " + stored.offset());
            }
        }
    }
}
