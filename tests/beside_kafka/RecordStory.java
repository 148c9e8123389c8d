import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;

/** Writing, reading, searching and removing records, while the settings that affect them change. */
final class RecordStory extends Story {
    private static final long HOUR_MS = 3_600_000;
    private final long beganMs = System.currentTimeMillis();
    /** The timestamp that each side has told the producer of a record. */
    private final Map<List<Object>, Long> promised = new ConcurrentHashMap<>();

    RecordStory(Round round) {
        super(round, "records", 80);
        topics.settings.put("message.timestamp.after.max.ms", "3600000"); // see Accepted.DEFAULTS
        // Otherwise Kafka's search can stop in a segment whose matching records are deleted.
        topics.settings.put("segment.ms", Long.toString(Long.MAX_VALUE));
        add(14, this::write);
        add(6, this::readAny);
        add(8, this::search);
        add(5, this::configure);
        add(2, topics::trimAny);
        add(1, dice.among(topics::deleteAny, topics::growAny));
    }

    @Override
    void review() throws Exception {
        for (var partition : topics.partitions()) {
            read(partition, null);
        }
    }

    /** Far from the present and from each limit, so the speed of the run does not matter. */
    private long anyTime() {
        long hours = dice.oneIn(12) ? dice.among(-9000, -48, 5, 48) : -2 - dice.below(4);
        return dice.oneIn(40) ? 0 : beganMs + hours * HOUR_MS + dice.below(3);
    }

    private String timeText(long timeMs) {
        boolean isNow = timeMs >= beganMs && timeMs < beganMs + HOUR_MS;
        return isNow      ? "now"
            : timeMs <= 0 ? Long.toString(timeMs)
                          : "%+d".formatted(timeMs - beganMs);
    }

    private String anyText() {
        return dice.oneIn(6) ? dice.among(null, "", "ü\0") : dice.letters(1 + dice.below(12));
    }

    private void configure() throws Exception {
        String topic = topics.any();
        String setting = dice.among("message.timestamp.type=LogAppendTime",
            "message.timestamp.type=CreateTime", "message.timestamp.before.max.ms=86400000",
            "message.timestamp.after.max.ms=86400000",
            "cleanup.policy=" + dice.among("compact", "delete", "compact,delete"),
            "max.message.bytes=" + dice.among(5000, 3_000_000),
            "compression.type=" + dice.among("zstd", "uncompressed"),
            "min.insync.replicas=" + dice.among(1, 2, 3));
        var how = dice.oneIn(5) && !topics.settings.containsKey(setting.split("=")[0])
            ? AlterConfigOp.OpType.DELETE
            : AlterConfigOp.OpType.SET;
        var change =
            new AlterConfigOp(new ConfigEntry(setting.split("=")[0], setting.split("=")[1]), how);
        topics.change("configure " + topic + " " + how + " " + setting, topic, (side, facts) -> {
            side.admin
                .incrementalAlterConfigs(Map.of(SettingStory.resource(topic), List.of(change)))
                .all()
                .get();
        });
    }

    private void write() throws Exception {
        var to = topics.anyPartition();
        List<ProducerRecord<String, String>> batch = new ArrayList<>();
        boolean isLarge = dice.oneIn(10); // and then alone: see Accepted.LARGE_BATCHES
        boolean staysPacked = dice.oneIn(2);
        for (int left = isLarge ? 1 : 1 + dice.below(6); left > 0; left--) {
            String value = isLarge         ? dice.letters(dice.among(20_000, 300_000, 2_000_000))
                : staysPacked && left == 1 ? Topics.NOISE
                                           : anyText();
            var record =
                new ProducerRecord<>(to.topic(), to.partition(), anyTime(), anyText(), value);
            while (dice.oneIn(3)) {
                record.headers().add(dice.among("h", "h", "", "Ü b", "content-type"),
                    dice.among(null, new byte[0], new byte[] {0, -1}));
            }
            batch.add(record);
        }
        String packing = topics.anyCodec();
        var shown =
            batch.stream().map(each -> each.key() + "@" + timeText(each.timestamp())).toList();
        judge.change("write " + to + " " + packing + " " + shown +
                (isLarge ? " of " + batch.get(0).value().length() : ""),
            (side, facts) -> {
                try (var producer = side.producer(packing)) {
                    var sent = batch.stream().map(producer::send).toList();
                    producer.flush();
                    for (var each : sent) {
                        facts.attempt(sent.indexOf(each), () -> {
                            promised.put(
                                List.of(side, to, each.get().offset()), each.get().timestamp());
                            return each.get().offset() + " at " + timeText(each.get().timestamp());
                        });
                    }
                }
            });
    }

    private void readAny() throws Exception {
        var partition = topics.anyPartition();
        read(partition, topics.anyOffset(partition),
            "auto.offset.reset=" + dice.among("earliest", "latest", "none"),
            "max.partition.fetch.bytes=" + dice.among(1, 500, 1 << 20),
            "fetch.min.bytes=" + dice.among(0, 1, 1, 300),
            "isolation.level=" + dice.among("read_committed", "read_uncommitted"));
    }

    private void read(TopicPartition partition, Long from, String... settings) throws Exception {
        judge.look(
            "read " + partition + " from " + from + " " + List.of(settings), (side, facts) -> {
                var records = Topics.read(side, partition, from, settings);
                facts.put("offsets", records.stream().map(ConsumerRecord::offset).toList());
                for (var each : records) {
                    facts.put(each.offset() + " content",
                        Arrays.asList(each.key(), each.value(), each.headers()));
                    facts.put(each.offset() + " time",
                        each.timestampType() + " " + timeText(each.timestamp()));
                    facts.put(each.offset() + " time as promised",
                        Objects.equals(each.timestamp(),
                            promised.get(List.of(side, partition, each.offset()))));
                    facts.put(each.offset() + " has an epoch", each.leaderEpoch().isPresent());
                }
            });
    }

    private void search() throws Exception {
        var partition = topics.anyPartition();
        long timeMs = anyTime();
        var spec = dice.oneIn(2)
            ? OffsetSpec.forTimestamp(timeMs)
            : dice.among(OffsetSpec.earliest(), OffsetSpec.latest(), OffsetSpec.maxTimestamp(),
                  OffsetSpec.maxTimestamp(), OffsetSpec.earliestLocal(), OffsetSpec.latestTiered(),
                  OffsetSpec.earliestPendingUpload());
        long theirs = round.kafka().offset(partition, spec);
        if (theirs >= 0 && theirs < round.kafka().offset(partition, OffsetSpec.earliest())) {
            return; // see Accepted.DELETED_RECORDS
        }
        judge.look(
            "search-" + spec.getClass().getSimpleName() + " " + partition + " " + timeText(timeMs),
            (side, facts) -> {
                var found = side.admin.listOffsets(Map.of(partition, spec))
                                .partitionResult(partition)
                                .get();
                facts.put("found", found.offset() + " at " + timeText(found.timestamp()));
            });
    }
}
