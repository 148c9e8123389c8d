/* groups_configure: writes new configurations from the catalogue to the log, so that they apply to
 * existing members and to groups without members. Owns the configurations that could not be
 * proposed yet. Groups without a position need nothing: the first consumer brings the
 * configuration. */

#include "logd/consumers/body.h"
#include "logd/stream/lead.h"
#include "logd/stream/retention.h"

enum { CONFIGURE_AGAIN_MS = 10, CONFIGURE_FULL_MS = 1000 };

struct wanted {
    struct list node;
    uint64_t group_id;
    uint64_t revision; /* the catalogue's revision */
    struct buf name;
    struct buf spec;
    struct ranges *left_out; /* by the old filter, but not by the new one */
    uint64_t searched;       /* `left_out` is complete below this offset */
};

static void wanted_destroy(struct wanted *wanted)
{
    list_remove(&wanted->node);
    buf_release(&wanted->name);
    buf_release(&wanted->spec);
    ranges_destroy(&wanted->left_out);
    mem_free(wanted);
}

void groups_configure_forget(struct groups *self, uint64_t group_id)
{
    LIST_EACH (struct wanted, wanted, &self->configures, node) {
        if (group_id == 0 || wanted->group_id == group_id) {
            wanted_destroy(wanted);
        }
    }
}

bool groups_is_opening(const struct groups *self, uint64_t group_id)
{
    LIST_EACH (struct attach, attach, &self->attaches, node) {
        if (attach->ask.group_id == group_id) {
            return true;
        }
    }
    return false;
}

void groups_config_proposed(struct groups *self, struct hosted *hosted)
{
    hosted->configs++;
    finished_note_group(self, group_replicated(hosted->group)->id);
}

bool groups_is_changing(const struct groups *self, const struct hosted *hosted)
{
    LIST_EACH (struct wanted, wanted, &self->configures, node) {
        if (wanted->group_id == group_replicated(hosted->group)->id) {
            return true;
        }
    }
    return hosted->configs != 0;
}

bool groups_changes_queue_filter(const struct groups *self, struct hosted *hosted, struct span spec)
{
    const struct group_state *state = group_replicated(hosted->group);
    return retention_is_queue(self->stream) && !groups_is_copied(self, spec) &&
           (hosted->configs != 0 || /* the one in flight may have any filter */
            (state->filter != NULL && !span_equal(group_spec_view(spec).filter,
                                                  group_spec_view(buf_span(&state->spec)).filter)));
}

bool groups_awaits_filter(const struct groups *self, struct hosted *hosted)
{
    const struct group_state *state = group_replicated(hosted->group);
    if (state->filter == NULL || !retention_is_queue(self->stream)) {
        return hosted->configs != 0;
    }
    LIST_EACH (const struct wanted, wanted, &self->configures, node) {
        if (wanted->group_id == state->id &&
            groups_changes_queue_filter(self, hosted, buf_span(&wanted->spec))) {
            return true;
        }
    }
    return hosted->configs != 0;
}

/* A work queue has kept what the old filter left out. Under the new filter, those records would
 * count as finished and be removed. So they become pending again, earlier in the log. */
static int left_out_reopen(struct groups *self, struct hosted *hosted, struct wanted *wanted)
{
    struct span filter = group_spec_view(buf_span(&wanted->spec)).filter;
    int error = 0;
    if (!stream_leads(self->stream)) {
        return ERR_NOT_LEADER;
    }
    if (hosted->configs != 0 || groups_has_undecided(self, hosted) ||
        !groups_find_left_out(self, hosted, filter, &wanted->searched, wanted->left_out)) {
        return ERR_AGAIN;
    }
    groups_tick(self, hosted);
    enum group_reopened how = group_reopen(hosted->group, wanted->left_out);
    if (how == GROUP_REOPENED_BY_SEEK) {
        aways_tell_seek(self, hosted);
    }
    while (error == 0 && group_has_changes(hosted->group)) {
        groups_touched(self, hosted);
        error = groups_propose_changes(self);
    }
    return how == GROUP_REOPEN_LATER ? ERR_AGAIN : error;
}

int groups_before_config(struct groups *self, struct hosted *hosted, struct span spec)
{
    struct span old = group_spec_view(buf_span(&group_replicated(hosted->group)->spec)).filter;
    if (!stream_leads(self->stream) || span_equal(group_spec_view(spec).filter, old) ||
        groups_why_closed(self, hosted, spec) != NULL) {
        return 0;
    }
    groups_tick(self, hosted);
    group_note_owed(hosted->group);
    groups_propose_soon(self, hosted);
    int error = groups_propose_changes(self);
    group_rest(hosted->group);
    return error;
}

/* Returns 0 if the configuration was proposed or is no longer needed. */
static int wanted_propose(struct groups *self, struct wanted *wanted)
{
    struct hosted *hosted = groups_find(self, wanted->group_id);
    if (hosted == NULL) {
        return groups_is_opening(self, wanted->group_id) ? ERR_AGAIN : 0;
    }
    const struct group_state *state = group_replicated(hosted->group);
    bool is_outdated = wanted->revision < hosted->spec_revision;
    if (hosted->configs == 0 &&
        (is_outdated || span_equal(buf_span(&state->spec), buf_span(&wanted->spec)))) {
        group_expect_dead_letters(hosted->group, GROUP_DLQ_AS_APPLIED);
        return 0;
    }
    if (is_outdated) {
        return 0;
    }
    bool has_dlq = group_limits_dlq_stream(buf_span(&wanted->spec)).size != 0;
    group_expect_dead_letters(hosted->group, has_dlq ? GROUP_DLQ_COMES : GROUP_DLQ_GOES);
    int error = groups_changes_queue_filter(self, hosted, buf_span(&wanted->spec))
                    ? left_out_reopen(self, hosted, wanted)
                    : 0;
    if (error == 0) {
        error = groups_before_config(self, hosted, buf_span(&wanted->spec));
    }
    if (error == 0) {
        error = groups_propose_config(self, wanted->group_id, buf_span(&wanted->name),
                                      buf_span(&wanted->spec));
    }
    if (error == 0) {
        hosted->spec_revision =
            wanted->revision; /* so that an older configuration from a frontd is ignored */
        groups_config_proposed(self, hosted);
    }
    return error;
}

uint64_t groups_configure_turn(struct groups *self, uint64_t now_ms)
{
    LIST_EACH (struct wanted, wanted, &self->configures, node) {
        int error = wanted_propose(self, wanted);
        if (error != 0) {
            uint64_t after_ms = error == ERR_AGAIN ? CONFIGURE_AGAIN_MS : CONFIGURE_FULL_MS;
            return now_ms > UINT64_MAX - after_ms ? UINT64_MAX : now_ms + after_ms;
        }
        wanted_destroy(wanted);
    }
    return UINT64_MAX;
}

bool groups_configure(struct groups *self, uint64_t group_id, struct span name, struct span spec,
                      uint64_t revision)
{
    struct group_state probe;
    group_state_init(&probe, group_id);
    int error = group_state_configure(&probe, name, spec);
    group_state_release(&probe);
    if (error != 0) {
        return false; /* the configuration is from a newer version */
    }
    if (groups_find(self, group_id) == NULL && !groups_is_opening(self, group_id)) {
        return groups_note_unused(self, group_id, name, spec);
    }
    groups_forget_unused(self, group_id);
    groups_configure_forget(self, group_id);
    struct wanted *wanted = MEM_NEW(struct wanted);
    wanted->group_id = group_id;
    wanted->revision = revision;
    wanted->left_out = ranges_new();
    buf_append(&wanted->name, name);
    buf_append(&wanted->spec, spec);
    list_push_back(&self->configures, &wanted->node);
    finished_note_group(self, group_id);
    if (wanted_propose(self, wanted) == 0) {
        wanted_destroy(wanted);
    } else {
        logd_mark_dirty(stream_logd(self->stream), self->stream);
    }
    return false;
}

void groups_configured(struct groups *self, struct hosted *hosted, uint64_t ack_wait_ms)
{
    uint64_t now_wait_ms = group_replicated(hosted->group)->limits.ack_wait_ms;
    if (!groups_is_changing(self, hosted)) {
        group_expect_dead_letters(hosted->group, GROUP_DLQ_AS_APPLIED);
    }
    queue_choose_again(self);
    if (group_member_count(hosted->group) == 0) {
        return;
    }
    if (now_wait_ms != ack_wait_ms) {
        groups_tell_all(self, hosted,
                        &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_ACK_WAIT,
                                       .count = now_wait_ms});
    }
    groups_end_members(self, hosted);
    groups_touched(self, hosted);
}
