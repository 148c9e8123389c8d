/* remove: the requests that purge a stream or some subjects, and that delete one message. They
 * also cancel schedules. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/text.h"
#include "common/base/topic.h"

struct removal {
    uint64_t count;  /* of the messages that are gone */
    uint64_t offset; /* of the one message to delete */
    bool erases;     /* its bytes are to be destroyed */
    struct {
        struct span filter; /* empty: all subjects */
        bool is_key;
        uint64_t before;
        uint64_t keep;
    } wanted; /* by a purge */
    /* A Remove: */
    bool in_timers;
    struct buf choice; /* its fields that say what to remove */
    struct buf resume;
    jet_done_fn *done;
    /* A Purge: */
    bool is_repeated; /* up to the stream's end */
    bool has_dead;    /* NAME-dead is purged, too */
};

static void removal_release(void *state)
{
    struct removal *self = state;
    buf_release(&self->choice);
    buf_release(&self->resume);
}

static const struct jet_job job = {sizeof(struct removal), removal_release};

/* Returns false after a refusal. */
static bool may_remove(struct jet_call *call, const char *denial, enum jet_refusal refusal)
{
    LOCAL_OBJECT(config);
    jet_stream_settings(call, &config);
    if (jet_flag(&config, "sealed")) {
        jet_refuse(call, JET_SEALED, "");
    } else if (jet_flag(&config, denial)) {
        jet_refuse(call, refusal, "");
    } else {
        return true;
    }
    return false;
}

/* --- a Remove, in as many steps as it takes --- */

static jet_done_fn removed;

static void remove_ask(struct jet_call *call)
{
    const struct removal *self = jet_state(call, &job);
    LOCAL_BUF(body);
    char room[NAME_SIZE_MAX];
    VIEW_WRITE(&body, remove, WITH(stream, jet_place_of(call, self->in_timers, room)),
               .resume = buf_span(&self->resume));
    buf_append(&body, buf_span(&self->choice));
    jet_ask(call, 0, BODY(REMOVE), buf_span(&body), removed);
}

static void removed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct removal *self = jet_state(call, &job);
    struct remove_ok_view ok = remove_ok_view(answer->error == 0 ? answer->body : span_of(""));
    self->count += ok.removed;
    if (ok.resume.size != 0) {
        buf_set(&self->resume, ok.resume);
        remove_ask(call);
    } else if (answer->error == ERR_OUT_OF_RANGE || !jet_has_failed(call, answer)) {
        self->done(call, answer);
    }
}

/* --- purges --- */

static void purge_answer(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct removal *self = jet_state(call, &job);
    if (!jet_has_failed(call, answer)) {
        LOCAL_JSON(out);
        json_put_flag(&out, "success", true);
        json_put_number(&out, "purged", self->count);
        jet_answer(call, &out);
    }
}

static void purged(struct jet_call *call, const struct gateway_answer *answer)
{
    struct removal *self = jet_state(call, &job);
    uint64_t end = error_view(answer->body).next_offset;
    if (answer->error == ERR_OUT_OF_RANGE && !self->is_repeated) { /* `seq` is beyond the end */
        LOCAL_BUF(body);
        self->is_repeated = true;
        VIEW_WRITE(&body, purge, WITH(stream, buf_span(&call->stream)), WITH(before, end));
        jet_ask(call, 0, BODY(PURGE), buf_span(&body), purged);
    } else if (!jet_has_failed(call, answer)) {
        self->count += purge_ok_view(answer->body).purged;
        if (self->has_dead) { /* as in the stream's info, its dead letters do not count */
            jet_dead_remove(call, BODY(PURGE), purge_answer);
        } else {
            purge_answer(call, answer);
        }
    }
}

static void matches_remove(struct jet_call *call, bool in_timers, uint64_t before,
                           jet_done_fn *done)
{
    struct removal *self = jet_state(call, &job);
    self->in_timers = in_timers;
    buf_reset(&self->choice);
    buf_reset(&self->resume);
    pb_append_bytes(&self->choice, self->wanted.is_key ? REMOVE__KEY : REMOVE__FILTER,
                    self->wanted.filter.size != 0 ? self->wanted.filter : span_of("#"));
    VIEW_WRITE(&self->choice, remove, .before = before, .keep = self->wanted.keep);
    self->done = done;
    remove_ask(call);
}

static void messages_purge(struct jet_call *call, const struct gateway_answer *answer)
{
    struct removal *self = jet_state(call, &job);
    uint64_t before = self->wanted.before;
    uint64_t keep = self->wanted.keep;
    (void) answer;
    if (self->wanted.filter.size == 0) {
        LOCAL_BUF(body);
        self->has_dead = before + keep == 0 && jet_dead_exists(call->jet, buf_span(&call->stream));
        pb_append_bytes(&body, PURGE__STREAM, buf_span(&call->stream));
        pb_append_varint(&body, before != 0 ? PURGE__BEFORE : PURGE__KEEP, before + keep);
        jet_ask(call, 0, BODY(PURGE), buf_span(&body), purged);
    } else {
        matches_remove(call, false, before, purge_answer);
    }
}

void jet_stream_purge(struct jet_call *call, struct span json)
{
    struct removal *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    LOCAL_BUF(filter);
    if (!jet_request_read(call, &request, json, "seq keep filter")) {
        return;
    }
    uint64_t before = jet_number(&request, "seq");
    uint64_t keep = jet_number(&request, "keep");
    struct span subject = jet_text(&request, "filter");
    struct span given = jet_json(&request, "filter");
    bool is_key = topic_check_subject(subject) == NULL;
    if (before != 0 && keep != 0) {
        jet_refuse(call, JET_BAD_CHOICE, "seq and keep exclude each other");
        return;
    }
    if (!may_remove(call, "deny_purge", JET_DENIES_PURGE)) {
        return;
    }
    bool is_whole = subject.size == 0 && (given.size == 0 || text_is_among(given, "null \"\""));
    if (!is_whole && (!jet_matcher_append(&filter, subject) ||
                      (!is_key && memchr(subject.data, ',', subject.size) != NULL))) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid subject"); /* a comma separates matchers */
        return;
    }
    self->wanted.filter = jet_keep(call, buf_span(&filter));
    self->wanted.is_key = is_key && !is_whole;
    self->wanted.before = before;
    self->wanted.keep = keep;
    if (keep != 0 || (before != 0 && before <= JET_SCHEDULE_BASE) || !jet_has_timers(call)) {
        messages_purge(call, NULL);
    } else { /* Schedules go first, or their runs could stay. Their sequences spare all messages. */
        uint64_t offset = jet_schedule_offset(before);
        matches_remove(call, true, offset, offset != 0 ? purge_answer : messages_purge);
    }
}

/* --- one message --- */

/* The message is gone from the stream or its timers. The answer does not wait for the bytes. */
static void message_erase(struct jet_call *call)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, erase, .stream = buf_span(&call->stream));
    jet_ask_own(call, BODY(ERASE), buf_span(&body), jet_confirm);
}

/* The queue may still have the bytes of the job that became the dead letter. */
static void dead_erased(struct jet_call *call, const struct gateway_answer *answer)
{
    if (!jet_has_failed(call, answer)) {
        message_erase(call);
    }
}

static void dead_removed(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct removal *self = jet_state(call, &job);
    if (answer->error == 0 && self->erases) {
        jet_dead_remove(call, BODY(ERASE), dead_erased);
    } else {
        jet_confirm(call, answer);
    }
}

static void dead_found(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == ERR_OUT_OF_RANGE) {
        jet_refuse(call, JET_NOTHING_TO_DELETE, "");
    } else if (!jet_has_failed(call, answer)) {
        jet_dead_remove_found(call, dead_removed);
    }
}

static void message_removed(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct removal *self = jet_state(call, &job);
    if (self->count != 0 && self->erases) {
        message_erase(call);
    } else if (self->count != 0) {
        jet_confirm(call, answer);
    } else if (answer->error == ERR_OUT_OF_RANGE) {
        jet_refuse(call, JET_BEYOND_END, "no message found");
    } else if (self->in_timers || !jet_dead_exists(call->jet, buf_span(&call->stream)) ||
               !jet_dead_find(call, self->offset, dead_found)) {
        jet_refuse(call, JET_NOTHING_TO_DELETE, "");
    }
}

void jet_message_delete(struct jet_call *call, struct span json)
{
    struct removal *self = jet_state(call, &job);
    LOCAL_OBJECT(request);
    if (!jet_request_read(call, &request, json, "seq no_erase") ||
        !may_remove(call, "deny_delete", JET_DENIES_DELETE)) {
        return;
    }
    self->offset = jet_number(&request, "seq");
    if (self->offset == 0) {
        jet_refuse(call, JET_BAD_CHOICE, "a sequence is needed");
        return;
    }
    self->erases = !jet_flag(&request, "no_erase") &&
                   catalog_has_level(call->jet->session->frontd->catalog, CLUSTER_LEVEL_SEVEN);
    self->in_timers = jet_schedule_offset(self->offset) != 0 && jet_has_timers(call);
    self->offset -= self->in_timers ? JET_SCHEDULE_BASE : 0;
    VIEW_WRITE(
        &self->choice, remove,
        WITH_MESSAGE(ranges, offset_range, WITH(first, self->offset), WITH(last, self->offset)));
    self->done = message_removed;
    remove_ask(call);
}
