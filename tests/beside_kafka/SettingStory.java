import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigsOptions;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.requests.AlterConfigsRequest;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Every setting in Kafka's own list, with legal and illegal values, on topics without records. */
final class SettingStory extends Story {
    private final List<String> waiting = new ArrayList<>();

    SettingStory(Round round) {
        super(round, "settings", 45);
        add(3, this::create);
        add(12, this::alter);
        add(1, this::replace);
        add(2, this::tryMany);
    }

    @Override
    void review() throws Exception {
        for (String topic : topics.names()) {
            describe(judge, resource(topic));
        }
    }

    static ConfigResource resource(String topic) {
        return new ConfigResource(ConfigResource.Type.TOPIC, topic);
    }

    static void describe(Judge judge, ConfigResource resource) throws Exception {
        judge.look("settings of " + resource, (side, facts) -> {
            var options = new DescribeConfigsOptions().includeSynonyms(true);
            for (var each : side.admin.describeConfigs(List.of(resource), options)
                                .all()
                                .get()
                                .get(resource)
                                .entries()) {
                facts.put(each.name(), each.value());
                facts.put(each.name() + " source", each.source());
                facts.put(each.name() + " kind",
                    List.of(each.type(), each.isReadOnly(), each.isSensitive()));
                facts.put(each.name() + " synonyms",
                    each.synonyms()
                        .stream()
                        .map(other -> other.name() + "=" + other.value())
                        .toList());
            }
        });
    }

    /** No setting comes again before all have had their turn. */
    private String nextName() {
        if (waiting.isEmpty()) {
            waiting.addAll(Facts.sorted(LogConfig.nonInternalConfigNames()));
            waiting.addAll(
                List.of("no.such.setting", "cleanup.policy", "cleanup.policy", "retention.ms"));
        }
        return waiting.remove(dice.below(waiting.size()));
    }

    private String anyValue(String name) {
        var key = LogConfig.configKeys().get(name);
        if (key == null || dice.oneIn(10)) {
            return dice.among("", "many", "1.5", "-5", "9223372036854775808");
        }
        if (dice.oneIn(6)) {
            return ConfigDef.convertToString(key.defaultValue, key.type);
        }
        if (name.equals("cleanup.policy")) {
            return dice.among("compact", "delete", "compact,delete", "delete,compact", "Compact");
        }
        if (name.equals("compression.type")) {
            return dice.among("gzip", "snappy", "lz4", "zstd", "uncompressed", "none", "GZIP");
        }
        if (name.equals("min.insync.replicas")) { // with a blank, it breaks Kafka's controller
            return dice.among("0", "1", "2", "3", "9");
        }
        if (name.equals("segment.index.bytes")) { // Kafka accepts 4 to 11, and then opens no log
            return dice.among("-1", "3", "12", " 0100 ", "1048576", "2147483647", "2147483648");
        }
        switch (key.type) {
        case BOOLEAN:
            return dice.among("true", "false", "TRUE", " false", "1");
        case DOUBLE:
            return dice.among("0", "0.01", "0.50", "1", ".3", "1e-4");
        case LIST:
            return dice.among("*", "0:1", "0:1,1:2", "0");
        case STRING:
            return dice.among("CreateTime", "LogAppendTime", "createtime");
        default:
            return dice.among("-2", "-1", "0", "1", "2", "3", "9", "+17", " 0100 ", "60000",
                "1048576", "86400000", "2147483647", "2147483648", "9223372036854775807");
        }
    }

    private Map<String, String> anySettings() {
        Map<String, String> all = new TreeMap<>();
        for (int left = dice.below(4); left > 0; left--) {
            all.computeIfAbsent(nextName(), this::anyValue);
        }
        return all;
    }

    private void create() throws Exception {
        String topic = dice.of(topics.names());
        topics.delete(topic);
        var definition = new NewTopic(topic, 1 + dice.below(2), (short) -1).configs(anySettings());
        topics.tryChange(
            "define " + topic + " " + definition.configs(), topic, isDry -> (side, facts) -> {
                var result = side.admin.createTopics(
                    List.of(definition), new CreateTopicsOptions().validateOnly(isDry));
                var shown = result.config(topic).get();
                facts.put("count", shown.entries().size());
                definition.configs().keySet().forEach(
                    name -> facts.put(name, shown.get(name).source()));
            });
        describe(judge, resource(topic));
    }

    /** One dry run checks many values. */
    private void tryMany() throws Exception {
        Map<String, NewTopic> all = new TreeMap<>();
        for (int i = 0; i < 100; i++) {
            String name = nextName();
            boolean isUntidy = name.equals("cleanup.policy") && dice.oneIn(2);
            String value = isUntidy ? dice.among("delete, compact", "delete,delete", "delete,")
                                    : anyValue(name);
            all.put(name + "=" + value,
                new NewTopic(prefix + i, 1, (short) 1).configs(Map.of(name, value)));
        }
        judge.look("try-many", (side, facts) -> {
            var results =
                side.admin.createTopics(all.values(), new CreateTopicsOptions().validateOnly(true))
                    .values();
            for (var each : all.entrySet()) {
                facts.attempt(each.getKey(), results.get(each.getValue().name())::get);
            }
        });
    }

    private void alter() throws Exception {
        String topic = topics.any();
        String name = nextName();
        boolean isList = LogConfig.configType(name).orElse(null) == ConfigDef.Type.LIST;
        var how = isList || dice.oneIn(5) ? dice.among(AlterConfigOp.OpType.values())
                                          : AlterConfigOp.OpType.SET;
        String value = anyValue(name);
        var change = new AlterConfigOp(
            new ConfigEntry(name, value), value.isEmpty() ? AlterConfigOp.OpType.SET : how);
        topics.tryChange("alter " + topic + " " + change.opType() + " " + name + "=" + value, topic,
            isDry -> (side, facts) -> {
                var options = new AlterConfigsOptions().validateOnly(isDry);
                facts.attempt(name,
                    side.admin
                        .incrementalAlterConfigs(Map.of(resource(topic), List.of(change)), options)
                        .all()::get);
            });
        describe(judge, resource(topic));
    }

    /** The older request, which Terraform sends, resets all settings that it does not name. */
    private void replace() throws Exception {
        String topic = topics.any();
        var settings = anySettings();
        var entries =
            settings.entrySet()
                .stream()
                .map(each -> new AlterConfigsRequest.ConfigEntry(each.getKey(), each.getValue()))
                .toList();
        var wish = Map.of(resource(topic), new AlterConfigsRequest.Config(entries));
        topics.tryChange("replace " + topic + " " + settings, topic, isDry -> (side, facts) -> {
            Wire.note(facts,
                side.wire.ask(1, new AlterConfigsRequest.Builder(wish, isDry).build().data(), 2),
                2);
        });
        describe(judge, resource(topic));
    }
}
