import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.security.plain.PlainLoginModule;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** One side of the comparison, with the clients that reach it. Its nodes count from 1. */
abstract class Cluster {
    static final Duration PATIENCE = Duration.ofSeconds(60);
    static final Duration MOMENT = Duration.ofMillis(30);

    final List<Integer> nodes;
    final Wire wire = new Wire(this, null);
    Admin admin;
    private final int firstPort;

    Cluster(int size, int firstPort) {
        this.nodes = IntStream.rangeClosed(1, size).boxed().toList();
        this.firstPort = firstPort + 1000 * size;
    }

    abstract void startNodes() throws Exception;

    abstract void restartNodes(List<Integer> chosen, boolean kills) throws Exception;

    /** Waits until all nodes know the last change. Railgun gets no time for that. */
    void spread() throws Exception {}

    /** A new client that may manage ACLs and passwords. */
    abstract Admin root();

    int loginPort(int node) {
        return port(node);
    }

    void delete(String topic) throws Exception {
        admin.deleteTopics(List.of(topic)).all().get();
    }

    final int port(int node) {
        return firstPort + 200 * node;
    }

    final void start() throws Exception {
        startNodes();
        connect();
    }

    final void restart(List<Integer> chosen, boolean kills) throws Exception {
        admin.close(Duration.ZERO);
        restartNodes(chosen, kills);
        connect();
    }

    private void connect() throws Exception {
        until("all brokers and replicas", () -> isWhole(null));
        admin = Admin.create(config());
    }

    final void settle(String topic) throws Exception {
        spread();
        until("the topic " + topic, () -> isWhole(topic));
    }

    /** null: all topics. Throws what is missing, so that `until` can tell it. */
    private boolean isWhole(String topic) throws IOException {
        for (int node : nodes) {
            var metadata = wire.metadata(node, topic);
            if (metadata.brokers().size() != nodes.size()) {
                throw new IOException("node " + node + " knows only " + metadata.brokers());
            }
            for (var shown : metadata.topics()) {
                for (var each : shown.partitions()) {
                    if (each.leaderId() < 0 ||
                        each.isrNodes().size() < each.replicaNodes().size()) {
                        throw new IOException(
                            "node " + node + " shows " + shown.name() + " " + each);
                    }
                }
            }
        }
        return true;
    }

    final void until(String what, Callable<Boolean> condition) throws Exception {
        Instant end = Instant.now().plus(PATIENCE);
        String last = "";
        for (int pauseMs = 5; Instant.now().isBefore(end); pauseMs = Math.min(pauseMs + 5, 150)) {
            try {
                if (condition.call()) {
                    return;
                }
            } catch (IOException error) {
                last = ": " + error;
            }
            Thread.sleep(pauseMs);
        }
        throw new TimeoutException(getClass().getName() + " waits for " + what + last);
    }

    static String plainLogin(String options) {
        return "sasl.jaas.config=" + PlainLoginModule.class.getName() + " required " + options +
            ";";
    }

    /** Each setting is name=value. */
    final Map<String, Object> config(String... settings) {
        Map<String, Object> all = new HashMap<>();
        all.put(
            "bootstrap.servers", nodes.stream().map(node -> "127.0.0.1:" + port(node)).toList());
        all.put("metric.reporters", "");
        all.put("enable.metrics.push", false);
        all.put("retry.backoff.ms", 30);
        for (String each : settings) {
            all.put(each.split("=", 2)[0], each.split("=", 2)[1]);
        }
        return all;
    }

    /** It sends only when it is flushed, so both sides get the same batches. */
    final KafkaProducer<String, String> producer(String... settings) {
        var all = config(settings);
        all.put("linger.ms", 60_000);
        all.put("max.request.size", 4 << 20);
        return new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
    }

    final KafkaConsumer<String, String> consumer(String... settings) {
        var all = config(settings);
        all.put("allow.auto.create.topics", false);
        all.put("enable.auto.commit", false);
        all.putIfAbsent("auto.offset.reset", "earliest");
        all.putIfAbsent("fetch.max.wait.ms", 100);
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    final long offset(TopicPartition partition, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
    }
}
