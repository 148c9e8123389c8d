import java.io.IOException;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.RebalanceInProgressException;

/** The consumers of one group on one side. They read only in `consume`, when the group is stable. */
final class Members {
    private final Cluster side;
    private final String group;
    private final Map<String, KafkaConsumer<String, String>> all = new TreeMap<>();
    private final Map<String, Integer> generations = new HashMap<>();
    private final Set<String> received = new TreeSet<>();

    Members(Cluster side, String group) {
        this.side = side;
        this.group = group;
    }

    void join(
        String name, String protocol, List<String> topics, String pattern, List<String> more) {
        List<String> settings = new ArrayList<>(more);
        settings.addAll(List.of("group.id=" + group, "client.id=" + name,
            "group.protocol=" + protocol, "metadata.max.age.ms=500", "retry.backoff.ms=200"));
        var member = side.consumer(settings.toArray(String[] ::new));
        var listener = new ConsumerRebalanceListener() {
            @Override
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                member.pause(partitions);
            }

            @Override
            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
        };
        all.put(name, member);
        if (pattern == null) {
            member.subscribe(topics, listener);
        } else if (protocol.equals("classic")) {
            member.subscribe(Pattern.compile(pattern), listener);
        } else {
            member.subscribe(new SubscriptionPattern(pattern), listener);
        }
    }

    void leave(String name) {
        // After a restart, it must first find its coordinator, or it would leave in silence.
        all.get(name).committed(Set.of(new TopicPartition("any", 0)));
        all.remove(name).close(CloseOptions.groupMembershipOperation(
            CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    }

    void close() {
        List.copyOf(all.keySet()).forEach(this::leave);
    }

    /** Waits until each partition has one owner. Who that is may differ between the sides. */
    void settle(List<TopicPartition> partitions, Facts facts) throws Exception {
        side.until("a stable group", () -> isStable(partitions));
        all.forEach((name, member) -> {
            int generation = member.groupMetadata().generationId();
            facts.put(name + " has gone back",
                generation > 0 && generations.merge(name, generation, Math::max) > generation);
        });
    }

    /** Reads all partitions to their ends, and commits. */
    void consume(List<TopicPartition> partitions, Facts facts) throws Exception {
        Map<TopicPartition, Long> ends = new HashMap<>();
        for (var each : partitions) {
            ends.put(each, side.offset(each, OffsetSpec.latest()));
        }
        side.until("the ends", () -> {
            all.values().forEach(member -> member.resume(member.assignment()));
            return isStable(partitions) &&
                all.values().stream().allMatch(member -> commitsAt(member, ends));
        });
        all.values().forEach(member -> member.pause(member.assignment()));
        facts.put("received", received);
        received.clear();
    }

    private static boolean commitsAt(
        KafkaConsumer<String, String> member, Map<TopicPartition, Long> ends) {
        if (member.assignment().stream().anyMatch(
                each -> member.position(each) != ends.get(each))) {
            return false;
        }
        try {
            member.commitSync();
            return true;
        } catch (RebalanceInProgressException later) {
            return false;
        }
    }

    /** Throws what is missing, so that `until` can tell it. */
    private boolean isStable(List<TopicPartition> partitions) throws Exception {
        Map<String, Set<TopicPartition>> owned = new HashMap<>();
        all.forEach((name, member) -> {
            member.poll(Cluster.MOMENT).forEach(record -> received.add(record.value()));
            owned.put(name, member.assignment());
        });
        var together = Facts.sorted(owned.values().stream().flatMap(Set::stream).toList());
        if (!all.isEmpty() && !together.equals(Facts.sorted(partitions))) {
            throw new IOException("the members own " + owned);
        }
        try {
            var shown = side.admin.describeConsumerGroups(List.of(group)).all().get().get(group);
            boolean agrees =
                shown.groupState() == (all.isEmpty() ? GroupState.EMPTY : GroupState.STABLE) &&
                shown.members().size() == all.size() &&
                shown.members().stream().allMatch(
                    each -> each.assignment().topicPartitions().equals(owned.get(each.clientId())));
            if (!agrees) {
                throw new IOException("the members own " + owned + " in " + shown);
            }
            return true;
        } catch (ExecutionException error) {
            if (error.getCause() instanceof GroupIdNotFoundException) {
                return all.isEmpty();
            }
            throw error;
        }
    }
}
