/* memory_groups: creates and ends in-memory groups. Owns a table to find them by name; the names
 * belong to the groups. The groups themselves are in the stream's table of all groups. Must never
 * propose anything. */
#include "logd/consumers/memory_groups.h"

#include "common/base/rand.h"
#include "logd/consumers/body.h"

enum { LIMIT_MAX = 1000000 };

/* The catalogue's IDs are far below this one. */
#define MEMORY_GROUP_ID_FIRST (UINT64_C(1) << 62)

void memory_groups_init(struct memory_groups *self)
{
    self->by_name = hash_new();
    self->last_id = MEMORY_GROUP_ID_FIRST;
    list_init(&self->resting);
}

void memory_groups_release(struct memory_groups *self)
{
    hash_destroy(&self->by_name);
}

struct hosted *memory_groups_find(const struct groups *groups, struct span name)
{
    return hash_get(groups->memory_groups.by_name, name);
}

static struct hosted *durable_find(const struct groups *groups, struct span name)
{
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        if (!hosted->is_in_memory && span_is(name, group_replicated(hosted->group)->name)) {
            return hosted;
        }
    }
    return NULL;
}

static bool limits_are_fair(const struct group_limits *limits)
{
    return !limits->dlq.is_on && limits->in_flight_max <= LIMIT_MAX &&
           limits->member_in_flight_max <= LIMIT_MAX && limits->holes_max <= LIMIT_MAX &&
           limits->delayed_max <= LIMIT_MAX && limits->waiting_max <= LIMIT_MAX;
}

static bool has_room_for_filter(const struct memory_groups *self, struct span spec)
{
    size_t total = group_spec_view(spec).filter.size;
    if (total <= SHORT_FILTER_SIZE) {
        return true;
    }
    HASH_EACH (const struct hosted, hosted, self->by_name) {
        size_t size = group_spec_view(buf_span(&group_replicated(hosted->group)->spec)).filter.size;
        total += size > SHORT_FILTER_SIZE ? size : 0;
    }
    return total <= STREAM_FILTERS_SIZE_MAX;
}

static int memory_group_begin(struct groups *groups, const struct wish *wish, struct span name,
                              struct group_state *state)
{
    struct start start = wish->start;
    int error = group_state_configure(state, name, wish->ask.spec);
    if (error != 0) {
        return ERR_BAD_REQUEST;
    }
    if (!limits_are_fair(&state->limits)) {
        return ERR_BAD_CONFIG;
    }
    if (start.at == START_DEFAULT) {
        error = start_of_spec(wish->ask.spec, &start);
    }
    if (error == 0) {
        error = groups_start_floor(groups, &start, wish->ask.spec, wish->ask.on_gap, &state->floor);
    }
    state->delivered = state->floor;
    return error;
}

int memory_groups_open(struct groups *groups, const struct wish *wish, struct hosted **ret_hosted,
                       bool *ret_created)
{
    struct memory_groups *self = &groups->memory_groups;
    char made[32];
    struct span name = wish->ask.group;
    struct hosted *hosted = name.size > 0 ? memory_groups_find(groups, name) : NULL;
    if (hosted == NULL && name.size > 0) {
        hosted = durable_find(groups, name);
    }
    *ret_created = hosted == NULL;
    if (hosted != NULL) {
        *ret_hosted = hosted;
        return 0;
    }
    if (hash_count(self->by_name) >= MEMORY_GROUPS_MAX ||
        !has_room_for_filter(self, wish->ask.spec)) {
        return ERR_QUOTA;
    }
    if (name.size == 0) {
        (void) snprintf(made, sizeof made, "e-%016" PRIx64, entropy_u64());
        name = span_of(made);
    }
    struct group_state state;
    group_state_init(&state, self->last_id + 1);
    int error = memory_group_begin(groups, wish, name, &state);
    if (error != 0) {
        group_state_release(&state);
        return error;
    }
    self->last_id++;
    hosted = groups_host(groups, &state);
    hosted->is_in_memory = true;
    hosted->floor_told = group_replicated(hosted->group)->floor;
    (void) hash_put(self->by_name, span_of(group_replicated(hosted->group)->name), hosted);
    memory_group_rests(groups, hosted); /* the group has no member yet */
    *ret_hosted = hosted;
    return 0;
}

void memory_group_busy(struct groups *groups, struct hosted *hosted)
{
    (void) groups;
    list_remove(&hosted->resting);
}

void memory_group_rests(struct groups *groups, struct hosted *hosted)
{
    list_remove(&hosted->resting);
    hosted->rests_until_ms = groups_now_ms(groups) + MEMORY_GROUP_REST_MS;
    list_push_back(&groups->memory_groups.resting, &hosted->resting);
    if (!groups->is_closing) {
        logd_mark_dirty(stream_logd(groups->stream), groups->stream);
    }
}

static void memory_group_end(struct groups *groups, struct hosted *hosted)
{
    /* cannot fail: the group was in the table */
    (void) hash_remove(groups->memory_groups.by_name,
                       span_of(group_replicated(hosted->group)->name));
    list_remove(&hosted->resting);
    groups_unhost(groups, hosted);
}

static void memory_group_cancel(struct groups *groups, struct hosted *hosted)
{
    memory_group_apply(groups, hosted); /* the members learn what was acknowledged */
    struct group_member *share;
    while ((share = group_member_next(hosted->group, NULL)) != NULL) {
        struct member *member = member_of(share);
        member_cancel(member, ERR_EPHEMERAL_LOST);
    }
    memory_group_end(groups, hosted);
    (void) members_tell_cancelled(groups); /* members whose link is full are told later */
}

void memory_groups_yield(struct groups *groups, struct span name)
{
    struct hosted *hosted = memory_groups_find(groups, name);
    if (hosted != NULL) {
        memory_group_cancel(groups, hosted);
    }
}

void memory_groups_follow(struct groups *groups)
{
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        if (hosted->is_in_memory) {
            memory_group_cancel(groups, hosted);
        }
    }
}

/* Tell the group's floor to the frontds of its members. If this process is lost, they continue from
 * there. */
static void floor_tell(struct groups *groups, struct hosted *hosted)
{
    struct group *group = hosted->group;
    uint64_t floor = group_state_floor(group_replicated(group));
    bool is_told = true;
    if (floor == hosted->floor_told) {
        return;
    }
    buf_reset(&groups->part);
    pb_append_varint(&groups->part, LOG_FLOOR__FLOOR, floor);
    MEMBER_EACH (group, share) {
        const struct member *member = member_of(share);
        int error = member_tell(member, RAILGUN__BUS_TYPE__BUS_LOG_FLOOR, buf_span(&groups->part));
        is_told = is_told && error != ERR_AGAIN;
    }
    hosted->floor_told =
        is_told ? floor : hosted->floor_told; /* not told: try again at the next change */
}

void memory_group_apply(struct groups *groups, struct hosted *hosted)
{
    struct group *group = hosted->group;
    while (group_has_changes(group)) {
        struct group_changes changes;
        uint64_t id;
        buf_reset(&groups->part);
        group_changes_encode(group, &groups->part, GROUPS_ENTRY_BYTES, &changes);
        if (changes.is_empty) {
            break;
        }
        group_changes_proposed(group, &changes);
        int error = group_state_check_acks(buf_span(&groups->part), &id);
        INVARIANT(error == 0);
        group_state_apply_acks(group_replicated(group), buf_span(&groups->part));
        group_changes_applied(group);
        finished_note_acks(groups, hosted, buf_span(&groups->part));
    }
    floor_tell(groups, hosted);
    groups_exclusive_applied(groups, hosted);
    group_rest(group);
}

uint64_t memory_groups_turn(struct groups *groups, uint64_t now_ms)
{
    LIST_EACH (struct hosted, hosted, &groups->memory_groups.resting, resting) {
        if (now_ms == UINT64_MAX || now_ms < hosted->rests_until_ms) {
            return hosted->rests_until_ms;
        }
        memory_group_end(groups, hosted);
    }
    return UINT64_MAX;
}
