import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The differences that stay. Each is a row of the manual's table, which gives the reason. A pattern
 * matches the operation and the reported line. Without one, a story names the row where it applies.
 */
enum Accepted {
    MARKERS,
    ABORTED_RECORDS,
    DEFAULTS("settings .* retention.ms: Kafka 604800000, Railgun -1",
        "settings .* message.timestamp.after.max.ms: Kafka 3600000, Railgun " + Long.MAX_VALUE,
        "settings .* min.insync.replicas: Kafka 1, Railgun 2",
        "settings .* min.insync.replicas source: Kafka DYNAMIC_DEFAULT.*, Railgun DEFAULT_CONFIG",
        "settings .*BROKER.* min.insync.replicas.*Railgun nothing",
        "settings .* (min.insync.replicas|message.timestamp.after.max.ms) synonyms: .*",
        "settings .* (log.)?(retention|flush|segment|segment.jitter).ms synonyms: .*"),
    DELETED_RECORDS,
    COPIES,
    LEADER_EPOCHS(
        ".* epoch ahead 2.* Kafka UNKNOWN_LEADER_EPOCH, Railgun (NONE|OFFSET_OUT_OF_RANGE)",
        "(ListOffsets|OffsetForL).* epoch ahead -1.* Kafka FENCED_LEADER_EPOCH, Railgun NONE",
        "Fetch .* epoch ahead -1 .nodeEndpoints.*, Railgun nothing",
        "Fetch .* at (0|-1), epoch ahead -1.* Kafka FENCED_.*, Railgun (NONE|OFFSET_OUT_OF_RANGE)"),
    GAPS("sequences .* Kafka OUT_OF_ORDER_SEQUENCE_NUMBER -1, Railgun NOT_ENOUGH_REPLICAS -1"),
    LARGE_BATCHES,
    FEWER_REFUSALS("try-create .*(-a[._]b|=[._]t).* Kafka InvalidTopicException, Railgun .*",
        "try-.*remote.storage.enable=(?i:true).* Kafka I.*, Railgun (ok|nothing|NONE)",
        "describe \\S{250,255} error: Kafka InvalidTopicException, .*",
        "try-create .*Factor=4.* Kafka InvalidReplicationFactorException, Railgun .*",
        "try-create .*\\[9].* Kafka InvalidReplicaAssignmentException, Railgun nothing",
        "try-.*segment.bytes=(.17| 0100|60000).* Kafka I.*, Railgun (ok|nothing|NONE)",
        "try-.*max.message.bytes=-1\\b.* Kafka I.*, Railgun (ok|nothing|NONE)",
        "try-create .*=[^ ,]{250,255},.* Kafka InvalidTopicException, Railgun .*",
        "try-many .*cleanup.policy=delete,: Kafka Invalid.*, Railgun ok",
        "try-grow .* Kafka InvalidReplicaAssignmentException, Railgun nothing",
        "ListOffsets .* times 2 .* Kafka INVALID_REQUEST, .*"),
    PRODUCERS("transaction .* __consumer_offsets-0: Kafka listed, Railgun nothing"),
    UNKNOWN_GROUPS("ConsumerGroupHeartbeat .* Kafka GROUP_ID_NOT_FOUND, Railgun UNKNOWN_MEMBER_ID"),
    UNKNOWN_IDS,
    GROUP_RIGHTS("DescribeGroups 3 .*authorizedOperations: Kafka -2147483648, .*"),
    COORDINATORS,
    TRANSACTIONAL_PRODUCERS,
    SHARE_GROUPS,
    MISSING_REQUESTS("requests .*(RaftVoter|Quorum|Unregister|UpdateFeatures|ShareGroupState).*",
        "requests .*(DelegationToken|Telemetry|StreamsGroup).*",
        "requests Alter(ClientQuotas|ReplicaLogDirs).*", "cluster right CLUSTER_ACTION: .*");

    private static final Path MANUAL = Path.of("docs/reference/kafka-differences.md");
    private final List<Pattern> patterns;

    Accepted(String... patterns) {
        this.patterns = Stream.of(patterns).map(Pattern::compile).toList();
    }

    static boolean covers(String line) {
        return Stream.of(values())
            .flatMap(row -> row.patterns.stream())
            .anyMatch(pattern -> pattern.matcher(line).matches());
    }

    static void checkManual() throws IOException {
        var rows = Pattern.compile("(?m)^\\| (\\w[\\w ]*) \\|")
                       .matcher(Files.readString(MANUAL))
                       .results()
                       .map(row -> row.group(1).toUpperCase(Locale.ROOT).replace(' ', '_'))
                       .toList();
        if (!rows.equals(Stream.of(values()).map(Accepted::name).toList())) {
            throw new IllegalStateException(MANUAL + " and Accepted.java have different rows");
        }
    }
}
