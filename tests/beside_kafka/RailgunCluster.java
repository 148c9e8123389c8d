import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;

/** Railgun's nodes, started with `adminctl up`. */
final class RailgunCluster extends Cluster implements AutoCloseable {
    private final Path folder;
    private final Path programs;
    private final Path logs;
    private final Map<Integer, List<ProcessHandle>> processes = new ConcurrentHashMap<>();
    private String rootToken;

    RailgunCluster(int size, Path folder, Path programs, Path logs) {
        super(size, 20000);
        this.folder = folder;
        this.programs = programs;
        this.logs = logs;
        Runtime.getRuntime().addShutdownHook(
            new Thread(() -> processes.keySet().forEach(this::kill)));
    }

    @Override
    void startNodes() throws Exception {
        up(1, "");
        rootToken =
            adminctl(1, "user add owner --role root").replaceAll("(?s).*?(rgt1[^@]*).*", "$1");
        for (int node : nodes.subList(1, nodes.size())) {
            up(node, " --join " + adminctl(1, "cluster token"));
        }
        awaitHealth();
    }

    @Override
    void restartNodes(List<Integer> chosen, boolean kills) throws Exception {
        checkDaemons();
        Main.together(chosen, node -> {
            if (kills) {
                kill(node);
            } else {
                adminctl(node, "down");
            }
            until("its daemons' end",
                () -> processes.get(node).stream().noneMatch(ProcessHandle::isAlive));
        });
        Main.together(chosen, node -> up(node, ""));
        awaitHealth();
    }

    @Override
    Admin root() {
        return Admin.create(config("security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
            plainLogin("username=owner password=\"" + rootToken + "\"")));
    }

    @Override
    public void close() throws IOException {
        try {
            checkDaemons();
        } finally {
            processes.keySet().forEach(this::kill);
            for (int node : processes.keySet()) {
                for (var log : dir(node).resolve("log").toFile().listFiles()) {
                    Files.copy(log.toPath(),
                        logs.resolve(node + "-of-" + nodes.size() + "-" + log.getName()));
                }
            }
        }
    }

    /** A node starts a crashed daemon again, so clients may notice nothing. */
    private void checkDaemons() {
        processes.forEach((node, all) -> {
            if (!all.stream().allMatch(ProcessHandle::isAlive)) {
                throw new IllegalStateException(
                    "a daemon of node " + node + " of " + nodes.size() + " has ended");
            }
        });
    }

    private void awaitHealth() throws Exception {
        if (nodes.size() > 1) {
            until("health", () -> !adminctl(1, "cluster status --wait").isEmpty());
        }
        for (int node : nodes) {
            noteProcesses(node);
        }
    }

    private void up(int node, String more) throws Exception {
        adminctl(node,
            "up --detach --kafka-port %d --port %d --cluster-port %d%s".formatted(
                port(node), port(node) + 1, port(node) + 100, more));
        noteProcesses(node);
    }

    private void noteProcesses(int node) throws IOException {
        long pid = Long.parseLong(Files.readString(dir(node).resolve("lock")).trim());
        var supervisor = ProcessHandle.of(pid).orElseThrow();
        processes.put(node, Stream.concat(Stream.of(supervisor), supervisor.children()).toList());
    }

    private void kill(int node) {
        var supervisor = processes.get(node).get(0);
        var daemons = supervisor.children().toList();
        supervisor.destroyForcibly();
        daemons.forEach(ProcessHandle::destroyForcibly);
    }

    private Path dir(int node) {
        return folder.resolve("railgun" + node);
    }

    private String adminctl(int node, String words) throws IOException, InterruptedException {
        var builder = new ProcessBuilder(
            programs + "/adminctl", "--dir", dir(node).toString(), "--timeout", "60s");
        builder.command().addAll(List.of(words.split(" ")));
        var environment = builder.environment();
        environment.keySet().removeIf(name -> name.startsWith("RAILGUN_"));
        environment.put("RAILGUN_RAFTD_CLUSTER_ADVERTISE", "127.0.0.1");
        environment.put("RAILGUN_FRONTD_TIMEOUTS_DRAIN_GRACE", "100ms");
        for (String daemon : List.of("FRONTD", "ROUTERD", "LOGD", "RAFTD", "TIERD", "PUSHD")) {
            environment.put("RAILGUN_" + daemon + "_HTTP_PORT", "0");
        }
        builder.redirectError(
            ProcessBuilder.Redirect.appendTo(logs.resolve("adminctl.log").toFile()));
        Process process = builder.start();
        String output = new String(process.getInputStream().readAllBytes()).trim();
        if (process.waitFor() != 0) {
            throw new IOException("adminctl " + words + " has failed: " + output);
        }
        return output;
    }
}
