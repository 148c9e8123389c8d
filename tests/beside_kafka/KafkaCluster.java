import java.io.IOException;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.server.SharedServer;
import kafka.tools.StorageTool;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.requests.AlterConfigsRequest;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/** Apache Kafka. Its brokers and its controller run in this process, which saves processor time. */
final class KafkaCluster extends Cluster {
    private static final int CONTROLLER = 0;
    // Nothing is removed in the background, and groups do not wait. No default of topics changes.
    private static final List<String> SETTINGS =
        List.of("log.initial.task.delay.ms=86400000", "log.cleaner.enable=false",
            "offsets.retention.check.interval.ms=86400000", "auto.leader.rebalance.enable=false",
            "group.initial.rebalance.delay.ms=0", "group.consumer.heartbeat.interval.ms=500",
            "group.consumer.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500",
            "group.share.min.heartbeat.interval.ms=500", "broker.heartbeat.interval.ms=500",
            "broker.session.timeout.ms=30000", "replica.fetch.backoff.ms=50",
            "replica.fetch.wait.max.ms=200", "num.network.threads=1", "num.io.threads=3",
            "background.threads=2", "metric.reporters=", "transaction.state.log.min.isr=1",
            "share.coordinator.state.topic.min.isr=1", "controller.listener.names=CONTROLLER",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "listener.security.protocol.map="
                + "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
            "super.users=User:ANONYMOUS", "sasl.enabled.mechanisms=PLAIN",
            "listener.name.sasl_plaintext.plain." +
                plainLogin("user_" + AclStory.USER + "=" + AclStory.PASSWORD));

    private final Path folder;
    private final Map<Integer, KafkaRaftServer> servers = new ConcurrentHashMap<>();

    KafkaCluster(int size, Path folder) {
        super(size, 10000);
        this.folder = folder;
    }

    @Override
    void startNodes() throws Exception {
        Files.createDirectories(folder);
        for (int node = CONTROLLER; node <= nodes.size(); node++) {
            Files.write(file(node), settingsOf(node));
            String[] words = {
                "format", "-t", "YmVzaWRlLWthZmthLTAwMQ", "-c", file(node).toString()};
            StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream()));
        }
        startNode(CONTROLLER);
        Main.together(nodes, this::startNode);
    }

    /** Kafka always stops cleanly: a killed Railgun must keep as much. */
    @Override
    void restartNodes(List<Integer> chosen, boolean kills) throws Exception {
        Main.together(chosen, node -> servers.get(node).shutdown());
        // Otherwise the controller would refuse the brokers until their old sessions expire.
        servers.get(CONTROLLER).shutdown();
        startNode(CONTROLLER);
        Main.together(chosen, this::startNode);
    }

    @Override
    void spread() throws Exception {
        long last = inside(CONTROLLER).raftManager().client().logEndOffset() - 1;
        for (int node : nodes) {
            until("its metadata", () -> inside(node).loader().lastAppliedOffset() >= last);
        }
    }

    @Override
    Admin root() {
        return Admin.create(config());
    }

    @Override
    int loginPort(int node) {
        return port(node) + 1;
    }

    /** A restarted broker would give the old settings to a new topic of this name. */
    @Override
    void delete(String topic) throws Exception {
        var none = Map.of(SettingStory.resource(topic), new AlterConfigsRequest.Config(List.of()));
        wire.ask(1, new AlterConfigsRequest.Builder(none, false).build().data(), 2);
        super.delete(topic);
    }

    /** No request tells when a broker has acted on a change. */
    private SharedServer inside(int node) throws ReflectiveOperationException {
        var field = KafkaRaftServer.class.getDeclaredField("sharedServer");
        field.setAccessible(true);
        return (SharedServer) field.get(servers.get(node));
    }

    private void startNode(int node) throws IOException {
        var config = KafkaConfig.fromProps(Utils.loadProps(file(node).toString()), false);
        servers.put(node, new KafkaRaftServer(config, Time.SYSTEM));
        servers.get(node).startup();
    }

    private Path file(int node) {
        return folder.resolve("kafka" + node + ".properties");
    }

    private List<String> settingsOf(int node) {
        List<String> all = new ArrayList<>(SETTINGS);
        all.add("node.id=" + node);
        all.add("process.roles=" + (node == CONTROLLER ? "controller" : "broker"));
        all.add("listeners=" + (node == CONTROLLER ? "CONTROLLER" : "PLAINTEXT") +
            "://127.0.0.1:" + port(node) +
            (node == CONTROLLER ? "" : ",SASL_PLAINTEXT://127.0.0.1:" + loginPort(node)));
        all.add("controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + port(CONTROLLER));
        all.add("log.dirs=" + folder.resolve("kafka" + node));
        all.add("default.replication.factor=" + nodes.size());
        for (String topic :
            List.of("offsets.topic", "transaction.state.log", "share.coordinator.state.topic")) {
            all.add(topic + ".num.partitions=1");
            all.add(topic + ".replication.factor=" + nodes.size());
        }
        return all;
    }
}
