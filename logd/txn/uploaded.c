/* uploaded: see the header. Owns the questions in flight, and keep.stuck_ms of a table of timers.
 * Must never take a target that does not answer for one that is uploaded. */
#include "logd/txn/uploaded.h"

#include "logd/consumers/forward.h"
#include "logd/consumers/remote.h"
#include "logd/stream/body.h"

enum { ASK_MS = 1000, ASK_URGENTLY_MS = 200 }; /* and one more for each target */
enum { FULL_KEPT_BYTES = 1 << 20, GIVE_WAY_MS = 10000 };

struct question {
    struct logd *logd;
    uint64_t source; /* its log group */
    uint64_t log_group;
    uint64_t awaited_end;
};

static void take_answer(struct stream *stream, struct outbox_target *target, uint64_t uploaded)
{
    if (!target->progress.stored.is_removed && outbox_awaited_end(target) <= uploaded) {
        target->progress.stored.uploaded = uploaded;
        target->progress.is_unlogged = true;
        logd_mark_dirty(stream->logd, stream);
    }
}

static void on_answer(void *ud, int error, struct span meta, struct span body)
{
    (void) body;
    const struct question *question = ud;
    struct stream *stream = streams_find(question->logd, question->source);
    struct outbox_target *target = stream != NULL && stream_leads(stream)
                                       ? outbox_find(&stream->outbox, question->log_group)
                                       : NULL;
    if (target == NULL || error != 0) {
        return;
    }
    struct forward_ok_view answer = forward_ok_view(meta);
    /* After a repair, the target may never reach the awaited end. */
    bool has_all = answer.uploaded >= answer.next_offset;
    uint64_t uploaded = max_u64(answer.uploaded, has_all ? question->awaited_end : 0);
    if (uploaded >= question->awaited_end && stream->spec.is_timers) {
        keep_of(stream)->stuck_ms = 0;
    }
    take_answer(stream, target, uploaded);
}

static void ask(struct stream *stream, struct outbox_target *target, bool hurries)
{
    struct logd *logd = stream->logd;
    struct forward_target to = forward_find(logd->forwarder, target->log_group);
    bool is_deleted = to.here == NULL && to.away == NULL && logd_has_read_catalog(logd) &&
                      (remote_find_any(logd->remote_streams, target->log_group) != NULL ||
                       streams_find(logd, target->log_group) != NULL);
    if (is_deleted || logd->lacks_store) { /* no restore brings the target back */
        take_answer(stream, target, UINT64_MAX);
    } else if (to.here != NULL || to.away != NULL) {
        struct question *question = MEM_NEW(struct question);
        LOCAL_BUF(meta);
        *question = (struct question){logd, stream->log_group, target->log_group,
                                      outbox_awaited_end(target)};
        VIEW_WRITE(&meta, forward, WITH(stream_id, uuid_span(&target->id)), .hurries = hurries);
        struct bus_outgoing request = {.type = RAILGUN__BUS_TYPE__BUS_LOG_FORWARD,
                                       .meta = buf_span(&meta)};
        forward_send(logd->forwarder, to, &request, on_answer, question);
    }
}

static bool is_disk_full(const struct logd *logd)
{
    return journal_is_full(logd->journal) || replica_set_knows_full_nodes(logd->replicas);
}

bool uploaded_is_awaited(const struct stream *stream)
{
    return stream->outbox.kept_bytes >= FULL_KEPT_BYTES && is_disk_full(stream->logd);
}

/* A full disk must drain while the store is down. A restore then looks for an older state. */
static void give_way(struct stream *stream, struct outbox_target *target, uint64_t now_ms)
{
    uint64_t *stuck_ms = &keep_of(stream)->stuck_ms;
    *stuck_ms = *stuck_ms != 0 ? *stuck_ms : now_ms;
    if (now_ms >= *stuck_ms + GIVE_WAY_MS) {
        take_answer(stream, target, UINT64_MAX);
    }
}

uint64_t uploaded_turn(struct stream *stream, struct outbox_target *target, uint64_t now_ms)
{
    uint64_t *asked_ms = &target->progress.asked_ms;
    if (outbox_awaited_end(target) == UINT64_MAX ||
        !logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)) {
        return UINT64_MAX;
    }
    if (stream->outbox.kept_bytes != 0 && is_disk_full(stream->logd)) {
        give_way(stream, target, now_ms);
    }
    bool hurries = keep_is_urgent(stream);
    uint64_t pause_ms = (hurries ? ASK_URGENTLY_MS : ASK_MS) + hash64_count(stream->outbox.index);
    *asked_ms = *asked_ms != 0 ? *asked_ms : now_ms; /* outputs have just had their answer */
    if (now_ms >= *asked_ms + pause_ms) {
        *asked_ms = now_ms;
        ask(stream, target, hurries);
    }
    return *asked_ms + pause_ms;
}
