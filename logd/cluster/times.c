/* times: see the header. Reads a time only when it is sent, because messages may wait for a
 * session. */
#include "logd/cluster/times.h"

#include "common/wire/neighbours.view.h"
#include "logd/stream/body.h"

enum { APPENDS_PER_TIME = 8 };

bool times_go_with(const struct raft_message *message)
{
    unsigned type = message->type;
    return (type == RAFT_MESSAGE_APPEND && message->seq % APPENDS_PER_TIME == 0) ||
           type == RAFT_MESSAGE_QUIESCE || type == RAFT_MESSAGE_TIMEOUT_NOW ||
           type == RAFT_MESSAGE_PRE_VOTE_REPLY || type == RAFT_MESSAGE_VOTE_REPLY;
}

void times_add(struct times *self, const struct raft_message *message)
{
    INVARIANT(self->count < TIMES_MAX);
    self->replicas[self->count++] = (struct times_replica){message->group, message->to.incarnation};
}

void times_write(struct times *self, const struct logd *logd, struct buf *meta)
{
    for (unsigned i = 0; i < self->count; i++) {
        const struct stream *stream = streams_find(logd, self->replicas[i].log_group);
        struct log_time time;
        if (stream != NULL && stream_tell_clock(stream, &time)) {
            VIEW_WRITE(meta, log_raft,
                       WITH_MESSAGE(times, replica_time, .log_group = stream->log_group,
                                    .incarnation = self->replicas[i].incarnation, .term = time.term,
                                    .steady_us = time.steady_us, .wait_us = time.wait_us,
                                    .guess_us = time.guess_us, .leads = stream_leads(stream)));
        }
    }
    self->count = 0;
}

void times_receive(const struct logd *logd, uint32_t node, struct span meta)
{
    VIEW_EACH (replica_time, told, log_raft_view(meta).times) {
        struct stream *stream = streams_find(logd, told.log_group);
        struct log_time time = {told.term, told.steady_us, told.wait_us, told.guess_us};
        if (stream != NULL && stream->replica != NULL &&
            replica_id(stream->replica).incarnation == told.incarnation) {
            stream_hear_clock(stream, &time, node, told.leads);
        }
    }
}
