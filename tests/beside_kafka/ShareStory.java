import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * A worker of a share group accepts, releases and rejects records, and an admin moves the group.
 * One worker runs at a time, without transactions: see Accepted.SHARE_GROUPS.
 */
final class ShareStory extends Story {
    private static final int DELIVERIES_MAX = 5;
    private final String group = prefix + dice.among("g", "g ü");
    /** The offset at which the group will go on. */
    private final Map<TopicPartition, Long> next = new HashMap<>();

    ShareStory(Round round) {
        super(round, "shares", 8);
        add(5, this::work);
        add(2, this::seek);
        add(1, this::deleteOffsets);
        add(1, this::deleteGroup);
        add(2, this::review);
    }

    @Override
    void review() throws Exception {
        Groups.list(judge, prefix);
        Groups.describe(judge, group);
        judge.look("share-group " + group, this::describe);
        judge.look("share-offsets " + group, (side, facts) -> {
            var shown =
                side.admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec()));
            shown.partitionsToOffsetInfo(group).get().forEach((partition, at) -> {
                // Kafka stores a position late, and none before the first acknowledgement.
                if (next.getOrDefault(partition, 0L) > 0) {
                    facts.put(partition + " lag", at == null ? null : at.lag());
                }
            });
        });
    }

    private void describe(Cluster side, Facts facts) throws Exception {
        var shown = side.admin.describeShareGroups(List.of(group)).all().get().get(group);
        facts.put("state", shown.groupState());
        shown.members().forEach(each -> facts.put(each.clientId(), each.host()));
    }

    private void work() throws Exception {
        String topic = topics.any();
        var earliest = new AlterConfigOp(
            new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
        topics.change("configure-group " + group, topic, (side, facts) -> {
            side.admin
                .incrementalAlterConfigs(
                    Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(earliest)))
                .all()
                .get();
        });
        Map<String, List<AcknowledgeType>> plan = new TreeMap<>();
        for (var partition : topics.partitionsOf(topic)) {
            topics.fill(partition);
            long end = round.kafka().offset(partition, OffsetSpec.latest());
            for (long offset = next.getOrDefault(partition, 0L); offset < end; offset++) {
                var answers = new ArrayList<>(Collections.nCopies(
                    dice.among(0, 0, 0, 1, 2, DELIVERIES_MAX), AcknowledgeType.RELEASE));
                if (answers.size() < DELIVERIES_MAX) {
                    answers.add(dice.among(AcknowledgeType.ACCEPT, AcknowledgeType.REJECT));
                }
                plan.put(partition.partition() + "/" + offset, answers);
            }
            next.put(partition, end);
        }
        judge.change(
            "work " + topic + " " + plan, (side, facts) -> follow(plan, topic, side, facts));
    }

    /** `plan` has the answer to each delivery of each record. */
    private void follow(Map<String, List<AcknowledgeType>> plan, String topic, Cluster side,
        Facts facts) throws Exception {
        Map<String, Deque<AcknowledgeType>> left = new HashMap<>();
        plan.forEach((place, answers) -> left.put(place, new ArrayDeque<>(answers)));
        var config = side.config("group.id=" + group, "client.id=worker",
            "share.acknowledgement.mode=explicit", "fetch.max.wait.ms=100");
        try (var worker = new KafkaShareConsumer<>(
                 config, new StringDeserializer(), new StringDeserializer())) {
            worker.subscribe(List.of(topic));
            side.until("all deliveries", () -> {
                for (var each : worker.poll(Duration.ofMillis(500))) {
                    String place = each.partition() + "/" + each.offset();
                    facts.all.merge(place,
                        each.value() + "#" + each.deliveryCount().orElse(null) + " ",
                        String::concat);
                    var answer = left.getOrDefault(place, new ArrayDeque<>()).poll();
                    worker.acknowledge(each, answer != null ? answer : AcknowledgeType.ACCEPT);
                }
                worker.commitSync().values().forEach(
                    error -> error.ifPresent(it -> facts.put("commit", Facts.kindOf(it))));
                return left.values().stream().allMatch(Deque::isEmpty);
            });
            describe(side, facts);
            facts.put("lock", worker.acquisitionLockTimeoutMs());
            facts.attempt(
                "deleted in use", side.admin.deleteShareGroups(List.of(group)).all()::get);
        }
        side.until("an empty group",
            ()
                -> side.admin.describeShareGroups(List.of(group))
                       .all()
                       .get()
                       .get(group)
                       .members()
                       .isEmpty());
    }

    private void seek() throws Exception {
        var partition = topics.anyPartition();
        var wish = Map.of(partition, Math.max(0, topics.anyOffset(partition) - 2));
        if (judge
                .change("seek-share " + wish,
                    (side, facts) -> side.admin.alterShareGroupOffsets(group, wish).all().get())
                .isOk()) {
            next.putAll(wish);
        }
    }

    private void deleteOffsets() throws Exception {
        String topic = topics.any();
        judge.change("delete-share-offsets " + topic,
            (side, facts) -> side.admin.deleteShareGroupOffsets(group, Set.of(topic)).all().get());
        next.keySet().removeAll(topics.partitionsOf(topic));
    }

    private void deleteGroup() throws Exception {
        judge.change("delete-share-group " + group,
            (side, facts) -> side.admin.deleteShareGroups(List.of(group)).all().get());
        next.clear();
    }
}
