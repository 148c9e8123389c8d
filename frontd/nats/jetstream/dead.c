/* dead: the stream NAME-dead, which keeps the jobs that a queue has given up. nats-server leaves
 * them in the queue. So this stream follows the queue's limits and lifetime, is in no list, and is
 * read when a client asks the queue for such a job. Its frames need no rights: a caller must have
 * checked the user's right for the queue. Must never change another stream of that name. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/err.h"
#include "common/base/str.h"

#include "frontd/session/auth.h"
#include "frontd/session/spec_rights.h"

#define HEADER    "rg-dlq-"
#define WINDOW_MS UINT64_C(2592000000) /* as for every dead-letter stream */

enum { AGAIN_MS = 1000 };
enum { NEWEST_COUNT = 1000 }; /* a search looks at these first */

static const struct catalog_stream *dead_of(const struct jet *jet, struct span queue)
{
    LOCAL_BUF(name);
    buf_append(&name, queue);
    buf_append_text(&name, DEAD_SUFFIX);
    return jet_find_stream(jet, buf_span(&name));
}

static void name_append(struct buf *out, uint32_t field, struct span queue)
{
    size_t begin = pb_begin(out, field);
    buf_append(out, queue);
    buf_append_text(out, DEAD_SUFFIX);
    pb_end(out, begin);
}

static bool may(const struct jet *jet, enum access_verb verb, const struct catalog_stream *stream)
{
    return auth_may(jet->session, &(struct rules_wish){verb, RULES_STREAM, stream->name, {0}});
}

/* An unmarked NAME-dead may be an unrelated stream, so a right for the queue is not enough. */
bool jet_dead_exists(const struct jet *jet, struct span queue)
{
    const struct catalog_stream *dead = dead_of(jet, queue);
    return spec_is_dead_of_queue(dead) ||
           (spec_is_unmarked_dead(jet->session, dead, queue) && may(jet, ACCESS_MANAGE, dead));
}

bool jet_dead_is_hidden(const struct jet *jet, const struct catalog_stream *stream)
{
    return spec_is_dead_of_queue(stream) && stream->name.size > strlen(DEAD_SUFFIX) &&
           jet_find_stream(
               jet, span_make(stream->name.data, stream->name.size - strlen(DEAD_SUFFIX))) != NULL;
}

/* --- following the queue --- */

void jet_dead_ensure(struct jet_call *call, bool updates, jet_done_fn *done)
{
    const struct catalog_stream *queue = jet_find_stream(call->jet, buf_span(&call->stream));
    const struct catalog_stream *dead = dead_of(call->jet, buf_span(&call->stream));
    bool is_marked = spec_is_dead_of_queue(dead);
    bool sets_limits = queue != NULL && (updates || dead == NULL);
    bool differs = !is_marked; /* also if it does not exist */
    LOCAL_BUF(body);
    pb_append_varint(&body, ENSURE__KIND, RAILGUN__KIND__KIND_STREAM);
    name_append(&body, ENSURE__NAME, buf_span(&call->stream));
    VIEW_WRITE(&body, ensure, WITH(version, dead != NULL ? dead->version + 1 : 1),
               WITH(mode, dead != NULL ? RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY
                                       : RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
               WITH(allow_data_loss, updates));
    size_t spec = pb_begin(&body, ENSURE__STREAM);
    if (sets_limits) {
        struct stream_spec_view wanted = stream_spec_view(queue->spec);
        struct stream_spec_view old = stream_spec_view(dead != NULL ? dead->spec : span_of(""));
        differs = differs || wanted.max_age_ms != old.max_age_ms ||
                  wanted.max_bytes != old.max_bytes || wanted.max_records != old.max_records;
        VIEW_WRITE(&body, stream_spec, WITH(max_age_ms, wanted.max_age_ms),
                   WITH(max_bytes, wanted.max_bytes), WITH(max_records, wanted.max_records));
        if (dead != NULL && wanted.replicas > old.replicas) { /* it never gets fewer */
            VIEW_WRITE(&body, stream_spec, .replicas = wanted.replicas);
            differs = true;
        }
    }
    if (!is_marked) {
        VIEW_WRITE(&body, stream_spec, .belongs_to_queue = true);
    }
    if (dead == NULL && queue != NULL) {
        VIEW_WRITE(&body, stream_spec, WITH(replicas, stream_spec_view(queue->spec).replicas),
                   WITH_MESSAGE(dedup, dedup_spec,
                                WITH(mode, RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL),
                                WITH(window_ms, WINDOW_MS), .shrink_when_full = true));
    }
    pb_end(&body, spec);
    /* The mark opens the stream to all who may read the queue. */
    if (queue != NULL && differs &&
        (dead == NULL || is_marked ||
         (jet_dead_exists(call->jet, queue->name) && may(call->jet, ACCESS_SUB, dead)))) {
        jet_ask_own(call, BODY(ENSURE), buf_span(&body), done);
    } else {
        done(call, &(struct gateway_answer){0});
    }
}

static void ignored(struct jet_call *call, const struct gateway_answer *answer)
{
    (void) call;
    (void) answer;
}

void jet_dead_check(struct jet_member *member)
{
    struct span queue = buf_span(&member->stream);
    uint64_t now_ms = jet_now(member);
    if (spec_uses_dead(queue, buf_span(&member->spec)) && now_ms >= member->dead_check_ms &&
        dead_of(member->jet, queue) == NULL) {
        member->dead_check_ms = now_ms + AGAIN_MS;
        struct jet_call *call = jet_call_new(member->jet, (struct span){0});
        buf_append(&call->stream, queue);
        jet_dead_ensure(call, false, ignored); /* after a failure, the next check tries again */
        jet_call_leave(call);
    }
}

void jet_dead_remove(struct jet_call *call, uint32_t type, jet_done_fn *done)
{
    LOCAL_BUF(body);
    if (type == BODY(DELETE)) {
        pb_append_varint(&body, DELETE__KIND, RAILGUN__KIND__KIND_STREAM);
    }
    name_append(&body, type == BODY(DELETE) ? DELETE__NAME : PURGE__STREAM,
                buf_span(&call->stream));
    jet_ask_own(call, type, buf_span(&body), done);
}

/* --- finding a job --- */

struct search {
    jet_done_fn *done;
    uint64_t wanted;      /* the offset in the queue */
    struct buf queue_ids; /* struct uuid: all that the queue has had */
    uint64_t copy;        /* the offset in NAME-dead of the record that was looked at last */
    uint64_t seen;        /* records */
    bool reads_all;       /* else only the newest */
};

static void search_release(void *state)
{
    struct search *self = state;
    buf_release(&self->queue_ids);
}

static const struct jet_job job = {sizeof(struct search), search_release};

/* Only the ID of a true copy can begin with an ID of the queue. */
static bool is_of_queue(const struct search *self, struct span id)
{
    struct uuid queue;
    bool is_found = false;
    if (id.size < UUID_TEXT_SIZE || id.data[UUID_TEXT_SIZE - 1] != '/' ||
        uuid_parse(span_make(id.data, UUID_TEXT_SIZE - 1), &queue) != 0 ||
        !span_begins_with(id, span_of(UUID_TEXT(&queue)))) {
        return false;
    }
    for (size_t at = 0; at + sizeof(queue) <= self->queue_ids.size; at += sizeof(queue)) {
        is_found |= memcmp(self->queue_ids.data + at, &queue, sizeof(queue)) == 0;
    }
    return is_found;
}

/* If the record is the copy of the job, answer as if the job had been read from the queue. */
static bool copy_answer(struct jet_call *call, const struct batch_record *copy)
{
    const struct search *self = jet_state(call, &job);
    LOCAL_BUF(headers);
    LOCAL_BUF(body);
    LOCAL_BUF(batch);
    struct span rest = copy->raw;
    struct span name;
    struct span value;
    uint64_t offset = 0;
    uint64_t ts_us = 0;
    bool is_true = is_of_queue(self, copy->id);
    while (is_true && batch_header_next(&rest, &name, &value) == 1) {
        if (!span_begins_with(name, span_of(HEADER))) {
            batch_header_append(&headers, name, value);
        } else if (span_is(name, HEADER "offset") || span_is(name, HEADER "ts")) {
            (void) str_to_u64(value, span_is(name, HEADER "ts") ? &ts_us : &offset);
        }
    }
    if (offset == self->wanted) {
        batch_append(&batch, copy->payload, (struct span){0}, copy->key, buf_span(&headers));
        VIEW_WRITE(&body, read_ok, WITH(base_offset, offset),
                   WITH_MESSAGE(times, time_mark, WITH(ts_us, ts_us)));
        self->done(call, &(struct gateway_answer){
                             .type = BODY(READ_OK), buf_span(&body), buf_span(&batch)});
    }
    return offset == self->wanted;
}

static jet_done_fn searched;

static void search(struct jet_call *call, Railgun__Start__At at, uint64_t number)
{
    LOCAL_BUF(body);
    name_append(&body, READ__STREAM, buf_span(&call->stream));
    VIEW_WRITE(&body, read, WITH_MESSAGE(start, start, WITH(at, at), WITH(offset, number)));
    jet_ask_own(call, BODY(READ), buf_span(&body), searched);
}

static void searched(struct jet_call *call, const struct gateway_answer *answer)
{
    struct search *self = jet_state(call, &job);
    uint64_t next = read_ok_view(answer->body).next_offset;
    for (struct record_walk walk = record_walk_of(answer); record_walk_next(&walk); self->seen++) {
        self->copy = walk.offset;
        if (copy_answer(call, &walk.record)) {
            return;
        }
    }
    if (answer->error != 0) {
        self->done(call, answer);
    } else if (next < read_ok_view(answer->body).end_offset) {
        search(call, RAILGUN__START__AT__AT_OFFSET, next);
    } else if (self->seen >= NEWEST_COUNT && !self->reads_all) {
        self->reads_all = true;
        search(call, RAILGUN__START__AT__AT_FIRST, 0);
    } else {
        self->done(call, &(struct gateway_answer){.error = ERR_OUT_OF_RANGE});
    }
}

/* The queue has had other IDs at the sites from which a mirror has copied it. */
static void queue_described(struct jet_call *call, const struct gateway_answer *answer)
{
    struct search *self = jet_state(call, &job);
    if (answer->error != 0) {
        self->done(call, answer);
        return;
    }
    struct stream_info_view queue = stream_info_view(describe_ok_view(answer->body).stream);
    buf_append(&self->queue_ids, copy_info_view(queue.copy).ancestors);
    buf_append(&self->queue_ids, copy_info_view(queue.copy).source_id);
    search(call, RAILGUN__START__AT__AT_LAST_N, NEWEST_COUNT);
}

bool jet_dead_find(struct jet_call *call, uint64_t offset, jet_done_fn *done)
{
    struct search *self = jet_state(call, &job);
    const struct catalog_stream *queue = jet_find_stream(call->jet, buf_span(&call->stream));
    if (queue == NULL || dead_of(call->jet, queue->name) == NULL) {
        return false;
    }
    LOCAL_BUF(body);
    buf_set(&self->queue_ids, uuid_span(&queue->id));
    self->done = done;
    self->wanted = offset;
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_STREAM, .name = queue->name);
    jet_ask_own(call, BODY(DESCRIBE), buf_span(&body), queue_described);
    return true;
}

void jet_dead_remove_found(struct jet_call *call, jet_done_fn *done)
{
    const struct search *self = jet_state(call, &job);
    LOCAL_BUF(body);
    name_append(&body, REMOVE__STREAM, buf_span(&call->stream));
    VIEW_WRITE(&body, remove,
               WITH_MESSAGE(ranges, offset_range, WITH(first, self->copy), WITH(last, self->copy)));
    jet_ask_own(call, BODY(REMOVE), buf_span(&body), done);
}
