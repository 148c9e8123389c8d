/* dead_elsewhere: see the header. Owns the questions about records and their answers. An answer has
 * the records that follow, too, because dead letters are mostly read in order. */
#include "logd/consumers/dead_elsewhere.h"

#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "logd/stream/body.h"

enum {
    ANSWERS_MAX = 8,
    READ_RECORDS = 256,
    READ_BYTES = 64 << 10,
    AGAIN_MS = 100,
};

struct dead_answers {
    struct logd *logd;
    struct list all; /* struct answer, oldest first */
    unsigned count;
};

/* --- questions about records --- */

struct answer {
    struct list node;
    struct dead_answers *owner;
    uint64_t log_group;
    uint64_t source; /* the log group of the stream that waits */
    struct buf id;   /* the ID that was asked for; empty: records from `offset` on */
    uint64_t offset; /* of the first record; 0: not found */
    uint32_t count;  /* number of records */
    struct payload *records;
    bool is_here;
};

static void answer_end(struct answer *answer)
{
    list_remove(&answer->node);
    answer->owner->count--;
    buf_release(&answer->id);
    payload_unref(&answer->records);
    mem_free(answer);
}

static void take_records(struct answer *answer, const struct bus_message *reply)
{
    struct read_ok_view page = read_ok_view(reply->meta);
    bool is_removed = page.base_offset > answer->offset;
    answer->count = is_removed ? 0 : page.count;
    answer->records = answer->count != 0 ? payload_copy(reply->body.bytes) : NULL;
    answer->is_here = answer->records != NULL || is_removed;
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct answer *answer = ud;
    struct logd *logd = answer->owner->logd;
    struct stream *source = streams_find(logd, answer->source);
    int error = outcome == BUS_OK ? reply->status : ERR_TIMEOUT;
    if (error == 0 && answer->id.size == 0) {
        take_records(answer, reply);
    } else if (error == 0) {
        answer->offset = dedup_ok_view(reply->meta).offset;
        answer->is_here = true;
    } else if (error == ERR_STREAM_DELETED || error == ERR_CORRUPT ||
               (error == ERR_OUT_OF_RANGE &&
                answer->offset < error_view(reply->meta).first_offset)) {
        answer->is_here = true; /* without records */
    }
    if (source == NULL) {
        answer_end(answer);
    } else if (answer->is_here) {
        logd_mark_dirty(logd, source);
    } else { /* ask again */
        answer_end(answer);
        logd_flush_at(logd, source, loop_now_ms(logd->loop) + AGAIN_MS);
    }
}

/* Returns the answer if it is here. Otherwise asks, if nobody has asked yet, and returns NULL. */
static struct answer *answer_get(struct dead_answers *self, const struct remote_stream *dlq,
                                 uint64_t offset, struct span id, struct stream *source)
{
    LIST_EACH (struct answer, answer, &self->all, node) {
        bool is_in = answer->offset == offset ||
                     (answer->offset < offset && offset - answer->offset < answer->count);
        if (answer->log_group == dlq->log_group &&
            (id.size == 0 ? answer->id.size == 0 && is_in
                          : span_equal(buf_span(&answer->id), id))) {
            return answer->is_here ? answer : NULL;
        }
    }
    /* nobody has come back for the oldest ones */
    LIST_EACH (struct answer, answer, &self->all, node) {
        if (self->count >= ANSWERS_MAX && answer->is_here) {
            answer_end(answer);
        }
    }
    if (self->count >= ANSWERS_MAX) {
        logd_flush_at(self->logd, source, loop_now_ms(self->logd->loop) + AGAIN_MS);
        return NULL;
    }
    struct answer *answer = MEM_NEW(struct answer);
    *answer = (struct answer){
        .owner = self, .log_group = dlq->log_group, .source = source->log_group, .offset = offset};
    buf_append(&answer->id, id);
    list_push_back(&self->all, &answer->node);
    self->count++;
    LOCAL_BUF(meta);
    if (id.size != 0) {
        pb_append_bytes(&meta, DEDUP__ID, id);
    } else {
        VIEW_WRITE(&meta, read,
                   WITH_MESSAGE(start, start, WITH(at, RAILGUN__START__AT__AT_OFFSET),
                                WITH(offset, offset)),
                   WITH(max_records, READ_RECORDS), WITH(max_bytes, READ_BYTES));
    }
    struct bus_outgoing request = {.type = id.size != 0 ? RAILGUN__BUS_TYPE__BUS_LOG_DEDUP
                                                        : RAILGUN__BUS_TYPE__BUS_LOG_READ,
                                   .meta = buf_span(&meta)};
    remote_ask(self->logd->remote_streams, dlq, &request, on_answer, answer);
    return NULL;
}

int dead_read(struct dead_answers *self, const struct remote_stream *dlq, uint64_t offset,
              struct stream *source, struct slice *ret_record)
{
    struct answer *answer = answer_get(self, dlq, offset, (struct span){0}, source);
    if (answer == NULL) {
        return ERR_AGAIN;
    }
    if (answer->records == NULL) {
        answer_end(answer);
        return ERR_NOT_FOUND;
    }
    struct span rest = payload_span(answer->records);
    struct span before = rest;
    struct batch_record record;
    for (uint64_t at = answer->offset; at <= offset; at++) {
        before = rest;
        if (batch_next(&rest, &record) != 1) {
            answer_end(answer);
            return ERR_NOT_FOUND;
        }
    }
    *ret_record = slice_make(answer->records, span_make(before.data, before.size - rest.size));
    if (rest.size == 0) {
        answer_end(answer);
    }
    return 0;
}

int dead_find(struct dead_answers *self, const struct remote_stream *dlq, struct span id,
              struct stream *source, uint64_t *ret_offset)
{
    struct answer *answer = answer_get(self, dlq, 0, id, source);
    if (answer == NULL) {
        return ERR_AGAIN;
    }
    *ret_offset = answer->offset;
    answer_end(answer);
    return 0;
}

/* --- life --- */

static void dead_answers_on_end(void *ud)
{
    struct dead_answers *self = ud;
    LIST_EACH (struct answer, each, &self->all, node) {
        answer_end(each);
    }
}

struct dead_answers *dead_answers_new(struct logd *logd)
{
    struct dead_answers *self = OWNER_NEW(logd->owner, struct dead_answers);
    self->logd = logd;
    list_init(&self->all);
    owner_on_end(logd->owner, dead_answers_on_end, self);
    return self;
}
