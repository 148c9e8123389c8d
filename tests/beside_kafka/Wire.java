import com.fasterxml.jackson.databind.JsonNode;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.FindCoordinatorRequestData;
import org.apache.kafka.common.message.FindCoordinatorResponseData;
import org.apache.kafka.common.message.MetadataRequestData;
import org.apache.kafka.common.message.MetadataRequestData.MetadataRequestTopic;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.FindCoordinatorRequest.CoordinatorType;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.network.RequestConvertToJson;

/** Single requests, encoded by Kafka's client. They show the fields and errors that it hides. */
final class Wire {
    private static final Set<Errors> PASSING =
        Set.of(Errors.NOT_LEADER_OR_FOLLOWER, Errors.LEADER_NOT_AVAILABLE, Errors.NOT_COORDINATOR,
            Errors.COORDINATOR_NOT_AVAILABLE, Errors.COORDINATOR_LOAD_IN_PROGRESS,
            Errors.CONCURRENT_TRANSACTIONS, Errors.OFFSET_NOT_AVAILABLE);
    /** Each cluster chooses these numbers. Only whether there is one is compared. */
    private static final Set<String> CHOSEN = Set.of("leaderId", "leaderEpoch", "nodeId", "port",
        "controllerId", "brokerId", "replicaNodes", "isrNodes", "producerId", "logAppendTimeMs");
    private static final Set<String> TEXTS =
        Set.of("errorMessage", "batchIndexErrorMessage", "clusterId", "topicId", "memberId");

    private final Cluster side;
    private final String login;

    /** `login`: the message of SASL's PLAIN, or null. */
    Wire(Cluster side, String login) {
        this.side = side;
        this.login = login;
    }

    AbstractResponse ask(int node, ApiMessage request, int version) throws IOException {
        try (var socket =
                 new Socket("127.0.0.1", login != null ? side.loginPort(node) : side.port(node))) {
            socket.setSoTimeout((int) Cluster.PATIENCE.toMillis());
            if (login != null) {
                ask(socket, new SaslHandshakeRequestData().setMechanism("PLAIN"), 1);
                ask(socket, new SaslAuthenticateRequestData().setAuthBytes(login.getBytes()), 1)
                    .errorCounts()
                    .keySet()
                    .forEach(Errors::maybeThrow);
            }
            return ask(socket, request, version);
        }
    }

    private static AbstractResponse ask(Socket socket, ApiMessage request, int version)
        throws IOException {
        var header = new RequestHeader(ApiKeys.forId(request.apiKey()), (short) version, "wire", 1);
        var body =
            RequestUtils.serialize(header.data(), header.headerVersion(), request, (short) version);
        socket.getOutputStream().write(
            ByteBuffer.allocate(4 + body.remaining()).putInt(body.remaining()).put(body).array());
        var in = new DataInputStream(socket.getInputStream());
        return AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
    }

    /** Repeats the request while leaders or coordinators change. */
    AbstractResponse insist(Callable<Integer> node, ApiMessage request, int version)
        throws Exception {
        var answer = new AtomicReference<AbstractResponse>();
        side.until("an answer to " + request, () -> {
            answer.set(ask(node.call(), request, version));
            return Collections.disjoint(answer.get().errorCounts().keySet(), PASSING);
        });
        return answer.get();
    }

    /** null: all topics. */
    MetadataResponseData metadata(int node, String topic) throws IOException {
        var request = new MetadataRequestData().setAllowAutoTopicCreation(false);
        request.setTopics(
            topic == null ? null : List.of(new MetadataRequestTopic().setName(topic)));
        return (MetadataResponseData) ask(node, request, 12).data();
    }

    /** The number of replicas of each partition. */
    List<Integer> factors(int node, String topic) throws IOException {
        var shown = metadata(node, topic).topics().iterator().next();
        return shown.partitions().stream().map(each -> each.replicaNodes().size()).toList();
    }

    /** Any node answers for a partition that does not exist. */
    Callable<Integer> leader(TopicPartition partition) {
        return () -> {
            for (var each :
                metadata(1, partition.topic()).topics().find(partition.topic()).partitions()) {
                if (each.partitionIndex() == partition.partition() && each.leaderId() > 0) {
                    return each.leaderId();
                }
            }
            return 1;
        };
    }

    Callable<Integer> coordinator(CoordinatorType type, String key) {
        var request = new FindCoordinatorRequestData().setKeyType(type.id()).setKey(key);
        return ()
                   -> Math.max(1,
                       ((FindCoordinatorResponseData) insist(() -> 1, request, 3).data()).nodeId());
    }

    /** Notes every field of the answer. */
    static void note(Facts facts, AbstractResponse answer, int version) {
        note(facts, "", "", RequestConvertToJson.response(answer, (short) version));
    }

    private static void note(Facts facts, String path, String field, JsonNode value) {
        if (value.isObject()) {
            // Beside an error, the other values mean nothing.
            boolean hasFailed = value.path("errorCode").asInt() != 0;
            for (var each : value.properties()) {
                if (!hasFailed || each.getKey().equals("errorCode")) {
                    note(facts, path + "." + each.getKey(), each.getKey(), each.getValue());
                }
            }
        } else if (value.isArray()) {
            for (int i = 0; i < value.size(); i++) {
                note(facts, path + "." + value.get(i).path("partitionIndex").asInt(i), field,
                    value.get(i));
            }
        } else if (field.endsWith("rrorCode")) {
            facts.put(path, Errors.forCode(value.shortValue()));
        } else if (!TEXTS.contains(field) && !field.startsWith("records")) {
            facts.put(path, CHOSEN.contains(field) && value.asLong() >= 0 ? "some" : value);
        }
    }
}
