import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.slf4j.LoggerFactory;

/** Drawn operations on one subject. All its topics, groups and IDs have `prefix` in their names. */
abstract class Story {
    interface Step {
        void run() throws Exception;
    }

    final String name;
    final String prefix;
    final Round round;
    final Dice dice;
    final Judge judge;
    final Topics topics;
    private final int length;
    private final List<Step> steps = new ArrayList<>();
    private boolean hasParted;

    /** `length`: the steps before the restart, and again after it. */
    Story(Round round, String name, int length) {
        this.round = round;
        this.name = name;
        this.length = (length * Main.PERCENT + 99) / 100;
        prefix = name + round.number() + "-";
        dice = round.dice(name);
        judge = new Judge(round, name);
        topics = new Topics(round, judge, dice, prefix);
    }

    final void add(int weight, Step step) {
        steps.addAll(Collections.nCopies(weight, step));
    }

    /** Looks at the whole state: before and after the restart, and at the end. */
    abstract void review() throws Exception;

    /** Closes the clients that stay between steps, and undoes what other stories could notice. */
    void end(Cluster side) throws Exception {}

    final void playHalf() {
        for (int i = 0; i < length; i++) {
            play(dice.of(steps));
        }
        play(this::review);
    }

    final void playRest() throws Exception {
        play(this::review);
        playHalf();
        Main.together(List.of(round.kafka(), round.railgun()), this::end);
        play(topics::deleteAll);
    }

    private void play(Step step) {
        try {
            if (!hasParted && Judge.mayGoOn()) {
                step.run();
            }
        } catch (Judge.Parted reported) {
            hasParted = true;
        } catch (Exception error) {
            hasParted = true;
            LoggerFactory.getLogger(getClass()).error("the story has failed", error);
            judge.report("the story cannot go on", List.of(error.toString()));
        }
    }
}
