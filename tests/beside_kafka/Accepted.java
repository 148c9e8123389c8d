import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The differences that stay. Each is a row of the manual's table, which gives the reason. Kafka
 * cannot judge these, so each names a test of Railgun's own behaviour: "txn x" is test_x or check_x
 * in tests/gateways/kafka_txn_test.py. Then come patterns, which match the operation and the
 * reported line. Without one, the stories avoid the difference.
 */
enum Accepted {
    MARKERS("txn readers_stop_at_an_open_transaction_unless_they_read_uncommitted"),
    ABORTED_RECORDS("differences aborted_records_are_hidden_at_both_isolation_levels"),
    DEFAULTS("topics new_topics_inherit_the_defaults_of_the_brokers",
        "settings .* retention.ms: Kafka 604800000, Railgun -1",
        "settings .* message.timestamp.after.max.ms: Kafka 3600000, Railgun " + Long.MAX_VALUE,
        "settings .* min.insync.replicas: Kafka 1, Railgun 2",
        "settings .* min.insync.replicas source: Kafka DYNAMIC_DEFAULT.*, Railgun DEFAULT_CONFIG",
        "settings .*BROKER.* min.insync.replicas.*Railgun nothing",
        "settings .* (min.insync.replicas|message.timestamp.after.max.ms) synonyms: .*",
        "settings .* (log.)?(retention|flush|segment|segment.jitter).ms synonyms: .*"),
    DELETED_RECORDS("differences the_highest_timestamp_is_never_that_of_a_deleted_record"),
    COPIES("replicas factors"),
    LEADER_EPOCHS("protect after_a_restore_a_consumer_is_told_and_skips_nothing",
        ".* epoch ahead 2.* Kafka UNKNOWN_LEADER_EPOCH, Railgun (NONE|OFFSET_OUT_OF_RANGE)",
        "(ListOffsets|OffsetForL).* epoch ahead -1.* Kafka FENCED_LEADER_EPOCH, Railgun NONE",
        "Fetch .* epoch ahead -1 .nodeEndpoints.*, Railgun nothing",
        "Fetch .* at (0|-1), epoch ahead -1.* Kafka FENCED_.*, Railgun (NONE|OFFSET_OUT_OF_RANGE)"),
    GAPS("cluster no_batch_overtakes_through_another_broker",
        "sequences .* Kafka OUT_OF_ORDER_SEQUENCE_NUMBER -1, Railgun NOT_ENOUGH_REPLICAS -1"),
    LARGE_BATCHES("differences a_batch_may_exceed_the_limit_if_no_record_does"),
    FEWER_REFUSALS("topics what_an_earlier_release_accepted_stays_usable",
        "try-create .*(-a[._]b|=[._]t).* Kafka InvalidTopicException, Railgun .*",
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
    PRODUCERS("differences transactions_keep_their_epoch_and_list_no_topic_of_offsets",
        "transaction .* __consumer_offsets-0: Kafka listed, Railgun nothing"),
    UNKNOWN_GROUPS("differences a_refused_commit_creates_no_group",
        "(acl-)?ConsumerGroupHeartbeat .* Kafka GROUP_ID_NOT_FOUND, Railgun UNKNOWN_MEMBER_ID"),
    UNKNOWN_IDS("topics an_unknown_id_is_unknown_whatever_name_is_beside_it"),
    GROUP_RIGHTS("differences version_3_always_has_the_rights_for_a_group",
        "DescribeGroups 3 .*authorizedOperations: Kafka -2147483648, .*"),
    COORDINATORS("differences anybody_finds_the_coordinator_of_a_group",
        "acl-FindCoordinator keyType:0.* Kafka GROUP_AUTHORIZATION_FAILED, Railgun NONE"),
    STRICTER_ACLS("differences acls_allow_less_than_in_kafka",
        "acl-DescribeAcls .* Kafka NONE, Railgun CLUSTER_AUTHORIZATION_FAILED",
        "cluster ACLs: Kafka \\[], Railgun SecurityDisabledException"),
    IMPLIED_RIGHTS("differences a_topic_shows_a_right_that_comes_from_the_cluster",
        "acl-.*topicAuthorizedOperations CREATE: Kafka false, Railgun true",
        "acl-.*clusterAuthorizedOperations IDEMPOTENT_WRITE: Kafka false, Railgun true"),
    MISSING_TOPICS("differences only_who_may_see_a_topic_learns_that_it_is_missing",
        "acl-(Produce|Fetch|DescribeProducers|DeleteRecords|Offset(Commit|Delete)|AddPart).*"
            + "-absent.* Kafka TOPIC_AUTHORIZATION_FAILED, Railgun UNKNOWN_TOPIC_OR_PARTITION",
        "acl-DeleteTopics .* Kafka UNKNOWN_TOPIC_OR_PARTITION, Railgun TOPIC_AUTHORIZATION_FAILED"),
    TRANSACTIONAL_PRODUCERS("teams a_producer_id_does_not_open_the_transaction_of_another_team"),
    SHARE_GROUPS("share aborted_and_replaced_records_are_left_out"),
    MISSING_REQUESTS("settings requests_that_are_not_supported_are_refused_or_logged",
        "requests .*(RaftVoter|Quorum|Unregister|UpdateFeatures|ShareGroupState).*",
        "requests .*(DelegationToken|Telemetry|StreamsGroup).*",
        "requests Alter(ClientQuotas|ReplicaLogDirs).*", "cluster right CLUSTER_ACTION: .*");

    private static final Path MANUAL = Path.of("docs/reference/kafka-differences.md");
    private final String test;
    private final List<Pattern> patterns;

    Accepted(String test, String... patterns) {
        this.test = test;
        this.patterns = Stream.of(patterns).map(Pattern::compile).toList();
    }

    static boolean covers(String line) {
        return Stream.of(values())
            .flatMap(row -> row.patterns.stream())
            .anyMatch(pattern -> pattern.matcher(line).matches());
    }

    static void checkTests() throws IOException {
        for (var row : values()) {
            String[] words = row.test.split(" ");
            Path file = Path.of("tests/gateways/kafka_" + words[0] + "_test.py");
            var test = Pattern.compile("(?m)^def (test|check)_" + words[1] + "\\(");
            if (!test.matcher(Files.readString(file)).find()) {
                throw new IllegalStateException(file + " lacks the test of " + row);
            }
        }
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
