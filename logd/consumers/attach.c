/* consumers_attach: a consumer joins a group. If the group has no position in this stream, or the
 * catalogue has a newer configuration, a log entry comes first, and the consumer joins when it is
 * applied. An operator can also pause or seek a group that has no position. The group then gets its
 * position in the same way. */

#include "common/wire/mode.h"
#include "common/wire/stamp.h"
#include "logd/consumers/body.h"
#include "logd/readers/last_matches.h"
#include "logd/consumers/bypassed.h"
#include "logd/group/counts.h"
#include "logd/base/kinds.h"
#include "logd/stream/removal.h"
#include "logd/stream/repeats.h"
#include "logd/stream/table.h"

/* Let the request wait for the entry `index`. */
static struct attach *attach_new(struct groups *self, const struct bus_message *message,
                                 const struct wish *wish, uint64_t index)
{
    struct attach *attach = MEM_NEW(struct attach);
    *attach = (struct attach){
        .ticket = message->ticket,
        .type = message->type,
        .index = index,
        .ask = wish->ask,
        .name = mem_text(wish->ask.name.data, wish->ask.name.size),
        .address = mem_text(wish->ask.address.data, wish->ask.address.size),
        .connection = mem_text(wish->ask.connection.data, wish->ask.connection.size),
        .start_given = wish->start.at != START_DEFAULT,
    };
    buf_append(&attach->spec, wish->ask.spec);
    buf_append(&attach->comeback_bytes, wish->ask.comeback);
    attach->comeback = comeback_view(buf_span(&attach->comeback_bytes));
    list_push_back(&self->attaches, &attach->node);
    self->attach_count++;
    return attach;
}

void attach_destroy(struct groups *self, struct attach **attach)
{
    list_remove(&(*attach)->node);
    self->attach_count--;
    buf_release(&(*attach)->spec);
    buf_release(&(*attach)->comeback_bytes);
    buf_release(&(*attach)->control);
    MEM_FREE((*attach)->name);
    MEM_FREE((*attach)->address);
    MEM_FREE((*attach)->connection);
    MEM_FREE(*attach);
}

/* --- joining --- */

/* The member to which the consumer returns, or a new one. */
static struct member *attach_member(struct groups *self, struct attach *attach,
                                    struct hosted *hosted, bool *ret_is_kept)
{
    if (!attach->ask.is_new_channel) {
        aways_undo_lease(self, hosted, attach->comeback.token, attach->ask.return_ms);
    }
    struct member *member = away_return(self, hosted, &attach->comeback, attach->ask.transactional);
    *ret_is_kept = member != NULL;
    if (member == NULL) {
        member = member_new(self, hosted, span_of(attach->name));
    }
    member_link(member, attach->link, attach->ask.consumer, &attach->address);
    mem_free(member->connection);
    member->connection = attach->connection;
    attach->connection = NULL;
    member->away.frontd = bus_link_epoch(attach->link);
    if (!*ret_is_kept || attach->ask.is_new_channel) {
        away_set_token(member, attach->ask.return_ms);
    }
    return member;
}

/* A new member numbers its deliveries from here on. */
static uint64_t last_sequence(const struct hosted *hosted)
{
    bool has_deadline = group_replicated(hosted->group)->limits.ack_wait_ms != 0;
    uint64_t next = has_deadline ? group_next_sequence(hosted->group) : 0;
    return next != 0 ? next - 1 : hosted->acked_total;
}

/* Let the group count what the rules of a new member need. */
static void begin_counts(struct hosted *hosted, const struct member *member)
{
    if (member_has_rule(member, RULE_DELAYED_ARE_IN_FLIGHT)) {
        group_count_delayed(hosted->group);
    }
    if (member_has_rule(member, RULE_NUMBERS_DELIVERIES)) {
        group_begin_counting(hosted->group);
    }
}

static void attach_accept(struct groups *self, struct attach *attach, struct hosted *hosted)
{
    bool is_kept;
    struct member *member = attach_member(self, attach, hosted, &is_kept);
    group_identify(hosted->group, &member->share, attach->ask.identity);
    member->takes_skips = attach->ask.takes_skips;
    member->away.takes_lease = attach->ask.takes_lease;
    member->share.tells_busy = attach->ask.tells_busy;
    member->counts_remaining = attach->ask.counts_remaining;
    member->share.is_jetstream = attach->ask.has_strict_deadlines ? attach->ask.strict_deadlines
                                                                  : attach->ask.counts_remaining;
    begin_counts(hosted, member);
    group_member_set_standing(hosted->group, &member->share, attach->ask.priority,
                              span_of(member->name[0] != 0 ? member->name : member->address));
    member->share.is_transactional = attach->ask.transactional && !hosted->is_in_memory;
    self->txns.listeners->joined(self, hosted);
    if (!is_kept) {
        groups_exclusive_joined(self, member, &attach->comeback);
    }
    queue_joined(member, &attach->ask);
    group_grant(hosted->group, &member->share, attach->ask.credit_messages,
                attach->ask.credit_bytes);
    /* A new consumer's credit follows. One that returns has yet to say how much room it has. */
    member->share.precedence =
        (struct group_precedence){.is_exempt = attach->ask.passive, .expects_credit = true};
    hosted->spec_revision = max_u64(hosted->spec_revision, attach->ask.revision);
    struct group_numbers numbers = group_numbers(hosted->group);
    const struct group_state *state = group_replicated(hosted->group);
    struct consume_ok_view ok = {
        WITH(member, member->share.number),
        WITH(created, attach->created),
        WITH(start_ignored, attach->start_given && !attach->created),
        WITH(floor, numbers.floor),
        WITH(end_offset, stream_stable_offset(self->stream)),
        WITH(spec, buf_span(&state->spec)),
        WITH(stream_id, uuid_span(stream_id(self->stream))),
        WITH(paused, group_is_paused(hosted->group)),
        .group = span_of(hosted->is_in_memory ? state->name : ""),
        .transactional = member->share.is_transactional,
        .token = member->token,
        .kept = is_kept ||
                (!attach->ask.is_new_channel && away_has_lost_nothing(member, &attach->comeback)),
    };
    struct buf *meta = &self->meta;
    buf_reset(meta);
    consume_ok_view_write(meta, &ok);
    if (state->limits.is_exclusive) { /* an event follows when the consumer is active */
        VIEW_WRITE(meta, consume_ok, WITH(epoch, state->epoch.epoch), WITH(active, is_kept));
    }
    if (attach->ask.counts_remaining) {
        pb_append_varint(meta, CONSUME_OK__ACKED_TOTAL, last_sequence(hosted));
    }
    queue_append_counts(self, state->id, CONSUME_OK__QUEUE, meta);
    /* if the link is lost, groups_link_down removes the member */
    groups_answer(self, attach->ticket, attach->type, meta);
    groups_tell_paused(self, member);
    away_note_first(member);
    self->flush_now |= member->away.noted != 0; /* so its first message need not wait */
    groups_touched(self, hosted);
}

static void attach_join(struct groups *self, struct attach *attach, struct hosted *hosted)
{
    struct logd *logd = stream_logd(self->stream);
    const char *why = groups_why_closed(self, hosted, span_of(""));
    if (why != NULL && !groups_freeze_takes_acks(self, hosted)) {
        groups_refuse(self, attach->ticket, ERR_READ_ONLY, why);
        return;
    }
    if (inactive_is_expiring(self, group_replicated(hosted->group)->id)) {
        groups_refuse(self, attach->ticket, ERR_OVERLOADED,
                      "the group was not used for long and is being deleted");
        return;
    }
    if (group_replicated(hosted->group)->limits.has_gaps && !attach->ask.takes_skips) {
        groups_refuse(
            self, attach->ticket, ERR_UNSUPPORTED,
            "the group has keys, priorities or a filter: this client's library is too old for it");
        return;
    }
    if (self->member_count >= GROUPS_MEMBERS_MAX) {
        groups_refuse(self, attach->ticket, ERR_QUOTA, "too many consumers of this stream");
        return;
    }
    if (members_find(logd_members(logd), attach->link, attach->ask.consumer) != NULL) {
        groups_refuse(self, attach->ticket, ERR_BAD_REQUEST, "this consumer id is in use");
        return;
    }
    int error = queue_admit(hosted, &attach->ask, attach->comeback.token, &why);
    if (error != 0) {
        groups_refuse(self, attach->ticket, error, why);
        return;
    }
    attach_accept(self, attach, hosted);
}

void groups_attach_applied(struct groups *self, uint64_t group_id, struct hosted *hosted,
                           uint64_t index)
{
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->ask.group_id != group_id || attach->index > index) {
            continue;
        }
        if (hosted != NULL && attach->control.size > 0) {
            groups_control_opened(self, hosted, attach->ticket, attach->type,
                                  buf_span(&attach->control));
        } else if (hosted != NULL && attach->link != NULL) {
            attach_join(self, attach, hosted);
        } else if (attach->ticket != 0) {
            groups_refuse(self, attach->ticket, ERR_NOT_FOUND, "the group was deleted");
        }
        attach_destroy(self, &attach);
    }
}

void groups_attach_acks_applied(struct groups *self, uint64_t index)
{
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->ask.rewinds && attach->index <= index) {
            uint64_t group_id = attach->ask.group_id;
            groups_attach_applied(self, group_id, groups_find(self, group_id), index);
            groups_attach_acks_applied(self, index); /* that may have ended other requests */
            return;
        }
    }
}

/* --- creating and configuring groups --- */

/* Find a request that waits for the same group with the same configuration, so that one entry
 * serves both. *ret_is_opening: does any request wait for this group? */
static struct attach *attach_alike(const struct groups *self, const struct wish *wish,
                                   bool *ret_is_opening)
{
    *ret_is_opening = false;
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->ask.group_id == wish->ask.group_id) {
            *ret_is_opening = true;
            if (span_equal(buf_span(&attach->spec), wish->ask.spec)) {
                return attach;
            }
        }
    }
    return NULL;
}

static int group_propose(struct groups *self, const struct wish *wish, uint64_t floor,
                         uint64_t *ret_index)
{
    struct buf *meta = &self->meta;
    finished_before_change(self);
    buf_reset(meta);
    VIEW_WRITE(meta, entry_group, WITH(group_id, wish->ask.group_id), WITH(name, wish->ask.group),
               WITH(floor, floor), WITH(spec, wish->ask.spec), .change = wish->change);
    group_bypassed_append(meta, ENTRY_GROUP__BYPASSED,
                          bypassed_after_move(self, NULL, wish->control, floor));
    return stream_propose_control(self->stream, LOG_KIND_GROUP, buf_span(meta), ret_index);
}

int groups_propose_config(struct groups *self, uint64_t group_id, struct span name,
                          struct span spec)
{
    const struct wish wish = {.ask = {.group_id = group_id, .group = name, .spec = spec}};
    uint64_t index;
    return group_propose(self, &wish, 0, &index);
}

/* The floor before the last `count` records below `end` that match the filter. */
static int floor_of_last_matches(struct stream *stream, struct span filter, uint64_t count,
                                 uint64_t end, uint64_t *ret_floor)
{
    enum { CALLS_MAX = 64 }; /* other requests wait meanwhile */
    struct search search
        __attribute__((cleanup(search_release))) = {.filter = key_filter_new(filter)};
    struct last_matches last = last_matches_begin(count, end);
    struct range damaged;
    int error = ERR_INCOMPLETE;
    for (unsigned calls = 0; error == ERR_INCOMPLETE && calls < CALLS_MAX; calls++) {
        error = last_matches_find(&last, stream, &search, &damaged);
    }
    *ret_floor = (last.offset != 0 ? last.offset : end) - 1;
    return error == ERR_INCOMPLETE || error == ERR_AGAIN ? ERR_OVERLOADED : error;
}

int groups_start_floor(struct groups *self, const struct start *start, struct span spec,
                       enum start_gap on_gap, uint64_t *ret_floor)
{
    /* A reader of uncommitted records may name an offset beyond the stable one. */
    uint64_t end = start->at == START_OFFSET && start->offset >= stream_first_offset(self->stream)
                       ? stream_next_offset(self->stream)
                       : stream_stable_offset(self->stream);
    if (start->at == START_LAST_N && table_is_scanning(self->stream)) {
        return ERR_OVERLOADED;
    }
    struct span filter = group_spec_view(spec).filter;
    if (start->at == START_LAST_N && filter.size != 0) {
        return floor_of_last_matches(self->stream, filter, start->offset, end, ret_floor);
    }
    if (start->at == START_LAST_N && removal_hidden(self->stream)->total != 0) {
        *ret_floor = removal_newest(self->stream, end, start->offset) - 1;
        return 0;
    }
    if (start->at != START_TIMESTAMP) {
        return start_resolve(start, on_gap, stream_first_offset(self->stream), end, ret_floor);
    }
    uint64_t offset;
    int error = stream_find_time(self->stream, start->ts_us, &offset);
    if (error == 0) {
        *ret_floor = offset - 1;
    }
    return error == ERR_AGAIN ? ERR_TIER_UNAVAILABLE : error;
}

/* Propose the entry, or find the one already proposed. */
static int attach_prepare(struct groups *self, const struct wish *wish, struct hosted *hosted,
                          uint64_t *ret_index, bool *ret_created)
{
    bool is_opening;
    int error = hosted != NULL ? groups_before_config(self, hosted, wish->ask.spec)
                               : groups_start_late(self, wish->ask.group_id);
    if (error != 0) {
        return error;
    }
    const struct attach *alike = attach_alike(self, wish, &is_opening);
    if (alike != NULL) {
        *ret_index = alike->index;
        *ret_created = false;
        return 0;
    }
    uint64_t floor = 0;
    struct start start = wish->start;
    if (hosted == NULL && !is_opening) {
        if (groups_count(self) + self->attach_count >= GROUPS_MAX) {
            return ERR_QUOTA;
        }
        error = start.at == START_DEFAULT ? start_of_spec(wish->ask.spec, &start) : 0;
        if (error == 0) {
            error = groups_start_floor(self, &start, wish->ask.spec, wish->ask.on_gap, &floor);
        }
        if (error != 0) {
            return error;
        }
    }
    *ret_created = hosted == NULL && !is_opening;
    error = group_propose(self, wish, floor, ret_index);
    if (error == 0 && hosted != NULL) {
        groups_config_proposed(self, hosted);
    }
    return error;
}

int wish_check(const struct groups *self, const struct wish *wish, const char **ret_detail)
{
    struct group_state probe;
    group_state_init(&probe, wish->ask.group_id);
    int error = group_state_configure(&probe, wish->ask.group, wish->ask.spec);
    group_state_release(&probe);
    *ret_detail = NULL;
    if (error != 0) {
        return ERR_BAD_REQUEST;
    }
    if (groups_is_dropped(self, wish->ask.group_id)) {
        *ret_detail = "the group was deleted";
        return ERR_NOT_FOUND;
    }
    if (wish->ask.ephemeral && group_spec_view(wish->ask.spec).priorities) {
        *ret_detail = "an in-memory group cannot have priorities";
        return ERR_BAD_CONFIG;
    }
    if (wish->ask.ephemeral && group_spec_view(wish->ask.spec).queue) {
        *ret_detail = "an in-memory group cannot be a queue";
        return ERR_BAD_CONFIG;
    }
    if (self->attach_count >= GROUPS_ATTACHES_MAX) {
        return ERR_OVERLOADED;
    }
    if (!wish->ask.ephemeral && !wish->finishes_work) {
        *ret_detail =
            groups_why_closed(self, groups_find(self, wish->ask.group_id), wish->ask.spec);
    }
    return *ret_detail != NULL ? ERR_READ_ONLY : 0;
}

int groups_propose_new(struct groups *self, const struct wish *wish, uint64_t *ret_index)
{
    uint64_t floor = max_u64(wish->start.offset, stream_first_offset(self->stream)) - 1;
    return group_propose(self, wish, floor, ret_index);
}

int groups_open_unasked(struct groups *self, const struct wish *wish)
{
    uint64_t index = 0;
    int error = groups_count(self) + self->attach_count >= GROUPS_MAX
                    ? ERR_QUOTA
                    : groups_propose_new(self, wish, &index);
    if (error == 0) {
        (void) attach_new(self, &(struct bus_message){0}, wish, index); /* it ends with the entry */
    }
    return error;
}

int groups_open(struct groups *self, const struct bus_message *message, const struct wish *wish,
                const char **ret_detail)
{
    uint64_t index = 0;
    bool created = false;
    int error = wish_check(self, wish, ret_detail);
    if (error == 0) {
        error = attach_prepare(self, wish, NULL, &index, &created);
    }
    if (error == 0) {
        buf_append(&attach_new(self, message, wish, index)->control, message->meta);
    }
    return error;
}

/* Move the group to the position that the consumer has saved (Consume.rewinds). The consumer may
 * join only when the entry *ret_index is applied, because it names its position only once. */
static int attach_rewind(struct groups *self, const struct wish *wish, struct hosted *hosted,
                         uint64_t *ret_index)
{
    uint64_t floor;
    if (hosted == NULL) { /* if another request creates the group, this start would be ignored */
        return groups_is_opening(self, wish->ask.group_id) ? ERR_OVERLOADED : 0;
    }
    int error = groups_start_floor(self, &wish->start, wish->ask.spec, wish->ask.on_gap, &floor);
    if (error != 0) {
        return error;
    }
    groups_tick(self, hosted);
    struct group_numbers numbers = group_numbers(hosted->group);
    bool is_alone = group_member_next(hosted->group, NULL) == NULL;
    if (numbers.floor > floor || (is_alone && (numbers.floor < floor || numbers.holes != 0))) {
        error = groups_seek(self, hosted, NULL, floor);
        groups_end_members(self, hosted);
        groups_touched(self, hosted);
    }
    if (error != 0 || hosted->is_in_memory) {
        return error;
    }
    error = group_has_changes(hosted->group) ? groups_propose_changes(self) : 0;
    *ret_index = self->acks_proposed > self->acks_applied ? self->acks_proposed : 0;
    return error == ERR_AGAIN ? ERR_OVERLOADED : error;
}

/* frontd asks again if an answer comes late. It has dropped what the earlier member was sent. */
static void attach_remove_earlier(const struct request *request, uint64_t token)
{
    struct groups *self = request->groups;
    uint64_t consumer = ((const struct log_attach_view *) request->fields)->consumer;
    if (stamp_read(request->message->meta).again) {
        aways_drop_unknown(self, bus_link_epoch(request->link), consumer, token);
    }
    struct member *earlier = members_find(logd_members(request->logd), request->link, consumer);
    if (earlier == NULL || earlier->groups != self) {
        return;
    }
    if (earlier->token == token) {
        away_begin(earlier);
    } else {
        member_destroy(&earlier, false);
    }
}

void groups_handle_attach(const struct request *request)
{
    LOCAL_BUF(change);
    struct groups *self = request->groups;
    const struct log_attach_view *ask = request->fields;
    struct wish wish = {.ask = *ask,
                        .finishes_work =
                            groups_freeze_takes_acks(self, groups_find(self, ask->group_id))};
    const char *detail = "LogAttach";
    bool is_named = ask->ephemeral ? ask->group_id == 0 : ask->group_id != 0 && ask->group.size > 0;
    bool is_good =
        is_named && ask->on_gap <= START_GAP_LATEST && start_read(ask->start, &wish.start) == 0;
    int error = is_good ? wish_check(self, &wish, &detail) : ERR_BAD_REQUEST;
    if (error != 0) {
        groups_refuse(self, request->message->ticket, error, detail);
        return;
    }
    attach_remove_earlier(request, comeback_view(ask->comeback).token);
    struct hosted *hosted = groups_find(self, ask->group_id);
    bool is_newer = hosted == NULL;
    if (hosted != NULL && ask->has_spec && ask->revision >= hosted->spec_revision) {
        is_newer = !span_equal(buf_span(&group_replicated(hosted->group)->spec), ask->spec);
    }
    uint64_t index = 0;
    bool created = false;
    if (ask->ephemeral) {
        is_newer = false;
        error = memory_groups_open(self, &wish, &hosted, &created);
    }
    if (error == 0 && ask->rewinds && !created) {
        error = attach_rewind(self, &wish, hosted, &index);
        is_newer &= error == 0;
    }
    if (is_newer && hosted != NULL && groups_changes_queue_filter(self, hosted, ask->spec)) {
        (void) groups_configure(self, ask->group_id, ask->group, ask->spec, ask->revision);
        is_newer = false;
    }
    if (is_newer && hosted == NULL && !groups_is_opening(self, ask->group_id)) {
        wish.change =
            repeats_describe(self->stream, request->message->ticket, span_of(""), &change);
    }
    if (is_newer) {
        error = attach_prepare(self, &wish, hosted, &index, &created);
    }
    if (error != 0) {
        groups_refuse(self, request->message->ticket, error, NULL);
        return;
    }
    struct attach *attach = attach_new(self, request->message, &wish, index);
    attach->link = request->link;
    attach->created = created || request->is_repeat;
    if (index == 0) {
        attach_join(self, attach, hosted);
        attach_destroy(self, &attach);
    }
}
