import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.common.KafkaException;

/** What a program has seen of one operation, as named texts. */
final class Facts {
    final Map<String, String> all = new TreeMap<>();

    void put(Object name, Object value) {
        all.put(name.toString(), String.valueOf(value));
    }

    /** Notes the result of the call, or the kind of its error. Messages are not compared. */
    void attempt(Object name, Callable<?> call) throws Exception {
        try {
            put(name, Objects.requireNonNullElse(call.call(), "ok"));
        } catch (ExecutionException | KafkaException error) {
            put(name, kindOf(error));
        }
    }

    void await(Map<?, ? extends Future<?>> futures) throws Exception {
        for (var each : futures.entrySet()) {
            attempt(each.getKey(), each.getValue()::get);
        }
    }

    boolean isOk() {
        return all.values().stream().noneMatch(value -> value.endsWith("Exception"));
    }

    static String kindOf(Throwable error) {
        return error.getCause() != null ? kindOf(error.getCause())
                                        : error.getClass().getSimpleName();
    }

    static List<String> sorted(Collection<?> items) {
        return items == null ? null : items.stream().map(String::valueOf).sorted().toList();
    }
}
