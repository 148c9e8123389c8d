/* publish: see the header. Translates messages for gateway/publisher.h, and its results for the
 * client. Owns the purges of rollups. */
#include "frontd/nats/jetstream/publish.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/refusals.h"
#include "common/base/str.h"

#include "frontd/nats/jetstream/private.h"

/* A message's note is the subject for its answer, or else its own subject. */
enum {
    MARK_HAS_REPLY = 1,
    MARK_NEEDS_NEW_SUBJECT = 2, /* its condition comes from discard_new_per_subject */
    MARK_ROLLS_UP = 4,          /* the ID of its stream comes before that subject */
    MARK_IS_SCHEDULE = 8,       /* it goes to the table of timers */
    MARK_TURN = 16,             /* without a reply: its turn in held_acks.h */
};

static struct span subject_of(const struct gateway_results *result)
{
    return span_after(result->note, (result->marks & MARK_ROLLS_UP) != 0 ? sizeof(struct uuid) : 0);
}

/* --- answers --- */

static struct span stream_of(const struct jet *self, const struct gateway_results *result)
{
    return (result->marks & MARK_IS_SCHEDULE) != 0
               ? stream_spec_view(jet_spec_of(self, result->stream)).timers_of
               : result->stream;
}

static uint64_t sequence_of(const struct gateway_results *result, uint64_t offset)
{
    return (result->marks & MARK_IS_SCHEDULE) != 0 && offset != 0 ? JET_SCHEDULE_BASE + offset
                                                                  : offset;
}

/* The failures that only a publish has. Returns JET_ACCEPTED for all others. */
static enum jet_refusal failure_of(const struct gateway_results *result, struct buf *text)
{
    const struct error_view *error = &result->error;
    struct expect_view expect = expect_view(result->expect);
    bool needs_new_subject = (result->marks & MARK_NEEDS_NEW_SUBJECT) != 0;
    if (error->has_key_offset && (needs_new_subject || error->code == -ERR_QUOTA)) {
        return JET_FULL_SUBJECT;
    }
    if (error->code == -ERR_QUOTA) {
        if (cause_is(CAUSE_FULL_OF_RECORDS, error->detail)) {
            return JET_TOO_MANY_MESSAGES;
        }
        if (cause_is(CAUSE_FULL_OF_BYTES, error->detail)) {
            return JET_TOO_MANY_BYTES;
        }
        gateway_error_text(text, ERR_QUOTA, error->detail);
        return JET_NOT_STORED;
    }
    if (error->code != -ERR_WRONG_OFFSET) {
        return JET_ACCEPTED;
    }
    if (!error->has_key_offset && (expect.has_last_id || expect.has_and_last_id) &&
        (!expect.has_and_next_offset || expect.and_next_offset == error->next_offset)) {
        buf_append(text, error->last_id);
        return JET_WRONG_LAST_ID;
    }
    buf_printf(text, "%" PRIu64,
               error->has_key_offset ? sequence_of(result, error->key_offset)
                                     : error->next_offset - 1);
    return JET_WRONG_SEQUENCE;
}

static void failure_tell(struct jet *self, const struct gateway_results *result)
{
    int error = -(int) result->error.code;
    LOCAL_BUF(text);
    if ((result->marks & MARK_HAS_REPLY) != 0) {
        enum jet_refusal refusal = failure_of(result, &text);
        refusal =
            refusal != JET_ACCEPTED ? refusal : jet_refusal_of(error, result->error.detail, &text);
        jet_refuse_publish(self, subject_of(result), stream_of(self, result), refusal,
                           buf_text(&text));
    } else {
        gateway_error_text(&text, error, result->error.detail);
        self->host->refuse(self->client, subject_of(result), buf_text(&text));
    }
}

static void unawaited_end(struct jet *self, const struct gateway_results *result)
{
    int error = -(int) result->error.code;
    uint64_t suppressed;
    bool has_failed = result->outcome == GATEWAY_FAILED && error != ERR_WRONG_OFFSET &&
                      !result->error.has_key_offset &&
                      refusal_of(error, result->error.detail) != REFUSAL_OWN_LIMIT;
    if (!held_acks_are_empty(&self->store.held)) {
        gateway_wake(self->client);
    }
    held_acks_end_publish(&self->store.held, (result->marks & MARK_TURN) != 0, has_failed);
    if (has_failed &&
        log_limit_pass(&self->store.refusal_log, loop_now_ms(self->frontd->loop), 1, &suppressed)) {
        log_warn("a stream has not stored a NATS message that has no reply subject",
                 "address=%s stream=\"%s\" error=%s suppressed=%" PRIu64
                 " action=\"the client gets -ERR\"",
                 self->session->address_text, STR_ESCAPE(128, result->stream), err_name(error),
                 suppressed);
    }
}

static void note_write(struct jet *self, struct span stream)
{
    struct jet_writes *writes = &self->writes;
    if (!span_equal(stream, buf_span(&writes->stream))) {
        writes->others_ms = max_u64(writes->others_ms, writes->stream_ms);
        buf_set(&writes->stream, stream);
    }
    writes->stream_ms = loop_now_ms(self->frontd->loop);
    writes->serial++;
}

/* `start` is empty at first. It keeps what the acknowledgements of a batch have in common. */
static void result_tell(struct jet *self, const struct gateway_results *result, struct buf *start)
{
    if ((result->marks & MARK_ROLLS_UP) != 0) {
        self->store.rollups--;
        gateway_wake(self->client);
    }
    if (result->outcome == GATEWAY_FAILED) {
        failure_tell(self, result);
        return;
    }
    if ((result->marks & MARK_HAS_REPLY) == 0) {
        return;
    }
    if (start->size == 0) {
        LOCAL_JSON(members);
        note_write(self, result->stream);
        jet_name_put(&members, "stream", stream_of(self, result), false);
        jet_domain_put(&members, self->frontd);
        json_put_name(&members, span_of("seq"));
        buf_append_byte(start, '{'); /* by hand, because each record takes this path */
        buf_append(start, json_written(&members));
    }
    size_t size = start->size;
    json_unsigned(start, sequence_of(result, result->offset));
    buf_append_text(start, result->outcome == GATEWAY_STORED ? "}" : ",\"duplicate\":true}");
    jet_send(self, subject_of(result), buf_span(start));
    start->size = size;
}

/* --- Nats-Rollup: all. The acknowledgement waits for a purge. --- */

struct purge {
    struct gateway_call call; /* the first member */
    struct list link;
    struct jet *jet;
    struct gateway_results result; /* points into the call's memory */
};

static void purge_free(struct purge *purge)
{
    list_remove(&purge->link);
    gateway_call_end(&purge->call);
    mem_free(purge);
}

static void purged(struct gateway_call *call, void *note, const struct gateway_answer *answer)
{
    struct purge *purge = (struct purge *) call;
    LOCAL_BUF(start);
    (void) note;
    if (answer->error != 0) {
        purge->result.outcome = GATEWAY_FAILED;
        purge->result.error = error_view(answer->body);
    }
    result_tell(purge->jet, &purge->result, &start);
    purge_free(purge);
}

static struct span keep(struct gateway_call *call, struct span bytes)
{
    uint8_t *copy = gateway_new_array(call, bytes.size, 1);
    span_copy(copy, bytes);
    return span_make(copy, bytes.size);
}

static void purge_begin(struct jet *self, const struct gateway_results *result)
{
    struct purge *purge = MEM_NEW(struct purge);
    LOCAL_BUF(body);
    gateway_call_begin(&purge->call, self->client, purged);
    list_push_back(&self->store.purges, &purge->link);
    purge->jet = self;
    purge->result = (struct gateway_results){.stream = keep(&purge->call, result->stream),
                                             .note = keep(&purge->call, result->note),
                                             .marks = result->marks,
                                             .outcome = GATEWAY_STORED,
                                             .offset = result->offset};
    VIEW_WRITE(&body, purge, WITH(stream, result->stream), WITH(before, result->offset),
               .stream_id = span_make(result->note.data, sizeof(struct uuid)));
    (void) gateway_ask(&purge->call, 0, 0, BODY(PURGE), buf_span(&body));
}

/* --- storing --- */

static void on_results(void *ud, struct gateway_results *results)
{
    LOCAL_BUF(start);
    while (gateway_results_next(results)) {
        if ((results->marks & MARK_HAS_REPLY) == 0) {
            unawaited_end(ud, results);
        }
        if ((results->marks & MARK_ROLLS_UP) != 0 && results->outcome == GATEWAY_STORED) {
            purge_begin(ud, results);
        } else {
            result_tell(ud, results, &start);
        }
    }
}

static void schedule_add(struct jet *self, struct gateway_message message)
{
    char room[NAME_SIZE_MAX];
    message.stream = timer_table_name(message.stream, room);
    message.marks |= MARK_IS_SCHEDULE;
    message.may_not_fit = true;
    gateway_publisher_add(self->store.publisher, &message);
}

static void add(struct jet *self, struct span stream, const struct nats_message *message,
                const struct jet_wishes *wishes)
{
    bool has_reply = message->reply.size != 0;
    struct gateway_message stored = {
        .stream = stream,
        .payload = message->payload,
        .id = wishes->id,
        .key = message->subject,
        .headers = buf_span(&self->headers),
        .expect = wishes->conditions != 0 ? &wishes->expect : NULL,
        .note = has_reply ? message->reply : message->subject,
        .marks = (has_reply ? MARK_HAS_REPLY : 0U) |
                 (wishes->needs_new_subject ? MARK_NEEDS_NEW_SUBJECT : 0U),
        .is_awaited = has_reply,
        .is_tombstone = wishes->extras.is_null,
        .may_not_fit = self->traits.may_be_full,
        .goes_alone = wishes->rolls_up_all || wishes->conditions > 1,
    };
    if (!has_reply && held_acks_begin_publish(&self->store.held)) {
        stored.marks |= MARK_TURN;
    }
    if (wishes->is_schedule) {
        schedule_add(self, stored);
        return;
    }
    if (!wishes->rolls_up_all) {
        gateway_publisher_add(self->store.publisher, &stored);
        return;
    }
    LOCAL_BUF(note);
    buf_append(&note, uuid_span(&jet_find_stream(self, stream)->id));
    buf_append(&note, stored.note);
    stored.note = buf_span(&note);
    stored.marks |= MARK_ROLLS_UP;
    self->store.rollups++;
    gateway_publisher_add(self->store.publisher, &stored);
}

bool jet_store_is_blocked(const struct jet *self, struct span stream, bool is_awaited)
{
    const struct gateway_publisher *publisher = self->store.publisher;
    if (self->traits.has_timers) {
        char room[NAME_SIZE_MAX];
        if (gateway_publisher_is_blocked(publisher, timer_table_name(stream, room), is_awaited)) {
            return true;
        }
    }
    return gateway_publisher_is_blocked(publisher, stream, is_awaited);
}

void jet_store(struct jet *self, struct span stream, const struct nats_message *message)
{
    struct jet_wishes wishes = {0};
    bool has_reply = message->reply.size != 0;
    jet_wishes_read(&wishes, self, stream, message);
    if (wishes.refusal != JET_ACCEPTED && has_reply) {
        jet_refuse_publish(self, message->reply, stream, wishes.refusal, buf_text(&wishes.hint));
    } else if (wishes.refusal != JET_ACCEPTED) {
        LOCAL_BUF(text);
        jet_description_append(&text, wishes.refusal, buf_text(&wishes.hint));
        self->host->refuse(self->client, message->subject, buf_text(&text));
    } else {
        add(self, stream, message, &wishes);
    }
    buf_release(&wishes.hint);
}

/* --- life cycle --- */

void jet_store_begin(struct jet *self)
{
    self->store.publisher = gateway_publisher_new(self->client, self, on_results);
    list_init(&self->store.purges);
}

static void abandon(struct jet *self, const struct gateway_results *result)
{
    if ((result->marks & MARK_HAS_REPLY) != 0) {
        jet_refuse_publish(self, subject_of(result), stream_of(self, result), JET_UNAVAILABLE,
                           JET_CLOSING);
    }
}

static void abandon_batch(void *ud, struct gateway_results *results)
{
    while (gateway_results_next(results)) {
        abandon(ud, results);
    }
}

void jet_store_abandon(struct jet *self)
{
    LIST_EACH (const struct purge, purge, &self->store.purges, link) {
        abandon(self, &purge->result);
    }
    gateway_publisher_list_open(self->store.publisher, abandon_batch);
}

void jet_store_end(struct jet *self)
{
    gateway_publisher_destroy(&self->store.publisher);
    held_acks_release(&self->store.held);
    LIST_EACH (struct purge, purge, &self->store.purges, link) {
        purge_free(purge);
    }
}
