/* groups_dead: decides when to move dying messages of a stream's groups and when to open the
 * breaker, and handles applied entries. group/deaths.c decides which messages die, and dead_move.c
 * copies them. */

#include "common/wire/log.pb-c.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/body.h"

uint64_t groups_dying_first(const struct hosted *hosted)
{
    const struct dead_list *dying = &group_replicated(hosted->group)->dead.dying;
    return dying->count > 0 ? dead_list_lowest(dying) : UINT64_MAX;
}

void groups_dead_applied(struct groups *self, struct hosted *hosted)
{
    struct dead_progress *progress = &hosted->progress;
    const struct dead_list *dying = &group_replicated(hosted->group)->dead.dying;
    if (group_take_reopened(hosted->group)) {
        groups_touched(self, hosted);
    }
    if (progress->noted != 0 && dead_list_find(dying, progress->noted) == NULL) {
        progress->noted = 0;
    }
    if (dying->count == 0) {
        progress->lacks_room = false;
        if (list_is_linked(&progress->node)) {
            list_remove(&progress->node);
            progress->noted = 0;
            group_block_dead(hosted->group, false);
            groups_touched(self, hosted);
        }
        return;
    }
    list_push_once(&self->dying, &progress->node);
    logd_mark_dirty(stream_logd(self->stream), self->stream);
}

uint64_t groups_dead_turn(struct groups *self, uint64_t now_ms)
{
    uint64_t again = UINT64_MAX;
    if (stream_settings(self->stream)->awaits) {
        return again; /* the relay would drop the letters for queues that are not back yet */
    }
    LIST_EACH (struct hosted, hosted, &self->dying, progress.node) {
        /* the group leaves the list when its entry is applied */
        uint64_t at_ms = deadletter_move(self, hosted, now_ms);
        again = at_ms < again ? at_ms : again;
    }
    return again;
}

void groups_dead_check(struct groups *self, struct hosted *hosted)
{
    if (!group_breaker_opened(hosted->group)) {
        return;
    }
    (*self->count->breakers)++;
    log_warn("a group is paused: too many of its messages became dead letters",
             "log_group=%" PRIu64 " group=%" PRIu64 " action=\"waits for group resume\"",
             stream_log_group(self->stream), group_replicated(hosted->group)->id);
    (void) groups_pause(self, hosted, RAILGUN__GROUP_PAUSE__PAUSED_BY_BREAKER);
}
