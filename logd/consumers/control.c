/* groups_control: lets operators pause, resume and seek groups, and release messages. Deliveries
 * change at once. The answer is sent when the log entry is applied. A group without a position is
 * created first. */

#include "common/wire/log.pb-c.h"
#include "common/wire/mode.h"
#include "logd/consumers/body.h"
#include "logd/consumers/bypassed.h"
#include "logd/consumers/fetches.h"
#include "logd/consumers/push_report.h"
#include "logd/stream/producer_txns.h"
#include "logd/stream/removal.h"
#include "logd/stream/repeats.h"

/* A GroupControl, with what its nested messages mean. */
struct control {
    struct group_control_view ask;
    struct start to;
    struct offset_range_view range; /* all offsets, if the request has no range */
};

static int control_read(struct span bytes, struct control *control)
{
    const struct group_control_view *ask = &control->ask;
    control->ask = group_control_view(bytes);
    control->range = ask->has_range
                         ? offset_range_view(ask->range)
                         : (struct offset_range_view){.first = 1, .last = GROUP_OFFSET_MAX};
    if (start_read(ask->to, &control->to) != 0 || ask->on_gap > START_GAP_LATEST ||
        control->range.first > control->range.last) {
        return ERR_BAD_REQUEST;
    }
    if (ask->op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) {
        /* This is a seek to the offset after the floor. Without a floor, `to` is START_DEFAULT. */
        control->to = ask->has_floor ? (struct start){.at = START_OFFSET, .offset = ask->floor + 1}
                                     : (struct start){0};
        control->ask.on_gap = START_GAP_FIRST;
    }
    return 0;
}

bool groups_pause(struct groups *self, struct hosted *hosted, uint32_t how)
{
    if (!group_pause(hosted->group, how)) {
        return false;
    }
    struct told told = {.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_RESUMED};
    struct event event = {.type = RAILGUN__EVENT__TYPE__RESUMED};
    if (how == RAILGUN__GROUP_PAUSE__PAUSED_BY_BREAKER) {
        told.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_BREAKER;
        event.type = RAILGUN__EVENT__TYPE__BREAKER;
    } else if (how != RAILGUN__GROUP_PAUSE__NOT_PAUSED) {
        told.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_PAUSED;
        event.type = RAILGUN__EVENT__TYPE__PAUSED;
    }
    groups_tell_all(self, hosted, &told);
    groups_note(self, hosted, &event);
    groups_touched(self, hosted);
    return true;
}

bool groups_has_undecided(struct groups *self, const struct hosted *hosted)
{
    return self->txns.listeners->has_undecided(self, group_replicated(hosted->group)->id);
}

int groups_seek(struct groups *self, struct hosted *hosted, const struct group_control_view *ask,
                uint64_t floor)
{
    if (groups_has_undecided(self, hosted)) {
        return ERR_OVERLOADED;
    }
    struct range bypassed = bypassed_after_move(self, hosted, ask, floor);
    group_seek(hosted->group, floor);
    group_bypass(hosted->group, bypassed);
    hosted->delivered_us = hosted->acked_us = hosted->acked_total = 0;
    aways_tell_seek(self, hosted);
    return 0;
}

static int control_seek(struct groups *self, struct hosted *hosted, const struct control *control)
{
    uint64_t floor;
    int error =
        groups_start_floor(self, &control->to, buf_span(&group_replicated(hosted->group)->spec),
                           control->ask.on_gap, &floor);
    return error != 0 ? error : groups_seek(self, hosted, &control->ask, floor);
}

/* A note may give its reader another position than the floor, so a seek must not leave it. */
static void control_empty_note(struct hosted *hosted)
{
    LOCAL_BUF(note);
    if (group_note_view(group_note(hosted->group)).has_text &&
        !group_has_rule(hosted->group, NULL, RULE_NOTE_IS_REPORT)) {
        VIEW_WRITE(&note, group_note, WITH(text, span_of("")),
                   .delivered_us = group_noted_delivery_us(hosted->group));
        group_set_note(hosted->group, buf_span(&note));
    }
}

static uint64_t rank_of(const struct hosted *hosted)
{
    return hosted != NULL ? group_note_view(group_note(hosted->group)).rank : 0;
}

uint64_t groups_next_rank(struct groups *self, uint64_t group_id)
{
    uint64_t pending = producer_txns_highest_rank(self->stream, group_id);
    return max_u64(pending, rank_of(groups_find(self, group_id))) + 1;
}

static int control_move(struct groups *self, struct hosted *hosted, const struct control *control,
                        uint64_t rank)
{
    bool has_floor = control->to.at == START_OFFSET;
    uint64_t before = group_floor(hosted->group);
    int error = has_floor ? control_seek(self, hosted, control) : 0;
    if (error != 0) {
        return error;
    }
    if (control->ask.keep_ms != 0 && group_floor(hosted->group) > before) { /* Kafka's commit */
        stall_note_acked(hosted,
                         removal_kept(self->stream, before + 1, group_floor(hosted->group) + 1));
    }
    LOCAL_BUF(note);
    pb_append_bytes(&note, GROUP_NOTE__TEXT, control->ask.note);
    if (has_floor) {
        pb_append_varint(&note, GROUP_NOTE__FLOOR, control->to.offset - 1);
    }
    if (has_floor && control->ask.fetcher != 0 && stream_settings(self->stream)->retention != 0) {
        fetches_commit(hosted, control->ask.fetcher, before, &note);
    }
    /* A Kafka commit may have its offset in the text. */
    if (has_floor || control->ask.keep_ms != 0) {
        struct group_numbers numbers = group_numbers(hosted->group);
        pb_append_varint(&note, GROUP_NOTE__SETTLED,
                         numbers.floor - group_replicated(hosted->group)->gap_records);
    }
    groups_keep(self, control->ask.keep_ms, &note);
    VIEW_WRITE(&note, group_note, .rank = rank,
               .ended_in = group_note_view(group_note(hosted->group)).ended_in,
               .delivered_us = group_noted_delivery_us(hosted->group));
    group_set_note(hosted->group, buf_span(&note));
    inactive_use(self, group_replicated(hosted->group)->id);
    return 0;
}

/* Returns 0 if the group takes a SET_FLOOR now. */
static int floor_problem(const struct hosted *hosted)
{
    if (inactive_is_expiring(hosted->groups, group_replicated(hosted->group)->id)) {
        return ERR_OVERLOADED;
    }
    if (group_member_count(hosted->group) != 0) {
        return ERR_FENCED;
    }
    return groups_has_undecided(hosted->groups, hosted) ? ERR_OVERLOADED : 0;
}

static int control_set_floor(struct groups *self, struct hosted *hosted,
                             const struct control *control, bool *ret_changed)
{
    struct group_numbers numbers = group_numbers(hosted->group);
    *ret_changed = numbers.floor + 1 >= control->range.first && numbers.floor < control->range.last;
    int error = floor_problem(hosted);
    uint64_t id = group_replicated(hosted->group)->id;
    uint64_t rank = producer_txns_has_position(self->stream, id) ? groups_next_rank(self, id) : 0;
    return error == 0 && *ret_changed ? control_move(self, hosted, control, rank) : error;
}

static bool control_resume(struct groups *self, struct hosted *hosted,
                           const struct control *control)
{
    struct group_numbers numbers = group_numbers(hosted->group);
    /* Without a delay, this would repeat an open request. */
    if (group_has_rule(hosted->group, NULL, RULE_RESUME_ENDS_DELAYS) && numbers.delayed != 0) {
        (void) group_release_range(hosted->group, 0, 1, GROUP_OFFSET_MAX);
    }
    if (control->ask.accept_loss) {
        push_report_accept_loss(hosted->group);
    }
    return groups_pause(self, hosted, RAILGUN__GROUP_PAUSE__NOT_PAUSED);
}

/* Check the parts of the request that do not depend on the group. Returns NULL if they are
 * valid. */
static const char *control_problem(const struct control *control)
{
    if (control->ask.op < RAILGUN__GROUP_CONTROL__OP__PAUSE ||
        control->ask.op > RAILGUN__GROUP_CONTROL__OP__DISCARD) {
        return "op: PAUSE, RESUME, SEEK or RELEASE is needed";
    }
    if (control->ask.op == RAILGUN__GROUP_CONTROL__OP__SEEK && control->to.at == START_DEFAULT) {
        return "to: a seek needs a position"; /* a seek has no default position */
    }
    if (control->ask.op == RAILGUN__GROUP_CONTROL__OP__SEEK && control->to.at == START_OFFSET &&
        control->to.offset == 0) {
        return "to: offsets begin with 1";
    }
    return NULL;
}

static int control_commit(struct groups *self, struct hosted *hosted, const struct control *control,
                          bool *ret_changed)
{
    uint64_t floor = group_floor(hosted->group);
    int error = control_set_floor(self, hosted, control, ret_changed);
    hosted->freeze.alone_ms = control->ask.reads_alone ? groups_now_ms(self) : 0;
    if (group_floor(hosted->group) > floor) {
        hosted->freeze.progress_ms = groups_now_ms(self);
    }
    return error;
}

/* Carry out the request. Returns 0 with the results, or an error. */
static int control_do(struct groups *self, struct hosted *hosted, const struct control *control,
                      uint64_t *ret_released, bool *ret_changed)
{
    int error = 0;
    *ret_released = 0;
    *ret_changed = true;
    switch (control->ask.op) {
    case RAILGUN__GROUP_CONTROL__OP__PAUSE:
        *ret_changed = groups_pause(self, hosted, RAILGUN__GROUP_PAUSE__PAUSED_BY_OPERATOR);
        break;
    case RAILGUN__GROUP_CONTROL__OP__RESUME:
        *ret_changed = control_resume(self, hosted, control);
        break;
    case RAILGUN__GROUP_CONTROL__OP__SEEK:
        error = control_seek(self, hosted, control);
        if (error == 0) {
            control_empty_note(hosted);
        }
        break;
    case RAILGUN__GROUP_CONTROL__OP__SET_FLOOR:
        error = control_commit(self, hosted, control, ret_changed);
        break;
    case RAILGUN__GROUP_CONTROL__OP__RELEASE:
        if (control->ask.member != 0 && !control->ask.has_range &&
            groups_put_back(self, hosted, control->ask.member, ret_released)) {
            break;
        }
        *ret_released = group_release_range(hosted->group, control->ask.member,
                                            control->range.first, control->range.last);
        *ret_changed = *ret_released > 0;
        break;
    case RAILGUN__GROUP_CONTROL__OP__REPORT:
        if (control->ask.report.size != 0) {
            push_report_take(hosted->group, control->ask.report);
        }
        *ret_changed = push_report_view(control->ask.report).pause &&
                       groups_pause(self, hosted, RAILGUN__GROUP_PAUSE__PAUSED_BY_RECEIVER);
        break;
    default:
        error = ERR_BAD_REQUEST;
        break;
    }
    return error;
}

static bool is_for_queue(const struct control *control)
{
    return control->ask.op == RAILGUN__GROUP_CONTROL__OP__END ||
           control->ask.op == RAILGUN__GROUP_CONTROL__OP__DISCARD;
}

/* Check the request's deadline. An operator's request must also not undo a later one. */
static int control_check_time(struct groups *self, const struct control *control, uint64_t group_id,
                              uint64_t ticket)
{
    bool is_by_operator = control->ask.op == RAILGUN__GROUP_CONTROL__OP__PAUSE ||
                          control->ask.op == RAILGUN__GROUP_CONTROL__OP__RESUME ||
                          control->ask.op == RAILGUN__GROUP_CONTROL__OP__SEEK ||
                          is_for_queue(control);
    return repeats_check(self->stream, ticket,
                         is_by_operator && group_id != 0 ? OBJECT_GROUPS + group_id : OBJECT_NONE);
}

static void control_answer(struct groups *self, struct hosted *hosted,
                           const struct control *control, uint64_t ticket, uint16_t type)
{
    uint64_t released = 0;
    bool changed = false;
    groups_tick(self, hosted);
    int error = control->ask.op != RAILGUN__GROUP_CONTROL__OP__END ? queue_end_error(self) : 0;
    bool is_queue = queue_of_group(hosted) != NULL;
    if (error == 0 && is_queue && control->ask.op == RAILGUN__GROUP_CONTROL__OP__DISCARD) {
        error = queue_letters_purge(self, control->ask.letters);
    }
    if (error == 0 && is_queue && is_for_queue(control)) {
        queue_control(self, &control->ask, ticket, type);
        return;
    }
    error = error == 0 ? control_do(self, hosted, control, &released, &changed) : error;
    if (error != 0) {
        groups_refuse(self, ticket, error, error == ERR_FENCED ? "the group has consumers" : NULL);
        return;
    }
    groups_end_members(self, hosted);
    groups_touched(self, hosted);
    LOCAL_BUF(reply);
    struct group_numbers numbers = group_numbers(hosted->group);
    VIEW_WRITE(&reply, group_control_ok, WITH(floor, numbers.floor), WITH(released, released),
               WITH(changed, changed));
    if (control->ask.op == RAILGUN__GROUP_CONTROL__OP__REPORT) {
        pb_append_bytes(&reply, GROUP_CONTROL_OK__REPORT, push_report_of(hosted->group));
        if (control->ask.has_letters && is_queue) {
            queue_letters_hear(self, control->ask.letters, &reply);
        }
        if (!changed) { /* pushd asks often, and a report may be taken twice */
            repeats_close(stream_logd(self->stream), ticket);
        }
    }
    groups_sync_wait(self, ticket, type, &reply);
}

/* The group has no position yet. A pause or seek creates it; a resume or release has nothing to
 * do. */
static int control_unopened(struct groups *self, const struct control *control,
                            const struct request *request, const char **ret_detail)
{
    const struct log_group_control_view *outer = request->fields;
    const struct bus_message *message = request->message;
    struct wish opening = {
        .ask = {.group_id = outer->group_id, .group = control->ask.group, .spec = outer->spec}};
    switch (control->ask.op) {
    case RAILGUN__GROUP_CONTROL__OP__SEEK:
    case RAILGUN__GROUP_CONTROL__OP__SET_FLOOR:
        opening.finishes_work = groups_freeze_takes_commits(self, NULL);
        opening.start = control->to;
        opening.control = control->to.at != START_DEFAULT ? &control->ask : NULL;
        opening.ask.on_gap = control->ask.on_gap;
        return groups_open(self, message, &opening, ret_detail);
    case RAILGUN__GROUP_CONTROL__OP__END:
    case RAILGUN__GROUP_CONTROL__OP__DISCARD:
    case RAILGUN__GROUP_CONTROL__OP__PAUSE:
        return groups_open(self, message, &opening, ret_detail);
    case RAILGUN__GROUP_CONTROL__OP__RESUME:
    case RAILGUN__GROUP_CONTROL__OP__RELEASE:
        if (groups_is_opening(self, outer->group_id)) { /* it must not overtake a pause */
            return groups_open(self, message, &opening, ret_detail);
        }
        groups_answer(self, message->ticket, message->type, NULL);
        return 0;
    default:
        return ERR_BAD_REQUEST;
    }
}

void groups_control_opened(struct groups *self, struct hosted *hosted, uint64_t ticket,
                           uint16_t type, struct span meta)
{
    struct control control = {0};
    int error = control_read(log_group_control_view(meta).control, &control);
    if (error == 0 && self->sync_count >= GROUPS_SYNCS_MAX) {
        error = ERR_OVERLOADED;
    } else if (error == 0) {
        error = control_check_time(self, &control, group_replicated(hosted->group)->id, ticket);
    }
    if (error != 0) {
        groups_refuse(self, ticket, error, NULL);
        return;
    }
    control_answer(self, hosted, &control, ticket, type);
}

void groups_handle_control(const struct request *request)
{
    struct groups *self = request->groups;
    const struct log_group_control_view *outer = request->fields;
    const struct bus_message *message = request->message;
    struct control control = {0};
    const char *detail = "op, to, range or on_gap: not valid";
    int error = control_read(outer->control, &control);
    struct hosted *hosted = NULL;
    if (error == 0 && outer->kafka != 0) {
        if (groups_hear_gateway(self, outer)) {
            groups_answer(self, message->ticket, message->type, NULL);
        } else {
            groups_refuse(self, message->ticket, ERR_AGAIN, NULL);
        }
        return;
    }
    if (error == 0 && control_problem(&control) != NULL) {
        error = ERR_BAD_REQUEST;
        detail = control_problem(&control);
    }
    if (error == 0) {
        detail = NULL;
        error = control_check_time(self, &control, outer->group_id, message->ticket);
        hosted = outer->group_id != 0 ? groups_find(self, outer->group_id)
                                      : memory_groups_find(self, control.ask.group);
    }
    const char *why = groups_why_closed(self, hosted, outer->spec);
    bool may_commit = control.ask.op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR &&
                      groups_freeze_takes_commits(self, hosted);
    if (error == 0 && why != NULL && !may_commit) {
        error = ERR_READ_ONLY;
        detail = why;
    } else if (error == 0 && hosted == NULL && !outer->has_spec) {
        error = ERR_NOT_FOUND;
        detail = "no such group";
    } else if (error == 0 && is_for_queue(&control) && !group_spec_view(outer->spec).queue) {
        error = ERR_BAD_REQUEST;
        detail = "op: only a queue takes END and DISCARD";
    } else if (error == 0 && self->sync_count >= GROUPS_SYNCS_MAX) {
        error = ERR_OVERLOADED;
        detail = "too many requests wait";
    } else if (error == 0 && hosted == NULL) {
        error = control_unopened(self, &control, request, &detail);
    } else if (error == 0) {
        control_answer(self, hosted, &control, message->ticket, message->type);
    }
    if (error != 0) {
        groups_refuse(self, message->ticket, error, detail);
    }
}

/* --- positions in Kafka's transactions --- */

static int position_read(struct span position, struct control *control, struct wish *wish)
{
    struct log_group_control_view outer = log_group_control_view(position);
    int error = outer.group_id != 0 ? control_read(outer.control, control) : ERR_BAD_REQUEST;
    *wish = (struct wish){
        .ask = {.group_id = outer.group_id, .group = control->ask.group, .spec = outer.spec},
        .start = control->to,
        .control = &control->ask};
    return error;
}

int groups_check_position(struct groups *self, struct span position, uint64_t *ret_floor,
                          const char **ret_detail)
{
    struct control control = {0};
    struct wish wish;
    uint64_t floor;
    int error = position_read(position, &control, &wish);
    wish.finishes_work = groups_freeze_takes_commits(self, NULL);
    error = error == 0 ? wish_check(self, &wish, ret_detail) : error;
    error = error == 0
                ? groups_start_floor(self, &control.to, wish.ask.spec, START_GAP_FIRST, &floor)
                : error;
    const struct hosted *hosted = groups_find(self, wish.ask.group_id);
    *ret_floor = hosted != NULL ? group_replicated(hosted->group)->floor
                                : stream_first_offset(self->stream) - 1;
    return error == 0 && hosted != NULL ? floor_problem(hosted) : error;
}

int groups_commit_position(struct groups *self, struct span position, uint64_t *ret_index)
{
    struct control control = {0};
    struct wish wish;
    if (position_read(position, &control, &wish) != 0 ||
        groups_is_dropped(self, wish.ask.group_id)) {
        return 0;
    }
    struct hosted *hosted = groups_find(self, wish.ask.group_id);
    if (hosted == NULL) {
        int error = groups_propose_new(self, &wish, ret_index);
        return error != 0 ? error : ERR_AGAIN;
    }
    if (groups_has_undecided(self, hosted)) {
        return ERR_AGAIN;
    }
    groups_tick(self, hosted);
    uint64_t rank = log_group_control_view(position).rank;
    if (rank == 0 || rank >= rank_of(hosted)) {
        (void) control_move(self, hosted, &control, rank); /* the floor was checked */
    }
    groups_end_members(self, hosted);
    groups_touched(self, hosted);
    return groups_propose_changes(self);
}
