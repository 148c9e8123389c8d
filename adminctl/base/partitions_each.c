/* partitions_each: runs a command for one partition after the other, and reports once. Must never
 * return 0 if a partition has failed or was not tried. */
#include <inttypes.h>

#include "common/base/mem.h"
#include "common/show/output_merge.h"
#include "common/base/str.h"

#include "adminctl/base/foreign.h"
#include "adminctl/base/held_errors.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/topic_glance.h"

enum {
    ERRORS_SHOWN = 3,
    UNAVAILABLE_MAX = 3, /* in a row; each may take as long as the timeout */
};

enum outcome { OUTCOME_LEFT, OUTCOME_DONE, OUTCOME_LACKS, OUTCOME_COUNT };
/* Partitions are tried in this order. */
enum turn { TURN_DECIDES, TURN_USUAL, TURN_LEADERLESS, TURN_ENDS };

struct round {
    const struct partitions *chosen;
    enum outcome *outcomes;
    struct output **parts;
    uint32_t counts[OUTCOME_COUNT]; /* of those that were tried */
    struct buf lack;                /* the first error that says "not found" */
    int exit_code;
    bool (*has_enough)(void);
};

void partitions_expand(struct buf *out, const char *text, const char *const *arguments)
{
    for (const char *at = or_empty(text); *at != '\0'; at++) {
        if (*at == '$') {
            buf_printf(out, "%.255s", or_empty(foreign_typed(arguments[*++at - '1'])));
        } else {
            buf_append_byte(out, (uint8_t) *at);
        }
    }
}

int partitions_call(struct ctl *ctl, uint32_t partition, int (*run)(struct ctl *ctl))
{
    const struct ctl before = *ctl;
    struct partitions chosen = *ctl->partitions;
    const char *arguments[OPTIONS_ARGUMENTS_MAX] = {PARTITION_NAME(chosen.topic, partition)};
    LOCAL_BUF(what);
    for (int i = 1; i < ctl->argument_count; i++) {
        arguments[i] = ctl->arguments[i];
    }
    partitions_expand(&what, chosen.row->what, arguments);
    chosen.current = partition;
    ctl->partitions = &chosen;
    ctl->arguments = arguments;
    ctl->what = buf_text(&what);
    int result = run(ctl);
    ctl->partitions = before.partitions;
    ctl->arguments = before.arguments;
    ctl->what = before.what;
    return result;
}

static int try_one(struct round *self, struct ctl *ctl, uint32_t partition,
                   int (*run)(struct ctl *ctl))
{
    LOCAL_BUF(errors);
    ctl->hides_not_found = self->lack.size != 0;
    ctl_hold_errors(&errors);
    output_divert(&self->parts[partition]);
    int result = partitions_call(ctl, partition, run);
    output_divert(NULL);
    ctl_hold_errors(NULL);
    ctl->hides_not_found = false;

    bool lacks = result == CTL_NOT_FOUND && self->chosen->row->partitions->may_lack;
    enum outcome outcome = result == 0 ? OUTCOME_DONE : lacks ? OUTCOME_LACKS : OUTCOME_LEFT;
    self->outcomes[partition] = outcome;
    self->counts[outcome]++;
    if (lacks && self->lack.size == 0) {
        buf_append(&self->lack, buf_span(&errors));
    } else if (!lacks && self->counts[outcome] <= ERRORS_SHOWN) {
        ctl_print_held(&errors);
    }
    self->exit_code = self->exit_code != 0 || lacks ? self->exit_code : result;
    return result;
}

/* Append the partitions with this outcome: "0,4-11". */
static void put_numbers(struct buf *out, const struct round *self, enum outcome outcome)
{
    uint32_t count = self->chosen->count;
    for (uint32_t i = 0; i < count; i++) {
        if (self->outcomes[i] != outcome) {
            continue;
        }
        if (i == 0 || self->outcomes[i - 1] != outcome) {
            buf_printf(out, "%s%" PRIu32, out->size != 0 ? "," : "", i);
        } else if (i + 1 == count || self->outcomes[i + 1] != outcome) {
            buf_printf(out, "-%" PRIu32, i);
        }
    }
}

static int report(struct round *self)
{
    const struct partitions *chosen = self->chosen;
    const struct partitions_rule *rule = chosen->row->partitions;
    bool is_nowhere = self->counts[OUTCOME_LACKS] == chosen->count;
    LOCAL_BUF(left);
    LOCAL_BUF(done);
    put_numbers(&left, self, OUTCOME_LEFT);
    put_numbers(&done, self, OUTCOME_DONE);
    for (uint32_t i = 0; i < chosen->count && !is_nowhere; i++) {
        if (self->outcomes[i] == OUTCOME_LACKS) {
            output_discard(&self->parts[i]);
        }
    }
    struct output *out = output_merge(&(struct output_merge){
        .topic = chosen->new_name != NULL ? chosen->new_name : chosen->topic,
        .sums = rule->sums,
        .failed = left.size != 0 ? buf_text(&left) : NULL,
        .is_brief = rule->is_brief,
        .parts = self->parts,
        .count = chosen->count,
    });
    int printed = out != NULL ? report_end(&out) : 0;
    if (is_nowhere) {
        ctl_print_held(&self->lack);
        return CTL_NOT_FOUND;
    }
    if (left.size != 0 && (self->exit_code != CTL_USAGE || done.size != 0)) {
        ctl_note("not complete for '%s'. Still to do: partition%s %s", chosen->topic,
                 strpbrk(buf_text(&left), ",-") != NULL ? "s" : "", buf_text(&left));
    } else if (self->counts[OUTCOME_LACKS] != 0) {
        ctl_note("found only in partition%s %s of '%s'", self->counts[OUTCOME_DONE] != 1 ? "s" : "",
                 buf_text(&done), chosen->topic);
    }
    return self->exit_code != 0 ? self->exit_code : printed;
}

static void tell_of_wait(const struct topic_glance *glance, const char *topic)
{
    const char *more = STR_FORMAT(32, " and %" PRIu32 " more", glance->leaderless - 1);
    ctl_note("this may have to wait: '%s' has no leader in partition %" PRIu32 "%s", topic,
             glance->first_leaderless, glance->leaderless > 1 ? more : "");
}

static enum turn turn_of(const struct partitions_rule *rule, const struct topic_glance *glance,
                         uint32_t partition)
{
    if (partition == 0 && (rule->first_decides || rule->ends_with_first)) {
        return rule->first_decides ? TURN_DECIDES : TURN_ENDS;
    }
    return glance->is_leaderless[partition] ? TURN_LEADERLESS : TURN_USUAL;
}

static void try_all(struct round *self, struct ctl *ctl, int (*run)(struct ctl *ctl))
{
    const struct partitions *chosen = self->chosen;
    const struct topic_glance glance = topic_glance(ctl, chosen->topic);
    struct topic_glance after_wait = {0}; /* once one has waited in vain, the others need not */
    bool must_tell = ctl_is_for_person(ctl);
    unsigned unavailable = 0;
    for (enum turn turn = TURN_DECIDES; turn <= TURN_ENDS; turn++) {
        for (uint32_t i = 0; i < chosen->count; i++) {
            if (turn_of(chosen->row->partitions, &glance, i) != turn ||
                (turn == TURN_ENDS && self->exit_code != 0) || after_wait.is_leaderless[i]) {
                continue;
            }
            if (self->has_enough != NULL && self->has_enough()) {
                self->outcomes[i] = OUTCOME_DONE;
                continue;
            }
            if (must_tell && glance.is_leaderless[i]) {
                tell_of_wait(&glance, chosen->topic);
                must_tell = false;
            }
            int result = try_one(self, ctl, i, run);
            unavailable = result == CTL_UNAVAILABLE ? unavailable + 1 : 0;
            if (unavailable >= UNAVAILABLE_MAX || self->exit_code == CTL_USAGE ||
                (turn == TURN_DECIDES && self->exit_code != 0)) {
                return;
            }
            if (unavailable != 0 && turn == TURN_LEADERLESS && glance.leaderless > 1) {
                after_wait = topic_glance(ctl, chosen->topic);
            }
        }
    }
}

static int run_round(struct round self, struct ctl *ctl, int (*run)(struct ctl *ctl))
{
    const struct partitions *chosen = ctl->partitions;
    if (!chosen->is_whole) {
        return run(ctl);
    }
    self.chosen = chosen;
    self.outcomes = MEM_NEW_ARRAY(chosen->count, enum outcome);
    self.parts = MEM_NEW_ARRAY(chosen->count, struct output *);
    try_all(&self, ctl, run);
    int result = report(&self);
    for (uint32_t i = 0; i < chosen->count; i++) {
        output_discard(&self.parts[i]);
    }
    buf_release(&self.lack);
    mem_free(self.parts);
    mem_free(self.outcomes);
    return result;
}

int partitions_each(struct ctl *ctl, int (*run)(struct ctl *ctl))
{
    return run_round((struct round){0}, ctl, run);
}

int partitions_read_each(struct ctl *ctl, int (*run)(struct ctl *ctl), bool (*has_enough)(void))
{
    return run_round((struct round){.has_enough = has_enough}, ctl, run);
}
