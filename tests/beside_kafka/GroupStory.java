import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;

/** Consumers of both protocols join and leave one group, while its topics change. */
final class GroupStory extends Story {
    private final String group = prefix + dice.among("g", "g ü");
    private final Map<Cluster, Members> members = Map.of(round.kafka(),
        new Members(round.kafka(), group), round.railgun(), new Members(round.railgun(), group));
    private final List<String> names = new ArrayList<>();
    private final String pattern = dice.oneIn(4) ? prefix + ".*" : null;
    private final String assignor = dice.among("Range", "RoundRobin", "CooperativeSticky");
    private int serial;

    GroupStory(Round round) {
        super(round, "groups", 12);
        // Kafka resolves a pattern late, and then rebalances a group that was stable.
        judge.beforeRetry = side -> members.get(side).settle(topics.partitions(), new Facts());
        addChange(5,
            ()
                -> dice.<Step>among(this::join, names.isEmpty() ? this::join : this::leave,
                           names.size() < 3 ? this::join : this::leave)
                       .run());
        addChange(1, topics::growAny);
        // With a pattern, Kafka's client can hang after a deletion, also on Kafka.
        addChange(pattern == null ? 1 : 0, this::deleteTopic);
        addChange(3, this::consume);
        addChange(2, this::administer);
    }

    private void addChange(int weight, Step step) {
        add(weight, () -> {
            step.run();
            review();
        });
    }

    @Override
    void review() throws Exception {
        settle();
        Groups.describe(judge, group);
        Groups.list(judge, prefix);
        Groups.offsets(judge, group, false);
    }

    @Override
    void end(Cluster side) {
        members.get(side).close();
    }

    private void settle() throws Exception {
        judge.change(
            "settle", (side, facts) -> members.get(side).settle(topics.partitions(), facts));
    }

    /**
     * The client remembers the leader epochs of deleted partitions, and Kafka's begin at 0 again. So
     * if the topic came back smaller and then grew, the client would ignore the added partitions.
     */
    private void deleteTopic() throws Exception {
        topics.sizesMin.putAll(topics.sizes);
        topics.deleteAny();
    }

    private void join() throws Exception {
        topics.any();
        String protocol = dice.among("classic", "consumer");
        String name = protocol + ++serial;
        List<String> settings = new ArrayList<>();
        if (protocol.equals("classic")) {
            settings.add("heartbeat.interval.ms=300");
            settings.add("partition.assignment.strategy=org.apache.kafka.clients.consumer." +
                assignor + "Assignor");
        } else if (assignor.equals("Range")) {
            settings.add("group.remote.assignor=range");
        }
        if (dice.oneIn(4)) {
            settings.add("group.instance.id=" + name);
        }
        names.add(name);
        judge.change("join " + name + " " + settings + " pattern=" + pattern,
            (side, facts)
                -> members.get(side).join(name, protocol, topics.names(), pattern, settings));
    }

    private void leave() throws Exception {
        String name = names.remove(dice.below(names.size()));
        judge.change("leave " + name, (side, facts) -> members.get(side).leave(name));
    }

    private void consume() throws Exception {
        topics.fill(topics.anyPartition());
        if (names.isEmpty()) {
            join();
        }
        settle();
        judge.change(
            "consume", (side, facts) -> members.get(side).consume(topics.partitions(), facts));
    }

    private void administer() throws Exception {
        var partition = topics.anyPartition();
        settle();
        int choice = dice.below(3);
        if (choice == 0) {
            Groups.delete(judge, group);
        } else if (choice == 1) {
            Groups.deleteOffset(judge, group, partition);
        } else {
            Groups.commit(judge, group, partition, new OffsetAndMetadata(0));
        }
    }
}
