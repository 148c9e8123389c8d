/* stream freeze: stops all changes of some streams, before their copies are promoted. Must never
 * open a stream unless asked to: its copy may be promoted already. */
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>

#include "adminctl/base/command.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/wire/kafka_txn.h"
#include "common/wire/mirror.h"

enum { LOOK_MS = 20, TELL_MS = 2000, OTHERS_MS = 5000, THREADS_MAX = 32 };

static bool given_undo;
static uint64_t given_wait_ms = 60000;
static const struct option_spec freeze_specs[] = {
    {"undo", 0, OPTION_FLAG, &given_undo, NULL,
     "open the streams again. Never do this after their copies were promoted"},
    {"wait", 0, OPTION_DURATION, &given_wait_ms, "TIME", "give up after this time (default 1m)"},
};

/* One look at all streams of the namespace. */
struct round {
    struct ctl *ctl;
    const struct key_filter *filter;
    Railgun__StreamSpec__Frozen step;
    bool is_first;
    struct output *out;
    uint64_t named;
    uint64_t unknown; /* other streams whose leaders do not answer */
    int error;        /* why the step is not complete; 0: it is */
    char detail[1000];
    char (*names)[NAME_SIZE_MAX + 1]; /* of the streams that lack the step */
    size_t count, capacity;
    _Atomic size_t taken;
    _Atomic int result; /* an exit code */
};

/* A thread: give the step to streams of `names`, until none is left or one fails. */
static void *set_some(void *ud)
{
    struct round *self = ud;
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), WITH(frozen, self->step)};
    for (size_t i; self->result == 0 && (i = self->taken++) < self->count;) {
        Railgun__Ensure request = {
            MESSAGE(ensure), WITH(kind, RAILGUN__KIND__KIND_STREAM), .name = self->names[i],
            WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY), .stream = &spec};
        int result =
            ASK(self->ctl, &request, STR_FORMAT(300, "change stream '%s'", request.name), NULL);
        (void) atomic_compare_exchange_strong(&self->result, &(int){0}, result);
    }
    return NULL;
}

/* Many requests at once share the syncs of the catalogue. Consumers wait meanwhile. */
static int set_all(struct round *self)
{
    pthread_t threads[THREADS_MAX];
    size_t count = 0;
    while (count < THREADS_MAX && count < self->count / 4 &&
           pthread_create(&threads[count], NULL, set_some, self) == 0) {
        count++;
    }
    (void) set_some(self);
    while (count > 0) {
        (void) pthread_join(threads[--count], NULL);
    }
    mem_free(self->names);
    return self->result;
}

static void look_at_named(struct round *self, const Railgun__ListItem *item)
{
    /* At first, the catalogue may have another step than the leader. */
    bool has_step = !self->is_first && item->has_next_offset &&
                    (given_undo ? item->frozen == 0 : item->frozen >= self->step);
    self->named++;
    output_object(self->out, NULL);
    output_text(self->out, "stream", span_of(item->name));
    output_text(self->out, "state", span_of(given_undo ? "open" : "frozen"));
    output_number(self->out, "next_offset", item->next_offset);
    output_end(self->out);
    if (!has_step || item->waits_for != NULL) {
        self->error = ERR_TIMEOUT;
        (void) snprintf(self->detail, sizeof(self->detail), "stream '%s' waits for %s", item->name,
                        has_step ? item->waits_for : "its leader");
    }
    if (!has_step) {
        MEM_GROW(self->names, self->count, self->capacity, 16);
        (void) snprintf(self->names[self->count++], sizeof(*self->names), "%s", item->name);
    }
}

static void look_at_other(struct round *self, const Railgun__ListItem *item)
{
    self->unknown += !item->has_next_offset;
    for (size_t i = 0; i < item->n_owes; i++) {
        if (mirror_matches(self->filter, span_of(item->owes[i]))) {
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
    if (item->copy_of == NULL && strcmp(item->name, KAFKA_TXN_TABLE) != 0 &&
        mirror_matches(self->filter, span_of(item->name))) {
        look_at_named(self, item);
    } else if (!given_undo) {
        look_at_other(self, item);
    }
    return 0;
}

/* Bring all named streams to this step. The last step prints them. */
static int take_step(struct ctl *ctl, const struct key_filter *filter,
                     Railgun__StreamSpec__Frozen step)
{
    uint64_t began_ms = 0;
    for (bool has_told = false;; (void) poll(NULL, 0, LOOK_MS)) {
        struct round round = {ctl, filter, step, began_ms == 0, .out = report_list(ctl)};
        Railgun__List list = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                              WITH(counts, true)};
        round.result = namespaces_walk(ctl, &list, "list the streams", look, &round);
        int result = set_all(&round);
        if (result == 0 && round.named == 0) {
            result = ctl_refuse(ERR_NOT_FOUND, "no stream matches '%s', other than copies",
                                ctl->arguments[0]);
        }
        if (result == 0 && round.error == 0 &&
            step != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING) {
            if (round.unknown != 0) {
                ctl_note("some other streams do not answer: they may have outputs for these");
            }
            return report_end(&round.out);
        }
        output_discard(&round.out);
        began_ms = round.is_first ? ctl_now_ms() : began_ms;
        if (result != 0 || round.error == 0) {
            return result;
        }
        uint64_t waited_ms = ctl_now_ms() - began_ms;
        if (waited_ms > given_wait_ms || (round.error == ERR_DIFFERS && waited_ms > OTHERS_MS)) {
            return ctl_fail_with(round.error, round.detail,
                                 "The groups stay closed. Try again, or open them with --undo.",
                                 "cannot %s '%s'", given_undo ? "open" : "freeze",
                                 ctl->arguments[0]);
        }
        if (!has_told && waited_ms > TELL_MS) {
            ctl_note("%s", round.detail);
            has_told = true;
        }
    }
}

static int stream_freeze(struct ctl *ctl)
{
    struct span text = span_of(ctl->arguments[0]);
    const char *problem = text.size != 0 ? key_filter_check(text) : "no stream is named";
    if (problem != NULL) {
        return ctl_usage("stream freeze: %s", problem);
    }
    struct key_filter *filter = key_filter_new(text);
    /* A frozen stream takes no outputs, so all must finish their work before the first freezes. */
    int result = take_step(ctl, filter,
                           given_undo ? RAILGUN__STREAM_SPEC__FROZEN__FROZEN_NO
                                      : RAILGUN__STREAM_SPEC__FROZEN__FROZEN_CLOSING);
    if (result == 0 && !given_undo) {
        result = take_step(ctl, filter, RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES);
    }
    key_filter_destroy(&filter);
    return result;
}

const struct command freeze_commands[] = {
    {.usage = "adminctl stream freeze MATCHERS [--undo] [--wait TIME]",
     .summary = "stop all changes, before a switch to another site",
     .help =
         "Freeze the streams whose names match, as in 'orders.#,bills'. Consumers finish the "
         "messages that they hold, and get no more. Publishers get READ_ONLY. Retention stops. "
         "Reading still works.\nName all streams of a pipeline, including its dead-letter streams.",
     OPTIONS(freeze_specs),
     .run = stream_freeze},
    {0},
};
