/* intake: see the header. Owns copies of changes. Must never touch a stream that logd knew
 * before. Saves nothing: after a crash, the snapshot brings the change again. */
#include "logd/catalog/intake.h"

#include "common/base/bytes.h"
#include "common/run/loop_chores.h"
#include "common/run/turns.h"
#include "common/wire/catalog.view.h"
#include "logd/stream/body.h"

enum { INTAKE_WITHIN_MS = 500 }; /* well before logd counts as outdated (freshness.h) */
enum { SIZE_BYTES = 4, LATER_BYTES_MAX = 256 << 10 };

struct intake {
    struct logd *logd;
    struct intake_events events;
    struct chore chore;
    struct buf changes;       /* empty: idle */
    struct view_list streams; /* those that are not made yet */
    struct buf later;         /* the changes that have come since, each after its size */
    size_t count;
    size_t made;
    uint64_t older; /* the highest log group that logd had before */
    uint64_t began_ms;
};

bool intake_is_busy(const struct intake *self)
{
    return self->changes.size != 0;
}

bool intake_holds(const struct intake *self, uint64_t log_group)
{
    return intake_is_busy(self) && log_group > self->older;
}

void intake_finish(struct intake *self)
{
    struct buf changes = self->changes;
    struct buf later = self->later;
    self->changes = self->later = (struct buf){0};
    chore_stop(&self->chore);
    if (changes.size != 0 && !self->logd->failed) {
        self->events.apply(self->events.ud, buf_span(&changes), self->made);
    }
    for (struct span rest = buf_span(&later); rest.size != 0 && !self->logd->failed;) {
        struct span next = span_make(rest.data + SIZE_BYTES, bytes_get_u32(rest.data));
        rest = span_after(rest, SIZE_BYTES + next.size);
        self->events.apply(self->events.ud, next, 0);
    }
    buf_release(&changes);
    buf_release(&later);
}

static bool is_new(const struct intake *self, struct span stream)
{
    uint64_t log_group = catalog_stream_view(stream).log_group;
    return log_group > self->older &&
           hash64_get(self->logd->catalog_progress.log_groups, log_group) == NULL;
}

/* If the chores get too little time, the steps become larger. */
static bool intake_step(void *ud)
{
    TURN_JOB("creating streams");
    struct intake *self = ud;
    uint64_t spent_ms = loop_now_ms(self->logd->loop) - self->began_ms;
    uint64_t end =
        max_u64(self->made + INTAKE_STEP_STREAMS, self->count * spent_ms / INTAKE_WITHIN_MS);
    for (struct span stream; self->made < end; self->made++) {
        if (self->logd->failed || !view_next_bytes(&self->streams, &stream) ||
            !is_new(self, stream)) {
            intake_finish(self);
            return false;
        }
        self->events.make(self->events.ud, stream);
    }
    streams_propose_configs(self->logd);
    return true;
}

bool intake_take(struct intake *self, struct span changes)
{
    if (intake_is_busy(self) && self->later.size + changes.size <= LATER_BYTES_MAX) {
        bytes_put_u32(buf_reserve(&self->later, SIZE_BYTES), (uint32_t) changes.size);
        buf_advance(&self->later, SIZE_BYTES);
        buf_append(&self->later, changes);
        return true;
    }
    intake_finish(self);
    struct catalog_changes_view head = catalog_changes_view(changes);
    if (head.streams.count < INTAKE_STREAMS_MIN || head.streams_deleted.count != 0 ||
        head.groups_deleted.count != 0 || head.cluster.count != 0 || head.mode.count != 0) {
        return false;
    }
    buf_append(&self->changes, changes);
    self->streams = catalog_changes_view(buf_span(&self->changes)).streams;
    self->count = self->streams.count;
    self->made = 0;
    self->older = self->logd->log_group_max;
    self->began_ms = loop_now_ms(self->logd->loop);
    chore_start(loop_chores(self->logd->loop), &self->chore);
    return true;
}

static void intake_on_end(void *ud)
{
    struct intake *self = ud;
    chore_stop(&self->chore);
}

struct intake *intake_new(struct logd *logd, struct intake_events events)
{
    struct intake *self = OWNER_NEW(logd->owner, struct intake);
    self->logd = logd;
    self->events = events;
    chore_init(&self->chore, intake_step, self);
    owner_buf(logd->owner, &self->changes);
    owner_buf(logd->owner, &self->later);
    owner_on_end(logd->workers, intake_on_end, self);
    return self;
}
