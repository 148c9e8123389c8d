import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.FenceProducersOptions;
import org.apache.kafka.clients.admin.ListTransactionsOptions;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;

/**
 * Transactions that overlap, end, are fenced, and stay open over the restart. It compares records
 * and their order, but not their offsets: see Accepted.MARKERS.
 */
final class TransactionStory extends Story {
    private final List<String> ids = List.of(prefix + "t", prefix + "t-1", prefix + "t ü/*");
    private final String group = prefix + "g";
    private final Map<Cluster, Map<String, KafkaProducer<String, String>>> producers =
        Map.of(round.kafka(), new HashMap<>(), round.railgun(), new HashMap<>());
    /** The values in each open transaction. */
    private final Map<String, List<String>> open = new TreeMap<>();
    private final Set<String> aborted = new HashSet<>();

    TransactionStory(Round round) {
        super(round, "transactions", 50);
        add(10, this::write);
        add(3, this::commitOffset);
        add(7, () -> finish(dice.of(ids), !dice.oneIn(3)));
        add(2, this::fence);
        add(2, () -> topics.fill(topics.anyPartition()));
        add(4, () -> read(topics.anyPartition()));
        add(3, this::describe);
        add(1, this::deleteTopic);
    }

    @Override
    void review() throws Exception {
        describe();
        for (var partition : topics.partitions()) {
            read(partition);
        }
    }

    @Override
    void end(Cluster side) {
        producers.get(side).values().forEach(producer -> producer.close(Duration.ZERO));
        producers.get(side).clear();
    }

    private static KafkaProducer<String, String> start(Cluster side, String id) {
        var producer = side.producer(
            "transactional.id=" + id, "transaction.timeout.ms=900000", "compression.type=lz4");
        producer.initTransactions();
        return producer;
    }

    private KafkaProducer<String, String> inTransaction(Cluster side, String id) {
        var producer = producers.get(side).computeIfAbsent(id, key -> start(side, id));
        if (!open.containsKey(id)) {
            producer.beginTransaction();
        }
        return producer;
    }

    private void write() throws Exception {
        String id = dice.of(ids);
        var to = topics.anyPartition();
        var values = topics.newValues();
        judge.change("send " + id + " " + to + " " + values,
            (side, facts) -> Topics.send(inTransaction(side, id), to, values));
        open.computeIfAbsent(id, key -> new ArrayList<>()).addAll(values);
    }

    private void commitOffset() throws Exception {
        String id = dice.of(ids);
        var partition = topics.anyPartition();
        var offsets =
            Map.of(partition, new OffsetAndMetadata(dice.below(20), dice.among("", "note")));
        judge.change("send-offset " + id + " " + offsets, (side, facts) -> {
            try (var consumer = side.consumer("group.id=" + group)) {
                inTransaction(side, id).sendOffsetsToTransaction(offsets, consumer.groupMetadata());
            }
        });
        open.putIfAbsent(id, new ArrayList<>());
    }

    private void finish(String id, boolean commits) throws Exception {
        judge.change((commits ? "commit-transaction " : "abort ") + id, (side, facts) -> {
            if (commits) {
                inTransaction(side, id).commitTransaction();
            } else {
                inTransaction(side, id).abortTransaction();
            }
            side.until("the end of " + id,
                ()
                    -> !side.admin.describeTransactions(List.of(id))
                            .description(id)
                            .get()
                            .state()
                            .name()
                            .startsWith("PREPARE"));
        });
        if (!commits) {
            aborted.addAll(open.getOrDefault(id, List.of()));
        }
        open.remove(id);
    }

    private void fence() throws Exception {
        String id = dice.of(ids);
        boolean byAdmin = dice.oneIn(3);
        judge.change("fence " + id + (byAdmin ? " by an admin" : ""), (side, facts) -> {
            var old = inTransaction(side, id);
            producers.get(side).remove(id);
            try {
                if (byAdmin) {
                    side.admin
                        .fenceProducers(List.of(id), new FenceProducersOptions().timeoutMs(60_000))
                        .all()
                        .get();
                }
                producers.get(side).put(id, start(side, id));
                old.commitTransaction();
            } finally {
                old.close(Duration.ZERO);
            }
        });
        aborted.addAll(open.getOrDefault(id, List.of()));
        open.remove(id);
    }

    private void deleteTopic() throws Exception {
        for (String id : List.copyOf(open.keySet())) {
            finish(id, true);
        }
        producers.keySet().forEach(this::end); // they would create it again
        topics.deleteAny();
    }

    private void read(TopicPartition partition) throws Exception {
        judge.look("isolation " + partition, (side, facts) -> {
            var committed = Topics.read(side, partition, null, "isolation.level=read_committed");
            facts.put("committed", committed.stream().map(ConsumerRecord::value).toList());
            var all = Topics.read(side, partition, null).stream().map(ConsumerRecord::value);
            // See Accepted.ABORTED_RECORDS.
            facts.put("uncommitted",
                all.filter(value -> side == round.railgun() || !aborted.contains(value)).toList());
        });
        judge.look("producers " + partition, (side, facts) -> {
            Map<Long, String> names = new HashMap<>();
            side.admin.listTransactions().all().get().forEach(
                each -> names.put(each.producerId(), each.transactionalId()));
            var all = side.admin.describeProducers(List.of(partition))
                          .partitionResult(partition)
                          .get()
                          .activeProducers();
            for (var each : all) {
                String name = names.getOrDefault(
                    each.producerId(), "idempotent up to " + each.lastSequence());
                facts.put(name,
                    (each.currentTransactionStartOffset().isPresent() ? "open" : "idle") +
                        (each.lastTimestamp() > 0 ? "" : " without a time"));
            }
        });
    }

    private void describe() throws Exception {
        String id = dice.of(ids);
        judge.look("transaction " + id, (side, facts) -> {
            var shown = side.admin.describeTransactions(List.of(id)).description(id).get();
            facts.put("state", shown.state());
            facts.put("timeout", shown.transactionTimeoutMs());
            facts.put(
                "has begun", shown.state() + " " + shown.transactionStartTimeMs().isPresent());
            shown.topicPartitions().forEach(each -> facts.put(each, "listed"));
        });
        var states =
            dice.<List<TransactionState>>among(List.of(), List.of(TransactionState.ONGOING),
                List.of(TransactionState.EMPTY, TransactionState.COMPLETE_ABORT));
        String pattern = dice.among(null, null, ".*-1");
        judge.look("transactions " + states + " pattern=" + pattern, (side, facts) -> {
            var options =
                new ListTransactionsOptions().filterStates(states).filterOnTransactionalIdPattern(
                    pattern);
            for (var each : side.admin.listTransactions(options).all().get()) {
                if (ids.contains(each.transactionalId())) {
                    facts.put(each.transactionalId(), each.state());
                }
            }
        });
        Groups.offsets(judge, group, true);
    }
}
