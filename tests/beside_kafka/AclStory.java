import java.util.List;
import java.util.concurrent.Callable;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AccessControlEntryFilter;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.FindCoordinatorRequest.CoordinatorType;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourcePatternFilter;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.security.authorizer.AclEntry;

/** A user's ACLs come and go. After each change, the user sends all of acl_requests.txt. */
final class AclStory extends Story {
    static final String USER = "guest";
    static final String PASSWORD = "secret";
    private final List<String> groups = List.of(prefix + "g", prefix + "h ü");
    private final List<String> ids = List.of(prefix + "t", prefix + "u ü");
    private boolean hasUser;

    AclStory(Round round) {
        super(round, "acls", 4);
        add(1, () -> {
            addUser();
            changeAcls();
            review();
        });
    }

    @Override
    void review() throws Exception {
        String group = dice.of(groups);
        String id = dice.of(ids);
        Groups.commit(judge, group, topics.anyPartition(), new OffsetAndMetadata(0));
        var partition = new TopicPartition(dice.oneIn(6) ? prefix + "absent" : topics.any(), 0);
        int node = dice.of(round.kafka().nodes);
        for (var each : AclRequest.allAbout(partition.topic(), group, id)) {
            ApiMessage message = each.message();
            String what = "acl-" + each.name() + " " + each.fields();
            Judge.Operation operation = (side, facts) -> {
                Callable<Integer> to = each.receiver().equals("any") ? ()
                    -> node
                    : each.receiver().equals("leader") ? side.wire.leader(partition)
                : each.receiver().equals("group")
                    ? side.wire.coordinator(CoordinatorType.GROUP, group)
                    : side.wire.coordinator(CoordinatorType.TRANSACTION, id);
                send(each, message, side, to, facts);
            };
            if (each.kind().equals("change")) {
                topics.change(what, partition.topic(), operation);
            } else {
                judge.look(what, operation);
            }
        }
        // What was refused has changed nothing.
        Groups.offsets(judge, group, false);
        judge.look("ends", (side, facts) -> {
            for (var each : topics.partitions()) {
                facts.put(each, side.offset(each, OffsetSpec.latest()));
            }
        });
    }

    @Override
    void end(Cluster side) throws Exception {
        try (var root = side.root()) {
            root.deleteAcls(List.of(AclBindingFilter.ANY)).all().get();
        }
    }

    private void send(AclRequest row, ApiMessage message, Cluster side, Callable<Integer> to,
        Facts facts) throws Exception {
        var wire = new Wire(side, "\0" + USER + "\0" + PASSWORD);
        var answer = wire.insist(to, message, row.version());
        Wire.note(facts, answer, row.version());
        boolean isList = row.kind().equals("list");
        // Other stories compare the other fields, and own the other items of a list.
        facts.all.keySet().removeIf(
            path -> !path.matches(isList ? ".errorCode" : ".*(rrorCode|Operations)"));
        nameRights(facts);
        if (isList) {
            var shown = new StringBuilder(answer.toString());
            for (int node : row.name().startsWith("List") ? side.nodes : List.<Integer>of()) {
                shown.append(wire.insist(() -> node, message, row.version()));
            }
            Stream.of(topics.names(), groups, ids)
                .flatMap(List::stream)
                .forEach(name -> facts.put(name + " is listed", shown.indexOf(name) >= 0));
        }
    }

    private static void nameRights(Facts facts) {
        for (String path : List.copyOf(facts.all.keySet())) {
            if (path.endsWith("Operations")) {
                int bits = Integer.parseInt(facts.all.remove(path));
                for (var each : AclOperation.values()) {
                    facts.put(path + " " + each, (bits >> each.code() & 1) != 0);
                }
            }
        }
    }

    /** Kafka's PLAIN has the same password in its settings. */
    private void addUser() throws Exception {
        if (!hasUser) {
            var kind = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
            var password = new UserScramCredentialUpsertion(USER, kind, PASSWORD);
            judge.change("password", (side, facts) -> {
                try (var root = side.root()) {
                    root.alterUserScramCredentials(List.of(password)).all().get();
                }
            });
        }
        hasUser = true;
    }

    private void changeAcls() throws Exception {
        var pattern = anyPattern();
        var old = dice.oneIn(2)
            ? AclBindingFilter.ANY
            : new AclBindingFilter(
                  new ResourcePatternFilter(pattern.resourceType(), pattern.name(),
                      dice.among(PatternType.MATCH, PatternType.ANY, pattern.patternType())),
                  AccessControlEntryFilter.ANY);
        var added = Stream.generate(this::anyAcl).limit(dice.below(14)).distinct().toList();
        var texts = added.stream().map(AclStory::text).toList();
        judge.change("acls " + texts + " instead of " + old.patternFilter(), (side, facts) -> {
            try (var root = side.root()) {
                facts.put("deleted", Facts.sorted(root.deleteAcls(List.of(old)).all().get()));
                if (!added.isEmpty()) {
                    root.createAcls(added).all().get();
                }
                side.spread();
                var all = root.describeAcls(AclBindingFilter.ANY).values().get();
                facts.put("all", all.stream().map(AclStory::text).sorted().toList());
            }
        });
    }

    private static String text(AclBinding acl) {
        return acl.entry().permissionType() + " " + acl.entry().operation() + " " +
            acl.pattern().resourceType() + " " + acl.pattern().name() +
            (acl.pattern().patternType() == PatternType.PREFIXED ? "..." : "");
    }

    private ResourcePattern anyPattern() {
        var type = dice.among(ResourceType.TOPIC, ResourceType.TOPIC, ResourceType.TOPIC,
            ResourceType.GROUP, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID,
            ResourceType.CLUSTER);
        if (type == ResourceType.CLUSTER) {
            return new ResourcePattern(type, "kafka-cluster", PatternType.LITERAL);
        }
        String name = dice.of(type == ResourceType.TOPIC ? topics.names()
                : type == ResourceType.GROUP             ? groups
                                                         : ids);
        return dice.oneIn(2)
            ? new ResourcePattern(type, dice.among(name, name, "*"), PatternType.LITERAL)
            : new ResourcePattern(type, dice.among(name, prefix, prefix), PatternType.PREFIXED);
    }

    private AclBinding anyAcl() {
        var pattern = anyPattern();
        var type = pattern.resourceType();
        var operation = dice.oneIn(5)
            ? AclOperation.ALL
            : dice.of(AclEntry.supportedOperations(type).stream().sorted().toList());
        var permission = dice.oneIn(5) ? AclPermissionType.DENY : AclPermissionType.ALLOW;
        boolean differs = permission == AclPermissionType.DENY
            ? type == ResourceType.TOPIC && operation == AclOperation.DESCRIBE
            : type == ResourceType.CLUSTER &&
                (operation == AclOperation.ALL || operation == AclOperation.CLUSTER_ACTION);
        return differs ? anyAcl() // see Accepted.STRICTER_ACLS
                       : new AclBinding(pattern,
                             new AccessControlEntry("User:" + USER, "*", operation, permission));
    }
}
