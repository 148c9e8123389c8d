import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.slf4j.LoggerFactory;

/**
 * Plays one seed on one node and on three. In each round, one story of each kind runs beside the
 * others. All pause in the middle, while nodes restart. So the seed decides all that a story meets.
 */
final class Main {
    static final boolean KEEPS_GOING = !option("KEEP_GOING").isEmpty();
    static final boolean TRACES = !option("TRACE").isEmpty();
    /** Each story takes this share of its steps. */
    static final int PERCENT = Integer.parseInt(System.getenv().getOrDefault("PERCENT", "100"));
    static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final int ROUNDS = 2;
    private static final int MINUTES_MAX = 15;
    private static final int PEER_IS_LATE = 75; // see beside.sh

    public static void main(String[] arguments) {
        try {
            Accepted.checkManual();
            Accepted.checkTests();
            CompletableFuture.delayedExecutor(MINUTES_MAX, TimeUnit.MINUTES).execute(Main::giveUp);
            together(Stream.of(1, 3).filter(nodes -> isWanted("NODES", nodes)).toList(), nodes -> {
                Path folder = Path.of(arguments[2], nodes.toString());
                try (var railgun = new RailgunCluster(
                         nodes, folder, Path.of(arguments[0]), Path.of(arguments[3]))) {
                    play(new KafkaCluster(nodes, folder), railgun, Long.parseLong(arguments[1]));
                }
            });
            System.out.printf("SEED=%s: %s operations, %d differences%n", arguments[1], Judge.COUNT,
                Judge.FOUND.size());
            Runtime.getRuntime().halt(exitCode());
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(2);
        }
    }

    private static int exitCode() {
        if (Judge.FOUND.isEmpty()) {
            return Judge.COUNT.get() > 0 ? 0 : 1;
        }
        return Judge.FOUND.stream().allMatch(Main::isKafkaLate) ? PEER_IS_LATE : 1;
    }

    private static boolean isKafkaLate(String fault) {
        return fault.endsWith(": Kafka TimeoutException, Railgun nothing") ||
            fault.contains("KafkaCluster waits for");
    }

    /** Starting and stopping a broker have no time limits of their own. */
    private static void giveUp() {
        Thread.getAllStackTraces().forEach(
            (thread, stack)
                -> LoggerFactory.getLogger(Main.class).error("{} {}", thread, List.of(stack)));
        System.out.println("the test hangs: java.log has the stacks");
        System.exit(2);
    }

    private static void play(Cluster kafka, Cluster railgun, long seed) throws Exception {
        List<Cluster> both = List.of(kafka, railgun);
        together(both, Cluster::start);
        for (int number = 1; number <= ROUNDS && Judge.mayGoOn(); number++) {
            if (!isWanted("ROUND", number)) {
                continue;
            }
            long began = System.nanoTime();
            var round = new Round(kafka, railgun, seed, number);
            var stories =
                wanted(new TopicStory(round), new SettingStory(round), new RecordStory(round),
                    new RequestStory(round), new OffsetStory(round), new GroupStory(round),
                    new TransactionStory(round), new ShareStory(round), new AclStory(round));
            together(stories, Story::playHalf);
            Dice dice = round.dice("restart");
            List<Integer> nodes = dice.oneIn(2) ? kafka.nodes : List.of(dice.of(kafka.nodes));
            boolean kills = !dice.oneIn(3);
            together(both, side -> side.restart(nodes, kills));
            stories.forEach(story -> story.judge.note((kills ? "kill " : "restart ") + nodes));
            together(stories, Story::playRest);
            together(wanted(new ClusterStory(round)), Story::playRest);
            System.out.printf("played %s   # %.0f s%n", round, (System.nanoTime() - began) / 1e9);
        }
    }

    private static List<Story> wanted(Story... all) {
        return Stream.of(all).filter(story -> isWanted("STORY", story.name)).toList();
    }

    private static String option(String name) {
        return System.getenv().getOrDefault(name, "");
    }

    private static boolean isWanted(String name, Object value) {
        return option(name).isEmpty() ||
            List.of(option(name).split(",")).contains(value.toString());
    }

    interface Job<T> {
        void run(T item) throws Exception;
    }

    static <T> void together(List<T> items, Job<T> job) throws Exception {
        List<Callable<T>> calls = new ArrayList<>();
        for (T item : items) {
            calls.add(() -> {
                job.run(item);
                return item;
            });
        }
        for (var each : THREADS.invokeAll(calls)) {
            each.get();
        }
    }
}
