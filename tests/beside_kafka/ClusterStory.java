import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.message.ApiVersionsRequestData;
import org.apache.kafka.common.message.ApiVersionsResponseData;
import org.apache.kafka.common.protocol.ApiKeys;

/** The cluster's description, and its defaults for new topics. No other story may run beside it. */
final class ClusterStory extends Story {
    private static final ConfigResource BROKERS =
        new ConfigResource(ConfigResource.Type.BROKER, "");
    private static final List<String> NAMES = List.of("log.retention.ms", "log.retention.bytes",
        "message.max.bytes", "log.segment.bytes", "log.cleaner.delete.retention.ms");

    ClusterStory(Round round) {
        super(round, "cluster", 4);
        add(1, this::setDefault);
    }

    @Override
    void review() throws Exception {
        judge.look("cluster", (side, facts) -> {
            var shown = side.admin.describeCluster(
                new DescribeClusterOptions().includeAuthorizedOperations(true));
            facts.put("nodes",
                Facts.sorted(shown.nodes().get().stream().map(node -> node.id()).toList()));
            facts.put("has a controller", shown.nodes().get().contains(shown.controller().get()));
            shown.authorizedOperations().get().forEach(each -> facts.put("right " + each, true));
            facts.attempt("ACLs", side.admin.describeAcls(AclBindingFilter.ANY).values()::get);
        });
        judge.look("requests", (side, facts) -> {
            var shown =
                (ApiVersionsResponseData) side.wire.ask(1, new ApiVersionsRequestData(), 0).data();
            shown.apiKeys().forEach(
                each -> facts.put(ApiKeys.forId(each.apiKey()).name, "offered"));
        });
    }

    @Override
    void end(Cluster side) throws Exception {
        for (String name : NAMES) {
            set(side, name, null);
        }
    }

    private void setDefault() throws Exception {
        String name = dice.of(NAMES);
        String value = dice.among("2000000", "86400000", "999999999", "many", null);
        topics.deleteAll();
        judge.change("default " + name + "=" + value, (side, facts) -> set(side, name, value));
        judge.look("brokers " + name, (side, facts) -> {
            for (int node : side.nodes) {
                var broker = new ConfigResource(ConfigResource.Type.BROKER, Integer.toString(node));
                var shown =
                    side.admin.describeConfigs(List.of(broker)).all().get().get(broker).get(name);
                boolean isSet = shown != null &&
                    shown.source() == ConfigEntry.ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG;
                facts.put(node, isSet ? shown.value() : null);
            }
        });
        SettingStory.describe(judge, BROKERS);
        SettingStory.describe(judge, SettingStory.resource(topics.any()));
    }

    private static void set(Cluster side, String name, String value) throws Exception {
        var how = value != null ? AlterConfigOp.OpType.SET : AlterConfigOp.OpType.DELETE;
        side.admin
            .incrementalAlterConfigs(
                Map.of(BROKERS, List.of(new AlterConfigOp(new ConfigEntry(name, value), how))))
            .all()
            .get();
        side.spread();
    }
}
