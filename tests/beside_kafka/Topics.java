import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** The topics of a story, and the operations on them that several stories need. */
final class Topics {
    /** Railgun keeps a batch with it packed. It is below each `max.message.bytes` that is drawn. */
    static final String NOISE = new Dice(1).letters(3800);

    /** The number of partitions of each, as Kafka shows it. */
    final Map<String, Integer> sizes = new TreeMap<>();
    /** The settings with which `any` creates them. */
    final Map<String, String> settings = new TreeMap<>();
    /** The fewest partitions with which `any` creates each. */
    final Map<String, Integer> sizesMin = new TreeMap<>();
    private final Round round;
    private final Judge judge;
    private final Dice dice;
    private final String prefix;
    private int serial;

    Topics(Round round, Judge judge, Dice dice, String prefix) {
        this.round = round;
        this.judge = judge;
        this.dice = dice;
        this.prefix = prefix;
    }

    /** The second is no legal name of a stream. */
    List<String> names() {
        return List.of(prefix + "a", prefix + "b..c");
    }

    /** Draws a name, and creates the topic if it is missing. */
    String any() throws Exception {
        String topic = dice.of(names());
        if (!sizes.containsKey(topic)) {
            int size = Math.max(1 + dice.below(3), sizesMin.getOrDefault(topic, 1));
            var definition = new NewTopic(topic, size, dice.of(round.kafka().nodes).shortValue())
                                 .configs(settings);
            change("create " + definition, topic,
                (side, facts) -> side.admin.createTopics(List.of(definition)).all().get());
        }
        return topic;
    }

    TopicPartition anyPartition() throws Exception {
        return dice.of(partitionsOf(any()));
    }

    List<TopicPartition> partitionsOf(String topic) {
        return IntStream.range(0, sizes.getOrDefault(topic, 0))
            .mapToObj(index -> new TopicPartition(topic, index))
            .toList();
    }

    List<TopicPartition> partitions() {
        return sizes.keySet().stream().flatMap(topic -> partitionsOf(topic).stream()).toList();
    }

    /** Like Judge.change, and waits until all nodes know the result. */
    void change(String what, String topic, Judge.Operation operation) throws Exception {
        judge.change(what, (side, facts) -> {
            operation.run(side, facts);
            side.settle(topic);
        });
        sizes.put(topic,
            round.kafka().wire.metadata(1, topic).topics().iterator().next().partitions().size());
        sizes.remove(topic, 0);
    }

    /** A dry run comes first. If only one side refuses it, both stay as they are. */
    void tryChange(String what, String topic, Function<Boolean, Judge.Operation> withDryRun)
        throws Exception {
        if (judge.look("try-" + what, withDryRun.apply(true))) {
            change(what, topic, withDryRun.apply(false));
        }
    }

    void delete(String topic) throws Exception {
        change("delete " + topic, topic, (side, facts) -> side.delete(topic));
    }

    void deleteAny() throws Exception {
        delete(dice.of(names()));
    }

    void deleteAll() throws Exception {
        for (String topic : List.copyOf(sizes.keySet())) {
            delete(topic);
        }
    }

    void growAny() throws Exception {
        String topic = any();
        var wish = Map.of(topic, NewPartitions.increaseTo(sizes.get(topic) + 1));
        change(
            "grow " + wish, topic, (side, facts) -> side.admin.createPartitions(wish).all().get());
    }

    void trimAny() throws Exception {
        var partition = anyPartition();
        var wish = Map.of(partition, RecordsToDelete.beforeOffset(anyOffset(partition) - 1));
        judge.change("trim " + wish, (side, facts) -> {
            facts.put("first",
                side.admin.deleteRecords(wish).lowWatermarks().get(partition).get().lowWatermark());
        });
    }

    /** From 0 to a little beyond the end. */
    long anyOffset(TopicPartition partition) throws Exception {
        return dice.below(round.kafka().offset(partition, OffsetSpec.latest()) + 3);
    }

    String anyCodec() {
        return "compression.type=" + dice.among("none", "gzip", "snappy", "lz4", "zstd");
    }

    /** A few values that the story has not used yet. */
    List<String> newValues() {
        return Stream.generate(() -> "v" + ++serial).limit(1 + dice.below(6)).toList();
    }

    List<String> fill(TopicPartition partition) throws Exception {
        var values = newValues();
        String codec = anyCodec();
        judge.change("fill " + partition + " " + codec + " " + values, (side, facts) -> {
            try (var producer = side.producer(codec)) {
                send(producer, partition, values);
            }
        });
        return values;
    }

    static void send(KafkaProducer<String, String> producer, TopicPartition to, List<String> values)
        throws Exception {
        var records =
            values.stream()
                .map(value -> new ProducerRecord<>(to.topic(), to.partition(), value, value))
                .toList();
        if (records.size() > 2) {
            records.get(0).headers().add("noise", NOISE.getBytes());
        }
        var sent = records.stream().map(producer::send).toList();
        producer.flush();
        for (var each : sent) {
            each.get();
        }
    }

    /** Reads up to the end, from the offset if one is given. */
    static List<ConsumerRecord<String, String>> read(
        Cluster side, TopicPartition partition, Long from, String... settings) throws Exception {
        List<ConsumerRecord<String, String>> all = new ArrayList<>();
        var consumer = side.consumer(settings);
        try {
            consumer.assign(List.of(partition));
            if (from != null) {
                consumer.seek(partition, from);
            }
            side.until("the end of " + partition, () -> {
                long end = consumer.endOffsets(List.of(partition)).get(partition);
                for (int i = 0; i < 100 && consumer.position(partition) != end; i++) {
                    consumer.poll(Cluster.MOMENT).forEach(all::add);
                }
                return consumer.position(partition) == end;
            });
        } finally {
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
        return all;
    }
}
