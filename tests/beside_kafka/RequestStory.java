import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.AddOffsetsToTxnRequestData;
import org.apache.kafka.common.message.ApiVersionsRequestData;
import org.apache.kafka.common.message.ApiVersionsResponseData;
import org.apache.kafka.common.message.ConsumerGroupDescribeRequestData;
import org.apache.kafka.common.message.ConsumerGroupHeartbeatRequestData;
import org.apache.kafka.common.message.DeleteGroupsRequestData;
import org.apache.kafka.common.message.DescribeGroupsRequestData;
import org.apache.kafka.common.message.DescribeTransactionsRequestData;
import org.apache.kafka.common.message.EndTxnRequestData;
import org.apache.kafka.common.message.FetchRequestData;
import org.apache.kafka.common.message.FetchRequestData.FetchPartition;
import org.apache.kafka.common.message.FetchRequestData.FetchTopic;
import org.apache.kafka.common.message.FetchResponseData;
import org.apache.kafka.common.message.HeartbeatRequestData;
import org.apache.kafka.common.message.InitProducerIdRequestData;
import org.apache.kafka.common.message.InitProducerIdResponseData;
import org.apache.kafka.common.message.JoinGroupRequestData;
import org.apache.kafka.common.message.JoinGroupRequestData.JoinGroupRequestProtocol;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData.ListOffsetsTopic;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataRequestData.MetadataRequestTopic;
import org.apache.kafka.common.message.OffsetDeleteRequestData;
import org.apache.kafka.common.message.OffsetForLeaderEpochRequestData;
import org.apache.kafka.common.message.OffsetForLeaderEpochRequestData.OffsetForLeaderPartition;
import org.apache.kafka.common.message.OffsetForLeaderEpochRequestData.OffsetForLeaderTopic;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.message.ProduceRequestData.PartitionProduceData;
import org.apache.kafka.common.message.ProduceRequestData.TopicProduceData;
import org.apache.kafka.common.message.ProduceResponseData;
import org.apache.kafka.common.message.SyncGroupRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.FetchResponse;
import org.apache.kafka.common.requests.FindCoordinatorRequest.CoordinatorType;
import org.apache.kafka.common.utils.Utils;

/** Single requests in drawn versions, often for what does not exist. All fields are compared. */
final class RequestStory extends Story {
    private final long timeMs = System.currentTimeMillis();

    RequestStory(Round round) {
        super(round, "requests", 120);
        add(8, this::produce);
        add(3, this::produceInSequence);
        add(8, this::fetch);
        add(5, this::listOffsets);
        add(3, this::endOfEpoch);
        add(3, this::review);
        add(6, this::actAsStranger);
        add(1, topics::trimAny);
        add(1, topics::deleteAny);
    }

    @Override
    void review() throws Exception {
        int version = 4 + dice.below(9);
        var topic =
            new MetadataRequestTopic().setName(dice.oneIn(5) ? "no name" : dice.of(topics.names()));
        var request =
            new MetadataRequestData().setAllowAutoTopicCreation(false).setTopics(List.of(topic));
        request.setIncludeTopicAuthorizedOperations(version >= 8 && dice.oneIn(2));
        judge.look("Metadata " + version + " " + request,
            (side, facts) -> Wire.note(facts, side.wire.ask(1, request, version), version));
    }

    private TopicPartition anyPartition() throws Exception {
        return dice.oneIn(8) ? new TopicPartition(dice.of(topics.names()), dice.among(-1, 7))
                             : topics.anyPartition();
    }

    private static int epochOf(Cluster side, TopicPartition partition) throws IOException {
        var all =
            side.wire.metadata(1, partition.topic()).topics().find(partition.topic()).partitions();
        return all.stream()
            .filter(each -> each.partitionIndex() == partition.partition())
            .mapToInt(each -> each.leaderEpoch())
            .sum();
    }

    /** How far the client's leader epoch is ahead. Kafka's can be behind only once it has risen. */
    private int anyEpochAhead(TopicPartition partition) throws IOException {
        int ahead = dice.oneIn(4) ? dice.among(1, 1, 2, -1) : 0;
        return Math.max(ahead, -epochOf(round.kafka(), partition));
    }

    private SimpleRecord[] newRecords() {
        return topics.newValues()
            .stream()
            .map(value -> new SimpleRecord(timeMs, value.getBytes()))
            .toArray(SimpleRecord[] ::new);
    }

    private static AbstractResponse send(Cluster side, TopicPartition to, MemoryRecords records,
        int acks, int version) throws Exception {
        var request = new ProduceRequestData().setAcks((short) acks).setTimeoutMs(30_000);
        var data = new PartitionProduceData().setIndex(to.partition()).setRecords(records);
        request.topicData().add(
            new TopicProduceData().setName(to.topic()).setPartitionData(List.of(data)));
        return side.wire.insist(side.wire.leader(to), request, version);
    }

    private void produce() throws Exception {
        var to = anyPartition();
        int version = 3 + dice.below(9);
        String flaw = topics.partitions().contains(to) && dice.oneIn(4)
            ? dice.among("acks", "checksum")
            : "none";
        var records = MemoryRecords.withRecords(Compression.NONE, newRecords());
        if (flaw.equals("checksum")) {
            records.buffer().put(records.sizeInBytes() - 2, (byte) '?');
        }
        judge.change("Produce " + version + " " + to + " with the flaw: " + flaw, (side, facts) -> {
            Wire.note(
                facts, send(side, to, records, flaw.equals("acks") ? 2 : -1, version), version);
        });
    }

    /** An idempotent producer repeats and skips batches, and changes its epoch. */
    private void produceInSequence() throws Exception {
        var to = topics.anyPartition();
        var batch = newRecords();
        List<List<Integer>> plan = new ArrayList<>(List.of(List.of(0, 0)));
        while (plan.size() < 6) {
            plan.add(List.of(dice.among(0, 0, 0, 1), dice.below(3) * batch.length));
        }
        judge.change("sequences " + to + " with epochs and numbers " + plan, (side, facts) -> {
            var start = new InitProducerIdRequestData().setTransactionalId(null);
            long id = ((InitProducerIdResponseData) side.wire.insist(() -> 1, start, 4).data())
                          .producerId();
            for (var each : plan) {
                var records = MemoryRecords.withIdempotentRecords(
                    Compression.NONE, id, each.get(0).shortValue(), each.get(1), batch);
                var answer = (ProduceResponseData) send(side, to, records, -1, 9).data();
                var result = answer.responses().iterator().next().partitionResponses().get(0);
                facts.put(facts.all.size(),
                    Errors.forCode(result.errorCode()) + " " + result.baseOffset());
            }
        });
    }

    private void fetch() throws Exception {
        var from = anyPartition();
        int version = 4 + dice.below(15);
        long offset = topics.partitions().contains(from) ? topics.anyOffset(from) - 1 : 0;
        int ahead = anyEpochAhead(from);
        int bytesMin = dice.among(0, 1, 100_000);
        byte isolation = (byte) dice.below(2);
        judge.look("Fetch " + version + " " + from + " at " + offset + ", epoch ahead " + ahead,
            (side, facts) -> {
                Uuid id = side.wire.metadata(1, from.topic()).topics().find(from.topic()).topicId();
                var partition =
                    new FetchPartition().setPartition(from.partition()).setFetchOffset(offset);
                partition.setPartitionMaxBytes(1 << 20).setCurrentLeaderEpoch(
                    epochOf(side, from) + ahead);
                var topic =
                    new FetchTopic().setTopic(from.topic()).setPartitions(List.of(partition));
                topic.setTopicId(id.equals(Uuid.ZERO_UUID) ? new Uuid(7, 7) : id);
                var request = new FetchRequestData()
                                  .setMaxWaitMs(20)
                                  .setMinBytes(bytesMin)
                                  .setIsolationLevel(isolation)
                                  .setTopics(List.of(topic));
                var answer = side.wire.insist(side.wire.leader(from), request, version);
                Wire.note(facts, answer, version);
                var page =
                    ((FetchResponseData) answer.data()).responses().get(0).partitions().get(0);
                for (var each : FetchResponse.recordsOrFail(page).records()) {
                    if (each.offset() >= offset) { // a batch may begin earlier
                        facts.put(each.offset(), Utils.utf8(each.value()));
                    }
                }
            });
    }

    private void listOffsets() throws Exception {
        var of = anyPartition();
        int version = 1 + dice.below(11);
        long wanted = dice.among(-1L, -1L, -2L, -2L, -4L, -5L, -6L, -7L, 0L, Long.MAX_VALUE);
        int ahead = anyEpochAhead(of);
        int times = dice.oneIn(10) ? 2 : 1;
        judge.look("ListOffsets " + version + " " + of + " for " + wanted + ", epoch ahead " +
                ahead + ", times " + times,
            (side, facts) -> {
                var partition = new ListOffsetsPartition()
                                    .setPartitionIndex(of.partition())
                                    .setTimestamp(wanted);
                partition.setCurrentLeaderEpoch(epochOf(side, of) + ahead);
                var topic = new ListOffsetsTopic()
                                .setName(of.topic())
                                .setPartitions(Collections.nCopies(times, partition));
                var request =
                    new ListOffsetsRequestData().setReplicaId(-1).setTopics(List.of(topic));
                Wire.note(facts, side.wire.insist(side.wire.leader(of), request, version), version);
            });
    }

    private void endOfEpoch() throws Exception {
        var of = anyPartition();
        int version = 2 + dice.below(3);
        int ahead = anyEpochAhead(of);
        Integer wanted = dice.among(0, 0, 1, null);
        judge.look("OffsetForLeaderEpoch " + version + " " + of + " for +" + wanted +
                ", epoch ahead " + ahead,
            (side, facts) -> {
                int epoch = epochOf(side, of);
                var partition = new OffsetForLeaderPartition().setPartition(of.partition());
                partition.setCurrentLeaderEpoch(epoch + ahead)
                    .setLeaderEpoch(wanted != null ? epoch + wanted : -1);
                var request = new OffsetForLeaderEpochRequestData().setReplicaId(-1);
                request.topics().add(new OffsetForLeaderTopic()
                                         .setTopic(of.topic())
                                         .setPartitions(List.of(partition)));
                Wire.note(facts, side.wire.insist(side.wire.leader(of), request, version), version);
            });
    }

    /** Requests of a member or producer that the coordinator does not know. */
    private void actAsStranger() throws Exception {
        String id = prefix + "stranger";
        var join =
            new JoinGroupRequestData().setGroupId(id).setProtocolType("consumer").setMemberId("m");
        join.setSessionTimeoutMs(dice.among(1, 10_000, Integer.MAX_VALUE))
            .protocols()
            .add(new JoinGroupRequestProtocol().setName("range"));
        var type =
            dice.among(CoordinatorType.GROUP, CoordinatorType.GROUP, CoordinatorType.TRANSACTION);
        List<ApiMessage> ofGroups = List.of(join,
            new HeartbeatRequestData().setGroupId(id).setMemberId("m"),
            new SyncGroupRequestData()
                .setProtocolType("consumer")
                .setProtocolName("range")
                .setGroupId(id)
                .setMemberId("m"),
            new DescribeGroupsRequestData().setGroups(List.of(id)),
            new DeleteGroupsRequestData().setGroupsNames(List.of(id)),
            new OffsetDeleteRequestData().setGroupId(id),
            new ConsumerGroupDescribeRequestData().setGroupIds(List.of(id)),
            new ConsumerGroupHeartbeatRequestData().setGroupId(id).setMemberId("m").setMemberEpoch(
                dice.among(-1, 0, 5)));
        List<ApiMessage> ofTransactions = List.of(
            new InitProducerIdRequestData().setTransactionalId(id).setTransactionTimeoutMs(
                dice.among(0, Integer.MAX_VALUE)),
            new AddOffsetsToTxnRequestData().setTransactionalId(id).setGroupId(id).setProducerId(5),
            new EndTxnRequestData().setTransactionalId(id).setProducerId(5).setCommitted(
                dice.oneIn(2)),
            new DescribeTransactionsRequestData().setTransactionalIds(List.of(id)));
        ApiMessage request = dice.of(type == CoordinatorType.GROUP ? ofGroups : ofTransactions);
        var offered = (ApiVersionsResponseData) round.railgun()
                          .wire.ask(1, new ApiVersionsRequestData(), 0)
                          .data();
        int version = Math.max(request.lowestSupportedVersion(),
            dice.below(offered.apiKeys().find(request.apiKey()).maxVersion() + 1));
        judge.look(
            ApiKeys.forId(request.apiKey()).name + " " + version + " " + request, (side, facts) -> {
                Wire.note(facts,
                    side.wire.insist(side.wire.coordinator(type, id), request, version), version);
            });
    }
}
