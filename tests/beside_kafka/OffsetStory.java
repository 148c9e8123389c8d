import java.util.List;
import java.util.Optional;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;

/** Committed offsets of groups without members, while records and topics come and go. */
final class OffsetStory extends Story {
    private static final int NOTE_MAX = 4096;
    private final List<String> groups =
        List.of(prefix + "g", prefix + dice.among("a b/ü", "*", "..", "x".repeat(300)));

    OffsetStory(Round round) {
        super(round, "offsets", 60);
        add(8, this::commit);
        add(5, () -> topics.fill(topics.anyPartition()));
        add(3, topics::trimAny);
        add(1, topics::deleteAny);
        add(2, () -> Groups.deleteOffset(judge, dice.of(groups), topics.anyPartition()));
        add(1, () -> Groups.delete(judge, dice.of(groups)));
        add(4, this::review);
    }

    @Override
    void review() throws Exception {
        Groups.list(judge, prefix);
        for (String group : groups) {
            Groups.offsets(judge, group, true);
            Groups.describe(judge, group);
        }
    }

    private void commit() throws Exception {
        String group = dice.of(groups);
        var partition = topics.anyPartition();
        long offset =
            dice.oneIn(6) ? dice.among(0L, 150L, Long.MAX_VALUE) : topics.anyOffset(partition);
        String note = dice.among("", "", "note", "ü\n", "x".repeat(NOTE_MAX + dice.below(2)));
        if (note.length() > NOTE_MAX) { // the group must exist: see Accepted.UNKNOWN_GROUPS
            Groups.commit(judge, group, partition, new OffsetAndMetadata(0));
        }
        Groups.commit(judge, group, partition,
            new OffsetAndMetadata(offset, Optional.ofNullable(dice.among(null, null, 0)), note));
        Groups.offsets(judge, group, true);
    }
}
