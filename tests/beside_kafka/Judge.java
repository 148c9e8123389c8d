import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.regex.Pattern;
import org.apache.kafka.common.KafkaException;
import org.slf4j.LoggerFactory;

/** Runs each operation of a story on both sides, and reports what differs. */
final class Judge {
    static final AtomicInteger COUNT = new AtomicInteger();
    static final Set<String> FOUND = ConcurrentHashMap.newKeySet();
    private static final Duration SETTLING =
        Duration.ofSeconds(Long.parseLong(System.getenv().getOrDefault("PATIENCE", "40")));
    /**
     * Railgun shows work that goes on in the background: a node returns, a replica catches up, a
     * leader is elected, or a group rebalances.
     */
    private static final Pattern AT_WORK = Pattern.compile(
        String.join("|", "cluster nodes: .*", "Metadata .*(brokers|isrNodes).* Railgun nothing",
            "Metadata .*offlineReplicas.* Railgun \\d+",
            "describe \\d+ (in sync|led by a replica): .* Railgun false",
            ".* Railgun (LEADER_NOT_AVAILABLE|REQUEST_TIMED_OUT)",
            "groups? .* Railgun (\\w+Rebalance|Assigning|Reconciling) .*"));
    private static final int SLOW_SECONDS = 3;

    interface Operation {
        void run(Cluster side, Facts facts) throws Exception;
    }

    /** The sides may have different states now, so the story cannot go on. */
    static final class Parted extends Exception { private static final long serialVersionUID = 1; }

    /** What the clients must do, so that a side can settle. */
    Main.Job<Cluster> beforeRetry = side -> {};
    private final Round round;
    private final String story;
    private final List<String> history = new ArrayList<>();

    Judge(Round round, String story) {
        this.round = round;
        this.story = story;
    }

    static boolean mayGoOn() {
        return Main.KEEPS_GOING || FOUND.isEmpty();
    }

    /** Runs once. Returns what Kafka has shown. */
    Facts change(String what, Operation operation) throws Exception {
        note(what);
        Outcome outcome = compare(what, operation);
        conclude(outcome);
        if (!outcome.faults.isEmpty()) {
            throw new Parted();
        }
        return outcome.kafka;
    }

    /**
     * For what changes nothing. Railgun's first answer counts, unless it is AT_WORK. Kafka
     * is asked until it agrees, because its brokers learn of changes late. Returns whether the
     * sides agree even without the accepted differences.
     */
    boolean look(String what, Operation operation) throws Exception {
        Outcome outcome = compare(what, operation);
        Instant end = Instant.now().plus(SETTLING);
        for (long pauseMs = 20; outcome.hasNews() && Instant.now().isBefore(end);
             pauseMs = Math.min(2 * pauseMs, 2000)) {
            trace("again: " + outcome.faults);
            Thread.sleep(pauseMs);
            Main.together(List.of(round.kafka(), round.railgun()), beforeRetry);
            outcome = outcome.faults.stream().anyMatch(AT_WORK.asMatchPredicate())
                ? compare(what, operation)
                : compare(what, observe(round.kafka(), operation), outcome.railgun);
        }
        conclude(outcome);
        return outcome.kafka.all.equals(outcome.railgun.all);
    }

    void note(String what) {
        history.add(brief(what));
    }

    /** Prints each kind of fault only once. */
    void report(String what, List<String> faults) {
        var news = faults.stream().filter(fault -> FOUND.add(kindOf(fault))).toList();
        if (!news.isEmpty()) {
            var text = new StringBuilder(
                "DIFFERENT: make beside-kafka " + round + " STORY=" + story + "\n");
            history.stream()
                .skip(Math.max(0, history.size() - 8))
                .forEach(each -> text.append("    after " + each + "\n"));
            text.append("  " + brief(what) + "\n");
            news.stream().limit(12).forEach(each -> text.append("  ! " + brief(each) + "\n"));
            System.out.print(text);
        }
    }

    private record Outcome(String what, Facts kafka, Facts railgun, List<String> faults) {
        boolean hasNews() {
            return faults.stream().anyMatch(fault -> !FOUND.contains(kindOf(fault)));
        }
    }

    private void conclude(Outcome outcome) {
        COUNT.incrementAndGet();
        trace(outcome.what + " -> " + outcome.kafka.all);
        report(outcome.what, outcome.faults);
    }

    private void trace(String text) {
        if (Main.TRACES) {
            System.out.printf(
                "%tT %s STORY=%s %s%n", System.currentTimeMillis(), round, story, brief(text));
        }
    }

    private Outcome compare(String what, Operation operation) throws Exception {
        Future<Facts> other = Main.THREADS.submit(() -> observe(round.railgun(), operation));
        return compare(what, observe(round.kafka(), operation), other.get());
    }

    private static Outcome compare(String what, Facts kafka, Facts railgun) {
        Set<String> names = new TreeSet<>(kafka.all.keySet());
        names.addAll(railgun.all.keySet());
        if (!Objects.equals(kafka.all.get("error"), railgun.all.get("error"))) {
            names = Set.of("error");
        }
        for (String name : List.copyOf(names)) { // an error explains why other fields are missing
            if (name.endsWith(".errorCode") &&
                !Objects.equals(kafka.all.get(name), railgun.all.get(name))) {
                names = Set.of(name);
            }
        }
        List<String> faults = new ArrayList<>();
        for (String name : names) {
            String theirs = kafka.all.getOrDefault(name, "nothing");
            String ours = railgun.all.getOrDefault(name, "nothing");
            String line = name + ": Kafka " + theirs + ", Railgun " + ours;
            // If both sides hang, nothing was compared.
            if (ours.equals("TimeoutException") ||
                !theirs.equals(ours) && !Accepted.covers(what + " " + line)) {
                faults.add(what.split(" ")[0] + " " + line);
            }
        }
        return new Outcome(what, kafka, railgun, faults);
    }

    private Facts observe(Cluster side, Operation operation) throws Exception {
        var facts = new Facts();
        Instant began = Instant.now();
        try {
            operation.run(side, facts);
        } catch (ExecutionException | KafkaException | IOException error) {
            LoggerFactory.getLogger(side.getClass()).warn(error.toString());
            facts.put("error", Facts.kindOf(error));
        }
        long seconds = Duration.between(began, Instant.now()).toSeconds();
        if (seconds >= SLOW_SECONDS) {
            trace("slow: " + side.getClass().getName() + " took " + seconds + " s");
        }
        return facts;
    }

    /** Without the names of topics and groups, and without numbers. */
    private static String kindOf(String fault) {
        return fault.replaceAll("\\S*[a-z]\\d+-\\S*|\\d+", "#");
    }

    private static String brief(String text) {
        String line =
            text.replaceAll("([a-z]{8})[a-z]{22,}", "$1...").replaceAll("\\p{Cntrl}", "?");
        return line.length() > 500 ? line.substring(0, 500) + "..." : line;
    }
}
