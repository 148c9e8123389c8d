import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.apache.kafka.common.compress.Compression;
import org.apache.kafka.common.message.ProduceRequestData;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.record.internal.SimpleRecord;

/** A row of acl_requests.txt. */
record AclRequest(String kind, String receiver, String name, int version, String fields) {
    private static final Path TABLE = Path.of("tests/beside_kafka/acl_requests.txt");
    private static final ObjectMapper JSON =
        new ObjectMapper().enable(JsonParser.Feature.ALLOW_UNQUOTED_FIELD_NAMES);

    static List<AclRequest> allAbout(String topic, String group, String id) throws IOException {
        return Files.readString(TABLE)
            .replaceAll("\n +", " ")
            .replace("$T", '"' + topic + '"')
            .replace("$G", '"' + group + '"')
            .replace("$X", '"' + id + '"')
            .lines()
            .filter(line -> !line.isEmpty() && !line.startsWith("#"))
            .map(line -> (line + " ").split(" ", 5))
            .map(row -> new AclRequest(row[0], row[1], row[2], Integer.parseInt(row[3]), row[4]))
            .toList();
    }

    ApiMessage message() throws IOException, ClassNotFoundException {
        var type = Class.forName("org.apache.kafka.common.message." + name + "RequestData");
        var message = (ApiMessage) JSON.readValue("{" + fields + "}", type);
        if (message instanceof ProduceRequestData produce) {
            var record = new SimpleRecord(System.currentTimeMillis(), new byte[1]);
            produce.topicData().iterator().next().partitionData().get(0).setRecords(
                MemoryRecords.withRecords(Compression.NONE, record));
        }
        return message;
    }
}
