// Numbers: a source connector. It writes each number below the size of a file to "connect".
import java.io.File;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

public final class Numbers extends SourceConnector {
    private String file;

    public String version() {
        return "1";
    }

    public ConfigDef config() {
        return new ConfigDef();
    }

    public void start(Map<String, String> settings) {
        file = settings.get("file");
    }

    public void stop() {}

    public Class<Counter> taskClass() {
        return Counter.class;
    }

    public List<Map<String, String>> taskConfigs(int count) {
        return IntStream.range(0, count)
            .mapToObj(i -> Map.of("file", file, "first", "" + i, "step", "" + count))
            .toList();
    }

    public static final class Counter extends SourceTask {
        private Map<String, String> part;
        private File file;
        private long next;
        private long step;

        public String version() {
            return "1";
        }

        public void start(Map<String, String> settings) {
            part = Map.of("first", settings.get("first"));
            file = new File(settings.get("file"));
            step = Long.parseLong(settings.get("step"));
            var stored = context.offsetStorageReader().offset(part);
            next = stored != null ? (Long) stored.get("next") : Long.parseLong(part.get("first"));
        }

        public void stop() {}

        public List<SourceRecord> poll() throws InterruptedException {
            var records = new ArrayList<SourceRecord>();
            Thread.sleep(50);
            for (long end = file.length(); next < end; next += step) {
                records.add(new SourceRecord(
                    part, Map.of("next", next + step), "connect", Schema.STRING_SCHEMA, "" + next));
            }
            return records;
        }
    }
}
