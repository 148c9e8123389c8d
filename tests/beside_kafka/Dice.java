import java.util.ArrayList;
import java.util.Collection;
import java.util.SplittableRandom;

/** Seeded choices. Draw before an operation, never inside it: both sides must get the same. */
final class Dice {
    private final SplittableRandom random;

    Dice(long seed) {
        random = new SplittableRandom(seed);
    }

    int below(long end) {
        return random.nextInt((int) end);
    }

    boolean oneIn(int count) {
        return below(count) == 0;
    }

    /** The collection must have a fixed order, which `Set.of` and `Map.of` have not. */
    <T> T of(Collection<T> all) {
        return new ArrayList<>(all).get(below(all.size()));
    }

    @SafeVarargs
    final <T> T among(T... all) {
        return all[below(all.length)];
    }

    String letters(int count) {
        var text = new StringBuilder();
        random.ints(count, 'a', 'z' + 1).forEach(text::appendCodePoint);
        return text.toString();
    }
}
