import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.CreatePartitionsOptions;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.DescribeTopicsOptions;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

/** Names, partitions and replicas of topics; deleting them, and creating them again. */
final class TopicStory extends Story {
    private final List<String> names = new ArrayList<>(topics.names());
    /** The IDs of each side in the order in which they appeared. */
    private final Map<Cluster, List<Uuid>> ids =
        Map.of(round.kafka(), new ArrayList<>(), round.railgun(), new ArrayList<>());

    TopicStory(Round round) {
        super(round, "topics", 60);
        for (int i = 0; i < 4; i++) {
            names.add(dice.among("", "", "", "_", "__", ".", "-") + prefix +
                dice.among("a._p1", "a.", "A", "a.b", "a_b", "x.".repeat(40), "a b", "ä", "a*",
                    "x".repeat(249 - prefix.length())));
        }
        add(6, this::create);
        add(1, this::createByUse);
        add(2, () -> topics.delete(dice.of(names)));
        add(1, this::deleteById);
        add(3, this::grow);
        add(2, this::reassignAny);
        add(3, () -> describe(dice.of(names)));
        add(1, () -> topics.fill(topics.anyPartition()));
        add(1, this::describeDisks);
        add(1, this::review);
    }

    @Override
    void review() throws Exception {
        judge.look("list", (side, facts) -> {
            for (var each : side.admin.listTopics(new ListTopicsOptions().listInternal(true))
                                .listings()
                                .get()) {
                if (each.name().contains(prefix)) {
                    facts.put(each.name(), each.isInternal());
                }
            }
        });
        for (String topic : topics.sizes.keySet()) {
            describe(topic);
        }
    }

    private List<Integer> anyReplicas(int count) {
        List<Integer> replicas = new ArrayList<>(round.kafka().nodes);
        Collections.rotate(replicas, dice.below(3));
        return dice.oneIn(8) ? dice.among(List.of(9), List.of(1, 1)) : replicas.subList(0, count);
    }

    private void create() throws Exception {
        String topic = dice.of(names);
        int factor = dice.of(round.kafka().nodes);
        NewTopic definition = dice.oneIn(5)
            ? new NewTopic(topic,
                  new TreeMap<>(
                      Map.of(0, anyReplicas(factor), dice.among(1, 1, 1, 2), anyReplicas(factor))))
            : new NewTopic(topic, dice.among(-1, 1, 1, 2, 3, 5, 0),
                  dice.among(factor, factor, factor, factor, -1, 0, 4).shortValue());
        topics.tryChange("create " + definition, topic, isDry -> (side, facts) -> {
            var result = side.admin.createTopics(
                List.of(definition), new CreateTopicsOptions().validateOnly(isDry));
            facts.put("partitions", result.numPartitions(topic).get());
            facts.put("factor", result.replicationFactor(topic).get());
        });
        describe(topic);
    }

    private void createByUse() throws Exception {
        String topic = prefix + "used";
        topics.change("use " + topic, topic, (side, facts) -> {
            try (var producer = side.producer()) {
                facts.put("partitions", producer.partitionsFor(topic).size());
            }
        });
        describe(topic);
    }

    private void deleteById() throws Exception {
        String topic = topics.any();
        topics.change("delete-by-id " + topic, topic, (side, facts) -> {
            var id = TopicCollection.ofTopicIds(
                List.of(side.wire.metadata(1, topic).topics().find(topic).topicId()));
            facts.put("name",
                side.admin.describeTopics(id)
                    .allTopicIds()
                    .get()
                    .values()
                    .iterator()
                    .next()
                    .name());
            side.admin.deleteTopics(id).all().get();
            side.settle(topic);
            facts.attempt("again", side.admin.deleteTopics(id).all()::get);
            facts.attempt("described", side.admin.describeTopics(id).allTopicIds()::get);
        });
    }

    private void grow() throws Exception {
        String topic = dice.of(names);
        int count = topics.sizes.getOrDefault(topic, 1) + dice.among(-1, 0, 1, 1, 2);
        var replicas = dice.oneIn(4) ? List.of(anyReplicas(dice.of(round.kafka().nodes))) : null;
        var factors = round.kafka().wire.factors(1, topic);
        if (Set.copyOf(factors).size() > 1) { // Kafka would copy any of them: see Accepted.COPIES
            reassign(topic, topics.partitionsOf(topic),
                round.kafka().nodes.subList(0, Collections.min(factors)));
        }
        var wish = Map.of(topic, NewPartitions.increaseTo(count, replicas));
        topics.tryChange("grow " + wish, topic, isDry -> (side, facts) -> {
            side.admin.createPartitions(wish, new CreatePartitionsOptions().validateOnly(isDry))
                .all()
                .get();
        });
    }

    private void reassignAny() throws Exception {
        String topic = topics.any();
        var replicas = dice.oneIn(8) ? null : anyReplicas(dice.of(round.kafka().nodes));
        var partitions = dice.oneIn(3) ? List.of(new TopicPartition(topic, dice.below(4)))
                                       : topics.partitionsOf(topic);
        reassign(topic, partitions, replicas);
    }

    private void reassign(String topic, List<TopicPartition> partitions, List<Integer> replicas)
        throws Exception {
        Map<TopicPartition, Optional<NewPartitionReassignment>> wish = new HashMap<>();
        partitions.forEach(each
            -> wish.put(each, Optional.ofNullable(replicas).map(NewPartitionReassignment::new)));
        topics.change("reassign " + partitions + " to " + replicas, topic, (side, facts) -> {
            facts.await(side.admin.alterPartitionReassignments(wish).values());
            side.until("the reassignment",
                () -> side.admin.listPartitionReassignments().reassignments().get().isEmpty());
        });
        describe(topic);
    }

    private void describe(String topic) throws Exception {
        judge.look("describe " + topic, (side, facts) -> {
            var options = new DescribeTopicsOptions().includeAuthorizedOperations(true);
            var shown =
                side.admin.describeTopics(List.of(topic), options).allTopicNames().get().get(topic);
            if (!ids.get(side).contains(shown.topicId())) {
                ids.get(side).add(shown.topicId());
            }
            facts.put("id", ids.get(side).indexOf(shown.topicId()));
            facts.put("internal", shown.isInternal());
            facts.put("rights", Facts.sorted(shown.authorizedOperations()));
            for (var each : shown.partitions()) {
                facts.put(each.partition() + " replicas", Set.copyOf(each.replicas()).size());
                facts.put(each.partition() + " in sync",
                    Set.copyOf(each.isr()).equals(Set.copyOf(each.replicas())));
                facts.put(each.partition() + " led by a replica",
                    each.replicas().contains(each.leader()));
            }
            facts.put("end", side.offset(new TopicPartition(topic, 0), OffsetSpec.latest()));
        });
    }

    private void describeDisks() throws Exception {
        var partition = topics.anyPartition();
        judge.look("disks " + partition, (side, facts) -> {
            var disks = side.admin.describeLogDirs(side.nodes)
                            .allDescriptions()
                            .get()
                            .values()
                            .stream()
                            .flatMap(each -> each.values().stream())
                            .toList();
            facts.put(
                "have room", disks.stream().map(each -> each.usableBytes().orElse(0) > 0).toList());
            var copies = disks.stream()
                             .map(each -> each.replicaInfos().get(partition))
                             .filter(Objects::nonNull);
            // Their number differs: see Accepted.COPIES.
            facts.put("have records", copies.map(each -> each.size() > 0).distinct().toList());
        });
    }
}
