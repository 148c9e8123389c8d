import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * The differences that stay. Each is a row of the manual's table, which gives the reason. A pattern
 * matches the operation and the reported line. Without one, a story names the row where it applies.
 */
enum Accepted {
    MARKERS,
    ABORTED_RECORDS;

    private static final Path MANUAL = Path.of("docs/reference/kafka-differences.md");
    private final List<Pattern> patterns;

    Accepted(String... patterns) {
        this.patterns = Stream.of(patterns).map(Pattern::compile).toList();
    }

    static boolean covers(String line) {
        return Stream.of(values())
            .flatMap(row -> row.patterns.stream())
            .anyMatch(pattern -> pattern.matcher(line).matches());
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
