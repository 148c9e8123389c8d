/* stream freeze: stops all changes of some streams, before their copies are promoted. Must never
 * open a stream unless asked to: its copy may be promoted already. */
#include <poll.h>
#include <stdio.h>

#include "adminctl/base/command.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/parallel.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/timers.h"
#include "adminctl/stream/unmatched.h"
#include "adminctl/stream/with_relay.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/mirror.h"

enum { LOOK_MS = 20, TELL_MS = 2000, OTHERS_MS = 5000 };

static bool given_undo;
static bool given_accepts_repeats;
static uint64_t given_wait_ms = 60000;
static const struct option_spec freeze_specs[] = {
    {"undo", 0, OPTION_FLAG, &given_undo, NULL,
     "open the streams again. Never do this after their copies were promoted"},
    {"wait", 0, OPTION_DURATION, &given_wait_ms, "TIME", "give up after this time (default 1m)"},
    {"accept-repeats", 0, OPTION_FLAG, &given_accepts_repeats, NULL,
     "do not wait for the members of Kafka's groups: what they have not committed comes again"},
};

/* One look at all streams of the namespace. */
struct round {
    const struct key_filter *filter;
    Railgun__StreamSpec__Frozen step;
    bool is_first;
    bool has_any;       /* stream that can be frozen */
    uint32_t partition; /* of --partition */
    bool is_held;       /* by members of a Kafka group */
    struct ctl *ctl;
    struct output *out;
    struct buf named; /* for unmatched_warn */
    int error;        /* why the step is not complete; 0: it is */
    char detail[1000];
    struct buf lacking; /* a ListOk: the streams that lack the step */
};

/* A matcher stands for whole topics. */
static bool is_named(const struct round *self, struct span stream)
{
    struct span topic;
    return mirror_matches(self->filter, stream) &&
           (!options_has(span_of("partition")) ||
            kafka_partition_of(stream, &topic) == self->partition);
}

static int set_step(struct ctl *ctl, const struct list_item_view *item, void *ud)
{
    LOCAL_BUF(name);
    buf_append(&name, item->name);
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), WITH(frozen, ((struct round *) ud)->step)};
    Railgun__Ensure request = {
        MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM), .name = borrowed(buf_text(&name)),
        WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY), .stream = &spec};
    return ASK(ctl, &request, STR_FORMAT(300, "change stream '%s'", request.name), NULL);
}

static void look_at_named(struct round *self, const Railgun__ListItem *item)
{
    /* At first, the catalogue may have another step than the leader. */
    bool has_step = !self->is_first && item->has_next_offset &&
                    (given_undo ? item->frozen == 0 : item->frozen >= self->step);
    self->has_any = true;
    output_object(self->out, NULL);
    output_text(self->out, "stream", span_of(item->name));
    output_text(self->out, "state", span_of(given_undo ? "open" : "frozen"));
    output_number(self->out, "next_offset", item->next_offset);
    output_end(self->out);
    bool is_held = span_begins_with(span_or_empty(item->waits_for), span_of(KAFKA_GROUP_AWAITED));
    self->is_held |= is_held;
    if (!has_step || (item->waits_for != NULL && !(is_held && given_accepts_repeats))) {
        self->error = ERR_TIMEOUT;
        (void) snprintf(self->detail, sizeof(self->detail), "stream '%s' waits for %s", item->name,
                        has_step ? item->waits_for : "its leader");
    }
    if (!has_step) {
        VIEW_WRITE(&self->lacking, list_ok,
                   WITH_MESSAGE(items, list_item, .name = span_of(item->name)));
    }
}

static void look_at_other(struct round *self, const Railgun__ListItem *item)
{
    if (!item->has_next_offset && item->copy_of == NULL) {
        self->error = ERR_NO_QUORUM;
        (void) snprintf(self->detail, sizeof(self->detail),
                        "stream '%s' does not answer, and may have outputs for these", item->name);
    }
    for (size_t i = 0; i < item->n_owes; i++) {
        char room[NAME_SIZE_MAX];
        struct span owed = span_of(item->owes[i]);
        if (is_named(self, owed) || is_named(self, timers_chosen_as(self->ctl, owed, room))) {
            self->error = ERR_DIFFERS;
            (void) snprintf(
                self->detail, sizeof(self->detail),
                "stream '%s' has outputs or dead letters for '%s': freeze both together",
                item->name, item->owes[i]);
        }
    }
}

static int look(void *ud, const Railgun__ListItem *item)
{
    struct round *self = ud;
    if (is_named(self, span_of(item->name))) {
        unmatched_add(&self->named, span_of(item->name));
    }
    if (item->spec != NULL && item->spec->transient) { /* it has no copy, and must be able to end */
        return 0;
    }
    if (item->copy_of == NULL && strcmp(item->name, KAFKA_TXN_TABLE) != 0 &&
        strcmp(item->name, KAFKA_BROKER_STREAM) != 0 &&
        is_named(self, span_of(item->timers_of != NULL ? item->timers_of : item->name))) {
        look_at_named(self, item);
    } else if (!given_undo) {
        look_at_other(self, item);
    }
    return 0;
}

/* A mistyped name would leave its stream open. An undo may name a stream that was deleted since. */
static int check_names(const struct round *self)
{
    const char *matchers = self->ctl->partitions->topic;
    if (!self->has_any) {
        return ctl_refuse(ERR_NOT_FOUND, "no stream matches '%s', other than copies", matchers);
    }
    bool is_start = self->is_first && self->step != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES;
    bool has_all = !is_start || unmatched_warn(span_of(matchers), buf_span(&self->named), "stream");
    return has_all || given_undo
               ? 0
               : ctl_refuse(ERR_NOT_FOUND,
                            "nothing was frozen: correct the names, or leave them out");
}

/* Bring all named streams to this step. The last step prints them. */
static int take_step(struct ctl *ctl, const struct key_filter *filter,
                     Railgun__StreamSpec__Frozen step)
{
    uint64_t began_ms = 0;
    for (bool has_told = false;; (void) poll(NULL, 0, LOOK_MS)) {
        struct round round = {.filter = filter,
                              .step = step,
                              .is_first = began_ms == 0,
                              .partition = ctl->partitions->current,
                              .ctl = ctl,
                              .out = report_list(ctl)};
        Railgun__List list = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                              WITH(counts, true)};
        int result = namespaces_walk(ctl, &list, "list the streams", look, &round);
        result = result != 0 ? result : check_names(&round);
        result =
            result != 0 ? result : parallel_each(ctl, buf_span(&round.lacking), set_step, &round);
        buf_release(&round.lacking);
        buf_release(&round.named);
        if (result == 0 && round.error == 0 &&
            step != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING) {
            return report_end(&round.out);
        }
        output_discard(&round.out);
        began_ms = round.is_first ? ctl_now_ms() : began_ms;
        if (result != 0 || round.error == 0) {
            return result;
        }
        uint64_t waited_ms = ctl_now_ms() - began_ms;
        if (waited_ms > given_wait_ms || (round.error == ERR_DIFFERS && waited_ms > OTHERS_MS)) {
            return ctl_fail_with(
                round.error, round.detail,
                round.is_held ? "The groups stay closed. Stop these members and try again, "
                                "add --accept-repeats, or open the groups with --undo."
                              : "The groups stay closed. Try again, or open them with --undo.",
                "cannot %s '%s'", given_undo ? "open" : "freeze", ctl->partitions->topic);
        }
        if (!has_told && waited_ms > TELL_MS) {
            ctl_note("%s", round.detail);
            has_told = true;
        }
    }
}

static int stream_freeze(struct ctl *ctl)
{
    struct span text = span_of(ctl->partitions->topic);
    const char *problem = text.size != 0 ? key_filter_check(text) : "no stream is named";
    if (problem != NULL) {
        return ctl_usage("stream freeze: %s", problem);
    }
    struct key_filter *filter = key_filter_new(text);
    int result = with_relay(ctl, &filter);
    ctl_note_if_stopped(given_undo ? "interrupted: some streams may still be frozen. Run this again"
                                   : "interrupted: the groups stay closed, but the streams may "
                                     "still take records. Run this again, or with --undo");
    /* A frozen stream takes no outputs, so all must finish their work before the first freezes. */
    result = result != 0 ? result
                         : take_step(ctl, filter,
                                     given_undo ? RAILGUN__STREAM_SPEC__FROZEN__FROZEN_NO
                                                : RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING);
    if (result == 0 && !given_undo) {
        result = take_step(ctl, filter, RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES);
    }
    key_filter_destroy(&filter);
    return result;
}

const struct command freeze_commands[] = {
    {.usage = "adminctl stream freeze MATCHERS [--undo] [--wait TIME] [--accept-repeats]",
     .summary = "stop all changes, before a switch to another site",
     .help =
         "Freeze the streams whose names match, as in 'orders.#,bills'. Consumers finish the "
         "messages that they hold, and get no more. Publishers get READ_ONLY. Retention stops. "
         "Reading still works.\nName all streams of a pipeline, including its dead-letter streams.",
     OPTIONS(freeze_specs),
     PARTITIONS(.runs_once = true),
     .run = stream_freeze},
    {0},
};
