import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.DescribeConsumerGroupsOptions;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/** What an admin client sees of a consumer group, and what it can do with it. */
final class Groups {
    static void offsets(Judge judge, String group, boolean withEpochs) throws Exception {
        judge.look("offsets of " + group, (side, facts) -> {
            side.admin.listConsumerGroupOffsets(group)
                .partitionsToOffsetAndMetadata()
                .get()
                .forEach((partition, at) -> {
                    facts.put(
                        partition, at == null ? null : at.offset() + " '" + at.metadata() + "'");
                    if (withEpochs && at != null) {
                        facts.put(partition + " epoch", at.leaderEpoch());
                    }
                });
        });
    }

    static void describe(Judge judge, String group) throws Exception {
        judge.look("group " + group, (side, facts) -> {
            var options = new DescribeConsumerGroupsOptions().includeAuthorizedOperations(true);
            var shown =
                side.admin.describeConsumerGroups(List.of(group), options).all().get().get(group);
            facts.put("state", shown.groupState() + " " + shown.type());
            facts.put("simple", shown.isSimpleConsumerGroup());
            facts.put("assignor", shown.partitionAssignor());
            facts.put("rights", Facts.sorted(shown.authorizedOperations()));
            for (var each : shown.members()) {
                facts.put(each.clientId(),
                    List.of(each.host(), each.groupInstanceId(), each.upgraded(),
                        each.memberEpoch().isPresent(), each.targetAssignment().isPresent()));
            }
        });
    }

    static void list(Judge judge, String prefix) throws Exception {
        judge.look("groups", (side, facts) -> {
            for (var each : side.admin.listGroups().all().get()) {
                if (each.groupId().contains(prefix)) {
                    facts.put(each.groupId(),
                        each.groupState().orElse(null) + " " + each.type().orElse(null) + " '" +
                            each.protocol() + "'");
                }
            }
        });
    }

    static void delete(Judge judge, String group) throws Exception {
        judge.change("delete-group " + group,
            (side, facts) -> side.admin.deleteConsumerGroups(List.of(group)).all().get());
    }

    static void deleteOffset(Judge judge, String group, TopicPartition partition) throws Exception {
        judge.change("delete-offset " + group + " " + partition,
            (side, facts)
                -> side.admin.deleteConsumerGroupOffsets(group, Set.of(partition)).all().get());
    }

    static void commit(Judge judge, String group, TopicPartition partition, OffsetAndMetadata at)
        throws Exception {
        judge.change("commit " + group + " " + partition + " " + at,
            (side, facts)
                -> side.admin.alterConsumerGroupOffsets(group, Map.of(partition, at)).all().get());
    }
}
