/* moved: see the header. Must not fail because of a stream that it does not back up. */
#include "adminctl/backup/moved.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/offset_set.h"
#include "common/wire/series.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/stored.h"

enum { LOOK_MS = 10, LOOKS = 100 };

/* *ret_answer has a state if the result is 0. Without `what`, it prints no error. */
static int ask_series(struct ctl *ctl, const char *stream, enum series_question question,
                      uint64_t from, const char *what, Railgun__ReadStateOk **ret_answer)
{
    Railgun__Copier copier = {MESSAGE(copier), WITH(id, question), WITH(end, SERIES_QUESTION)};
    Railgun__ReadState request = {MESSAGE(read_state),      .stream = borrowed(stream),
                                  WITH(head_only, true),    WITH(takes_jobs, true),
                                  WITH(takes_queues, true), .copier = &copier,
                                  UNLESS_0(runs_from, from)};
    int result = what != NULL ? ASK(ctl, &request, what, ret_answer)
                              : ASK_QUIETLY(ctl, &request, ret_answer, NULL);
    return result == 0 && (*ret_answer)->state == NULL ? CTL_FAILED : result;
}

/* --- the series --- */

struct joining {
    struct ctl *ctl;
    const char *first; /* this stream has joined */
    enum series_question question;
};

/* Wait a moment for earlier moves, so that each file of the series has them. Returns the first
 * answer's `keep_from`. If a stream fails to join, its file says which moves it cannot repeat. */
static uint64_t join(struct ctl *ctl, const char *stream, enum series_question question)
{
    uint64_t file_end = SERIES_NO_FILE;
    for (unsigned looks = 0; looks < LOOKS; looks++) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        if (ask_series(ctl, stream, looks == 0 ? question : SERIES_JOIN, 0, NULL, &answer) != 0) {
            break;
        }
        file_end = looks == 0 ? answer->state->keep_from : file_end;
        if (answer->state->round == 0) {
            break;
        }
        (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
    }
    return file_end;
}

/* A stream without a leader has no counts, and would not answer. */
static int join_listed(void *ud, const Railgun__ListItem *item)
{
    const struct joining *self = ud;
    if (item->has_records && strcmp(item->name, self->first) != 0) {
        (void) join(self->ctl, item->name,
                    self->question); /* only the first stream's state counts */
    }
    return 0;
}

/* Any group may commit to this stream, so the first backup of a series asks all streams. */
int moved_join_series(struct ctl *ctl, const char *stream)
{
    uint64_t file_end = join(ctl, stream, SERIES_JOIN_WITH_FILE);
    struct joining self = {ctl, stream, file_end != 0 ? SERIES_JOIN_ANEW : SERIES_JOIN};
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                          WITH(counts, true)};
    return file_end != SERIES_NO_FILE
               ? namespaces_walk(ctl, &list, "list the streams", join_listed, &self)
               : 0;
}

static bool is_relay(const struct backup *backup)
{
    return strcmp(backup->name, AMQP_RELAY_STREAM) == 0;
}

static bool is_fed_by_relay(const struct backup *backup)
{
    return !is_relay(backup) &&
           (backup->spec->queue || or_empty(backup->spec->bindings)[0] != '\0');
}

static uint64_t ask_relay(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    return ask_series(ctl, AMQP_RELAY_STREAM, SERIES_STATE, 0, NULL, &answer) == 0
               ? answer->state->series_us
               : 0;
}

uint64_t moved_join_relay(struct ctl *ctl, const struct backup *backup)
{
    if (!is_relay(backup) && !is_fed_by_relay(backup)) {
        return 0;
    }
    (void) join(ctl, AMQP_RELAY_STREAM, SERIES_JOIN); /* it may have left the series */
    return ask_relay(ctl);
}

/* --- the backup --- */

static void note_target(struct ctl *ctl, struct backup *backup, const Railgun__StreamEnd *need,
                        const Railgun__SourceState *series)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    struct backup_target *target = backup_add_target(backup);
    *target = (struct backup_target){mem_strdup(need->stream), .end = need->end, .repeats_from = 1};
    for (size_t i = 0; i < series->n_needs; i++) {
        if (strcmp(or_empty(series->needs[i]->stream), target->name) == 0) {
            target->repeats_from = min_u64(series->needs[i]->end, target->end);
        }
    }
    target->file_end = target->repeats_from;
    if (ask_series(ctl, target->name, SERIES_STATE, 0, NULL, &answer) == 0) {
        uint64_t end = answer->state->keep_from;
        target->file_end = end == 0 ? target->file_end : end < target->end ? end : 0;
        (void) uuid_from_bytes(bytes_of(answer->stream_id), &target->stream_id); /* it is sent */
    }
}

/* The series is asked last. If a new one has begun meanwhile, the file promises less. */
static int note_moves(struct ctl *ctl, struct backup *backup, const Railgun__SourceState *list,
                      const char *what)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, series);
    int result =
        list->n_needs != 0 ? ask_series(ctl, backup->name, SERIES_STATE, 0, what, &series) : 0;
    for (size_t i = 0; result == 0 && i < list->n_needs; i++) {
        const char *name = or_empty(list->needs[i]->stream); /* a deleted stream has none */
        if (name[0] != '\0' && strcmp(name, backup->name) != 0) {
            note_target(ctl, backup, list->needs[i], series->state);
        }
    }
    backup->own_end = backup->next_offset;
    backup->more_targets = list->needs_all ? 1 : 0;
    if (is_relay(backup) && backup->series_us != 0 && ask_relay(ctl) != backup->series_us) {
        backup->series_us = clock_real_us(); /* its series has ended, so it repeats nothing */
    }
    /* The file of a queue or of the relay always repeats: it does not know the last target. */
    if (backup->spec->queue || is_relay(backup)) {
        return result;
    }
    backup->moved_from = backup->spec->retention != 0 && !list->needs_all ? backup->next_offset : 0;
    for (size_t i = 0; i < list->n_groups; i++) {
        for (size_t k = 0; k < backup->group_count; k++) {
            struct backup_group *group = &backup->groups[k];
            if (strcmp(group->name, or_empty(list->groups[i]->name)) == 0) {
                group->moved_from = list->groups[i]->floor + 1;
            }
        }
    }
    return result;
}

/* The last answer has the targets of all listed moves. */
static int list_moved(struct ctl *ctl, struct backup *backup, const char *what,
                      struct offset_set *ret_moved)
{
    for (uint64_t from = 0;;) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        int result = ask_series(ctl, backup->name, SERIES_LIST, from, what, &answer);
        struct range run;
        if (result != 0) {
            return result;
        }
        if (offset_set_read(ret_moved, bytes_of(answer->state->removed)) != 0 ||
            !offset_set_find_from(ret_moved, from, &run) || run.first >= backup->next_offset) {
            return note_moves(ctl, backup, answer->state, what);
        }
        do {
            from = run.last + 1;
        } while (offset_set_find_from(ret_moved, from, &run));
    }
}

int moved_read(struct ctl *ctl, struct backup *backup, const struct offset_set *blanks,
               struct buf *batch)
{
    LOCAL_OFFSET_SET(listed);
    LOCAL_OFFSET_SET(moved);
    const char *what = STR_FORMAT(320, "back up the moved messages of '%.255s'", backup->name);
    int result = list_moved(ctl, backup, what, &listed);
    /* A group that is set back finds the records that the file has already. */
    offset_set_add_from(&moved, &listed, 0,
                        backup->moved_from != 0 ? backup->first_offset : UINT64_MAX);
    for (struct range gap = {0}; offset_set_find_from(blanks, gap.last + 1, &gap);) {
        offset_set_add_from(&moved, &listed, gap.first, gap.last + 1);
    }
    struct range run;
    for (uint64_t at = 0; result == 0 && offset_set_find_from(&moved, at, &run) &&
                          run.first < backup->next_offset;) {
        LOCAL_MESSAGE(Railgun__ReadOk, page);
        LOCAL_BUF(records);
        Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_OFFSET),
                                WITH(offset, run.first)};
        uint64_t count = min_u64(run.last + 1, backup->next_offset) - run.first;
        Railgun__Read request = {MESSAGE(read), .stream = backup->name, .start = &start,
                                 WITH(max_records, (uint32_t) min_u64(count, UINT16_MAX)),
                                 WITH(for_copy, true)};
        result = ASK(ctl, &request, what, &page);
        if (result != 0) {
            return result;
        }
        bool has_them = page->batch != NULL && page->base_offset == run.first;
        if (has_them) {
            scan_pack(&records, &page->batch->base);
            buf_append(batch, buf_span(&records));
        }
        at = max_u64(run.first + 1, page->base_offset + (has_them ? page->count : 0));
    }
    return result;
}

/* --- the restore --- */

static void set_back(struct backup *backup, struct backup_group *group, uint64_t floor)
{
    group->position = min_u64(group->position, max_u64(floor, backup->first_offset - 1));
}

static void warn_of_loss(struct span source, const char *target, uint64_t first, uint64_t end)
{
    source = source.size != 0 ? source : span_of("(hidden)");
    ctl_note("warning: messages may be lost: '%.*s' has moved them to the offsets %" PRIu64
             " to %" PRIu64 " of '%s', whose file is too old. Restore a newer file of '%s', or "
             "process the messages again",
             (int) source.size, source.data, first, end - 1, target, target);
}

/* Take a line of `moved_to`, and return its name. */
static struct span take_demand(struct span *lines, uint64_t *ret_number)
{
    struct span line = str_take(lines, '\n');
    return str_to_u64(str_take(&line, ' '), ret_number) == 0 ? line : (struct span){0};
}

/* Where the file of a restored stream ended, without its repeats; 0: it was not restored. */
static uint64_t restored_end(const Railgun__StreamSpec *spec)
{
    uint64_t end = 0;
    for (struct span lines = span_or_empty(spec->moved_to); lines.size != 0;) {
        if (span_is(take_demand(&lines, &end), "=")) {
            return end;
        }
    }
    return spec->restored_end;
}

/* Find the offset from which on the target lacks its records. If it is not restored yet, that is
 * the end of its file of the same series, and *ret_is_back is false. */
static int find_end(struct ctl *ctl, const struct backup_target *target, uint64_t *ret_end,
                    bool *ret_is_back)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, found);
    int result = stored_find(ctl, target->name, NULL, &found);
    const Railgun__StreamInfo *stream = found != NULL ? found->stream : NULL;
    *ret_is_back = stream != NULL && stream->spec != NULL;
    if (*ret_is_back && span_equal(bytes_of(stream->stream_id), uuid_span(&target->stream_id))) {
        LOCAL_MESSAGE(Railgun__DescribeOk, original); /* `found` has only its settings */
        result = ask_describe(ctl, target->name, NULL,
                              STR_FORMAT(320, "find the end of '%.255s'", target->name), &original);
        *ret_end = result == 0 ? original->stream->next_offset : 0;
        return result;
    }
    *ret_end = *ret_is_back ? restored_end(stream->spec) : 0;
    *ret_is_back = *ret_end != 0;
    if (!*ret_is_back) {
        *ret_end = target->file_end != 0 ? target->file_end : UINT64_MAX;
    }
    return result;
}

int moved_choose_repeats(struct ctl *ctl, struct backup *backup, struct buf *demands,
                         bool *lacks_moves)
{
    bool repeats = backup->more_targets != 0;
    if (repeats) {
        ctl_note("warning: messages may be lost: '%s' has moved them to more streams than its file "
                 "can name. Make sure that the files of all its targets are from the same series, "
                 "or from a later one",
                 backup->name);
        *lacks_moves = true;
    }
    for (size_t i = 0; i < backup->target_count; i++) {
        const struct backup_target *target = &backup->targets[i];
        uint64_t end = 0;
        bool is_back = false;
        int result = find_end(ctl, target, &end, &is_back);
        if (result != 0) {
            return result;
        }
        bool repeats_these = end < target->end || backup->spec->queue;
        if (!is_back) {
            buf_printf(demands, "%" PRIu64 " %s\n",
                       repeats_these ? target->repeats_from : target->end, target->name);
        } else if (end < target->repeats_from) {
            warn_of_loss(span_of(backup->name), target->name, end, target->repeats_from);
            *lacks_moves = true;
        }
        repeats |= end < target->end;
        for (size_t k = 0; end < target->end && k < backup->group_count; k++) {
            struct backup_group *group = &backup->groups[k];
            set_back(backup, group, dead_list_cut_named(group, target->name, end));
        }
    }
    for (size_t i = 0; repeats && i < backup->group_count; i++) {
        set_back(backup, &backup->groups[i], backup->groups[i].moved_from - 1); /* 0 wraps */
    }
    if (!repeats && backup->moved_from != 0) {
        backup->next_offset = backup->moved_from;
    }
    if (backup->own_end != 0 && backup->own_end != backup->next_offset) {
        buf_printf(demands, "%" PRIu64 " =\n", backup->own_end);
    }
    if (is_relay(backup) && backup->series_us != 0 && backup->next_offset > 1) {
        buf_printf(demands, "%" PRIu64 " *\n", backup->series_us);
    }
    return 0;
}

void moved_leave_demands(struct ctl *ctl, struct backup *backup, struct span lines)
{
    MEM_FREE(backup->spec->moved_to);
    if (lines.size == 0) {
        return;
    }
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .moved_to = mem_text(lines.data, lines.size)};
    Railgun__Ensure check = {MESSAGE(ensure),
                             WITH(kind, RAILGUN__KIND__KIND_STREAM),
                             WITH(mode, RAILGUN__ENSURE__MODE__MODE_CHECK),
                             WITH(version, 1),
                             .name = backup->name,
                             .stream = &spec};
    if (ASK_QUIETLY(ctl, &check, NULL, NULL) == ERR_UNSUPPORTED) {
        MEM_FREE(spec.moved_to);
    }
    backup->spec->moved_to = spec.moved_to;
}

static int append_demands(void *ud, const Railgun__ListItem *item)
{
    for (struct span lines = span_or_empty(item->spec != NULL ? item->spec->moved_to : NULL);
         lines.size != 0;) {
        struct span line = str_take(&lines, '\n');
        buf_printf(ud, "%s %.*s\n", item->name, (int) line.size, line.data);
    }
    return 0;
}

int moved_list_demands(struct ctl *ctl, struct buf *out)
{
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                          WITH(routes, true)};
    return namespaces_walk(ctl, &list, "list the streams", append_demands, out);
}

bool moved_are_missing(const struct backup *backup, struct span demands)
{
    uint64_t end = backup->own_end != 0 ? backup->own_end : backup->next_offset;
    bool are_missing = false;
    while (demands.size != 0) {
        uint64_t number = 0;
        struct span source = str_take(&demands, ' ');
        struct span name = take_demand(&demands, &number);
        if (span_is(name, backup->name) && end < number) {
            warn_of_loss(source, backup->name, end, number);
            are_missing = true;
        } else if (span_is(name, "*") && is_fed_by_relay(backup) && backup->series_us < number) {
            ctl_note("warning: messages may be lost: the file of '%s' is from an earlier series "
                     "than that of '" AMQP_RELAY_STREAM
                     "', so it may lack dead letters and delayed "
                     "messages. Restore a file that was made after %s",
                     backup->name, TIME_TEXT(number));
            are_missing = true;
        }
    }
    return are_missing;
}
