/* stopped: see the header. Owns nothing. Must never give the directory a new ID before its replicas
 * are listed: after a restart they would vote, and nobody could tell that they are old. */
#include "logd/cluster/stopped.h"

#include "common/replica/stop.h"
#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/stream/body.h"

static void stop_if_listed(struct stream *stream)
{
    if (stream->replica == NULL || stream_is_stopped(stream) || stream_is_deleted(stream) ||
        place_incarnation(stream) > removed_stopped_upto(stream->logd, stream->log_group)) {
        return;
    }
    log_warn("a replica of a stream is stopped",
             "log_group=%" PRIu64 " incarnation=%" PRIu32
             " reason=\"it is an old copy, or from before a repair\"",
             stream->log_group, place_incarnation(stream));
    stream_mark_stopped(stream, true);
    replica_stop(stream->replica);
    stream_follow(stream);
}

void stopped_begin(struct logd *logd)
{
    STREAM_EACH (logd, stream) {
        stop_if_listed(stream);
    }
}

void stopped_add(struct stream *stream, uint32_t incarnation)
{
    if (stream->replica != NULL && !stream_is_deleted(stream) &&
        place_incarnation(stream) <= incarnation) {
        removed_add_stopped(stream->logd, stream->log_group, place_incarnation(stream));
        stop_if_listed(stream);
    }
}

int stopped_make_old(struct logd *logd)
{
    STREAM_EACH (logd, stream) {
        stopped_add(stream, UINT32_MAX);
    }
    int error = removed_save(logd);
    if (error == 0 && (error = place_new_disk(logd)) != 0) {
        log_error("the id of the disk cannot be written", "dir=%s error=%s reason=\"%s\"",
                  logd->options.data_dir, err_name(error), err_reason(error));
    }
    return error;
}

int stopped_add_with(struct logd *logd, uint32_t node)
{
    STREAM_EACH (logd, stream) {
        struct raft_members members = {0};
        if (stream->replica != NULL) {
            (void) replica_members(stream->replica, &members); /* they need not be committed */
        }
        for (unsigned i = 0; i < members.count; i++) {
            if (members.member[i].id.node == node) {
                stopped_add(stream, UINT32_MAX);
            }
        }
    }
    return removed_save(logd);
}
