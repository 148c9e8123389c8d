/* trace: the frame Trace. An errand searches the streams in the order of their names, and asks each
 * group about the records that it finds. Owns one page of the answer. Must send only requests that
 * the client could send itself, and must report each stream that it cannot search. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/fields.h"

#include "frontd/catalog/timer_tables.h"
#include "frontd/rgp/errand.h"
#include "frontd/rgp/handle.h"
#include "frontd/rgp/list_topics.h"
#include "frontd/rgp/trace_words.h"
#include "frontd/session/auth.h"
#include "frontd/stream/to_logd.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum {
    PAGE_MS = 250, /* after this time, the client gets what there is, and sees progress */
    PAGE_BYTES = 128 << 10,
    HITS_MAX = 20,    /* of one read */
    GROUPS_MAX = 100, /* of one stream */
    ID_BYTES_MAX = 128,
};

/* As a position's offset: the stream's records are searched, but its message IDs are not. */
#define AT_IDS UINT64_MAX

/* A record that matches. */
struct hit {
    uint64_t offset;
    bool is_removed; /* only the stream's window of message IDs still knows the record */
    struct buf key;
    struct buf fields; /* of its TracedRecord */
};

/* A group of the stream, and its answers about the hits. */
struct group_answers {
    struct buf name;
    struct buf shown_name;
    struct key_filter *filter;
    const char *why_unknown;
    struct buf pending;           /* a PendingOk */
    struct buf letters[HITS_MAX]; /* a DeadLettersOk for each hit that is a dead letter */
};

struct trace {
    struct errand errand;
    struct buf request;
    struct trace_view ask;
    struct sought sought;
    struct buf only; /* the native name for `ask.stream` */
    uint64_t until_ms;

    /* The position, which is also the cursor. */
    struct buf name;    /* of the stream; empty: before the first one */
    uint64_t log_group; /* of that stream; 0: its search has ended */
    uint64_t offset;    /* 0: its search has not begun */
    uint64_t end;       /* of the stream at the first page, so that publishers prolong no search */
    uint64_t timeouts;  /* streams whose read has timed out, in all pages */

    struct dedup_ok_view known_id; /* the offset and time of the sought message ID */
    struct hit hits[HITS_MAX];
    size_t hit_count;
    struct group_answers *groups;
    size_t group_count;
    uint32_t more_groups;

    struct buf page; /* the records and gaps of the TraceOk */
    uint64_t searched;
    uint32_t streams;
    uint32_t denied;
};

static errand_step_fn search;

static bool may(const struct trace *self, enum access_verb verb, struct span group)
{
    return auth_may(self->errand.session,
                    &(struct rules_wish){verb, RULES_STREAM, buf_span(&self->name), group});
}

static struct catalog *catalog_of(const struct trace *self)
{
    return self->errand.session->frontd->catalog;
}

/* --- the groups of the records that were found --- */

static void hits_release(struct trace *self)
{
    for (size_t i = 0; i < self->hit_count; i++) {
        buf_release(&self->hits[i].key);
        buf_release(&self->hits[i].fields);
    }
    for (size_t i = 0; i < self->group_count; i++) {
        struct group_answers *group = &self->groups[i];
        buf_release(&group->name);
        buf_release(&group->shown_name);
        key_filter_destroy(&group->filter);
        buf_release(&group->pending);
        for (size_t hit = 0; hit < self->hit_count; hit++) {
            buf_release(&group->letters[hit]);
        }
    }
    MEM_FREE(self->groups);
    self->hit_count = self->group_count = self->more_groups = 0;
}

static struct pending_range_view pending_of(const struct group_answers *group, uint64_t offset)
{
    VIEW_EACH (pending_range, range, pending_ok_view(buf_span(&group->pending)).ranges) {
        if (range.first == offset) {
            return range;
        }
    }
    return (struct pending_range_view){0};
}

static void put_hit(struct trace *self, size_t index)
{
    const struct hit *hit = &self->hits[index];
    size_t record = pb_begin(&self->page, TRACE_OK__RECORDS);
    buf_append(&self->page, buf_span(&hit->fields));
    for (size_t i = 0; i < self->group_count; i++) {
        const struct group_answers *group = &self->groups[i];
        const struct trace_state state = {
            .name = buf_span(&group->name),
            .shown_name = buf_span(&group->shown_name),
            .why_unknown = group->why_unknown,
            .pending = pending_of(group, hit->offset),
            .is_paused = pending_ok_view(buf_span(&group->pending)).paused,
            .commits = pending_ok_view(buf_span(&group->pending)).commits,
            .is_removed = hit->is_removed,
            .is_filtered_out = !key_filter_matches(group->filter, buf_span(&hit->key)),
            .letters = buf_span(&group->letters[index]),
        };
        size_t item = pb_begin(&self->page, TRACED_RECORD__GROUPS);
        trace_put_group(&self->page, &state);
        pb_end(&self->page, item);
    }
    VIEW_WRITE(&self->page, traced_record, .more_groups = self->more_groups);
    pb_end(&self->page, record);
}

static void take_dead_letters(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    for (size_t i = 0; i < errand->answer_count; i++) {
        const struct errand_answer *answer = &errand->answers[i];
        if (answer->error == 0) { /* otherwise only the reason is missing */
            buf_set(&self->groups[answer->tag / HITS_MAX].letters[answer->tag % HITS_MAX],
                    buf_span(&answer->body));
        }
    }
    for (size_t i = 0; i < self->hit_count; i++) {
        put_hit(self, i);
    }
    hits_release(self);
    errand_then(errand, search);
}

static void ask_dead_letters(struct trace *self, size_t index)
{
    const struct group_answers *group = &self->groups[index];
    for (size_t hit = 0; hit < self->hit_count; hit++) {
        uint64_t offset = self->hits[hit].offset;
        uint32_t state = pending_of(group, offset).state;
        LOCAL_BUF(body);
        if (state == RAILGUN__PENDING_RANGE__STATE__DEAD ||
            state == RAILGUN__PENDING_RANGE__STATE__DYING) {
            errand_ask(&self->errand, index * HITS_MAX + hit, BODY(DEAD_LETTERS),
                       VIEW_WRITE(&body, dead_letters, .stream = buf_span(&self->name),
                                  .group = buf_span(&group->name),
                                  .op = RAILGUN__DEAD_LETTERS__OP__LIST, .after = offset - 1,
                                  .limit = 1));
        }
    }
}

static void take_pending(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    for (size_t i = 0; i < errand->answer_count; i++) {
        const struct errand_answer *answer = &errand->answers[i];
        struct group_answers *group = &self->groups[answer->tag];
        if (answer->error != 0) {
            group->why_unknown = err_text(answer->error);
        } else if (!pending_ok_view(buf_span(&answer->body)).by_offsets) {
            group->why_unknown = "the stream's leader has an older version";
        } else {
            buf_set(&group->pending, buf_span(&answer->body));
        }
        if (may(self, ACCESS_MANAGE, buf_span(&group->name))) {
            ask_dead_letters(self, answer->tag);
        }
    }
    errand_then(errand, take_dead_letters);
}

/* `stored` is NULL for a Kafka group that has members, but no commit in this partition. */
static void ask_group(struct trace *self, const struct catalog_stream *stream, struct span name,
                      const struct catalog_group *stored)
{
    struct group_answers *group = &self->groups[self->group_count++];
    struct span spec = stored != NULL ? stored->spec : span_of("");
    buf_set(&group->name, name);
    kafka_group_name(&group->shown_name, name, spec);
    group->filter = key_filter_new(group_spec_view(spec).filter);
    if (!may(self, ACCESS_CONSUME, name)) {
        group->why_unknown = "you lack the right to consume in this group";
        return;
    }
    if (stored == NULL) {
        return;
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, pending, .stream = stream->name, .group = name,
               .stream_id = uuid_span(&stream->id));
    for (size_t i = 0; i < self->hit_count; i++) {
        pb_append_varint(&body, PENDING__OFFSETS, self->hits[i].offset);
    }
    errand_ask(&self->errand, self->group_count - 1, BODY(PENDING), buf_span(&body));
}

static void ask_groups(struct trace *self, const struct catalog_stream *stream)
{
    const struct span any = span_of("");
    struct list_topics topics = {.session = self->errand.session,
                                 .catalog = catalog_of(self),
                                 .namespace_ = stream->namespace_};
    const struct listed_topic topic = list_topics_find(&topics, stream);
    self->groups = MEM_NEW_ARRAY(GROUPS_MAX, struct group_answers);
    for (struct span name = any;
         (name = list_topics_next_group(&topics, &topic, name, any)).size != 0;) {
        const struct catalog_group *stored = catalog_find_group(topics.catalog, stream, name);
        if (stored == NULL && list_topics_count_members(&topics, &topic, name) == 0) {
            continue;
        }
        if (self->group_count < GROUPS_MAX) {
            ask_group(self, stream, name, stored);
        } else {
            self->more_groups++;
        }
    }
    list_topics_release(&topics);
    errand_then(&self->errand, take_pending);
}

/* --- searching --- */

static void end_stream(struct trace *self)
{
    self->log_group = self->offset = 0;
    self->streams++;
}

static void put_gap(struct trace *self, int error, struct span detail)
{
    VIEW_WRITE(&self->page, trace_ok,
               WITH_MESSAGE(gaps, trace_gap, .stream = buf_span(&self->name),
                            .error = span_of(err_name(error)),
                            .detail = detail.size != 0 ? detail : span_of(err_text(error))));
}

static void take_error(struct trace *self, const struct errand_answer *answer)
{
    struct error_view error = error_view(buf_span(&answer->body));
    if (answer->error == ERR_OUT_OF_RANGE && error.first_offset > self->offset) {
        self->offset = error.first_offset; /* retention has overtaken the search */
        return;
    }
    bool is_gone = answer->error == ERR_NOT_FOUND || answer->error == ERR_STREAM_DELETED ||
                   answer->error == ERR_STREAM_CHANGED;
    if (!is_gone) {
        put_gap(self, answer->error, error.detail);
    }
    self->timeouts += answer->error == ERR_NO_QUORUM || answer->error == ERR_TIMEOUT;
    uint64_t damaged_last = offset_range_view(error.range).last;
    if (answer->error == ERR_CORRUPT && damaged_last >= max_u64(self->offset, 1)) {
        self->offset = damaged_last + 1;
    } else {
        self->log_group = self->offset = 0;
    }
}

/* A server of the previous release returns all records, so they are compared here, too. */
static bool is_hit(const struct trace *self, const struct catalog_stream *stream,
                   const struct record_walk *walk)
{
    uint64_t before_us = self->sought.asked.before_us;
    return !(stream->is_timers && walk->record.is_null) &&
           (before_us == 0 || walk->ts_us < before_us) &&
           sought_matches(&self->sought, &walk->record, NULL);
}

static void take_page(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    const struct errand_answer *answer = &errand->answers[0];
    const struct catalog_stream *stream = catalog_find_log_group(catalog_of(self), self->log_group);
    errand_then(errand, search);
    if (stream == NULL) { /* it was deleted meanwhile */
        return;
    }
    if (answer->error != 0) {
        take_error(self, answer);
        return;
    }
    struct read_ok_view page = read_ok_view(buf_span(&answer->body));
    struct record_walk walk = record_walk_of_page(&page, buf_span(&answer->batch));
    while (self->hit_count < HITS_MAX && record_walk_next(&walk)) {
        if (is_hit(self, stream, &walk)) {
            struct hit *hit = &self->hits[self->hit_count++];
            *hit = (struct hit){.offset = walk.offset};
            buf_set(&hit->key, walk.record.key);
            bool is_held_back = page.stable_offset != 0 && walk.offset >= page.stable_offset;
            trace_put_record(&hit->fields, catalog_of(self), stream, &self->sought, &walk,
                             is_held_back);
        }
    }
    self->searched += page.filtered ? page.searched : page.count;
    self->end = self->end != 0 ? min_u64(self->end, page.end_offset) : page.end_offset;
    self->offset = page.next_offset < self->end ? page.next_offset : AT_IDS;
    if (self->hit_count != 0) {
        ask_groups(self, stream);
    }
}

static void ask_page(struct trace *self, const struct catalog_stream *stream)
{
    uint64_t from_us = stream->is_timers ? 0 : self->ask.from_us;
    struct start_view start = {.at = RAILGUN__START__AT__AT_FIRST};
    if (self->offset != 0) {
        start = (struct start_view){.at = RAILGUN__START__AT__AT_OFFSET, .offset = self->offset};
    } else if (from_us != 0) {
        start = (struct start_view){.at = RAILGUN__START__AT__AT_TIMESTAMP, .ts_us = from_us};
    }
    LOCAL_BUF(body);
    errand_ask(&self->errand, 0, BODY(READ),
               VIEW_WRITE(&body, read, .stream = stream->name, .stream_id = uuid_span(&stream->id),
                          .start_view = &start, .max_records = HITS_MAX, .takes_skips = true,
                          .uncommitted = true, .sought = self->ask.sought));
    errand_then(&self->errand, take_page);
}

/* --- a record that a work queue has removed, found by its message ID --- */

static void take_record_of_id(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    const struct errand_answer *answer = &errand->answers[0];
    const struct catalog_stream *stream = catalog_find_log_group(catalog_of(self), self->log_group);
    struct read_ok_view page = read_ok_view(buf_span(&answer->body));
    errand_then(errand, search);
    if (answer->error != 0 && answer->error != ERR_OUT_OF_RANGE) {
        take_error(self, answer);
        return;
    }
    end_stream(self);
    bool is_kept =
        answer->error == 0 && page.count != 0 && page.base_offset == self->known_id.offset;
    if (stream != NULL && !is_kept) {
        struct hit *hit = &self->hits[self->hit_count++];
        *hit = (struct hit){.offset = self->known_id.offset, .is_removed = true};
        trace_put_removed(&hit->fields, catalog_of(self), stream, &self->sought, &self->known_id);
        ask_groups(self, stream);
    }
}

static void take_id(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    const struct errand_answer *answer = &errand->answers[0];
    errand_then(errand, search);
    if (answer->error != 0) {
        take_error(self, answer);
        return;
    }
    struct dedup_ok_view id = dedup_ok_view(buf_span(&answer->body));
    uint64_t before_us = self->sought.asked.before_us;
    if (!id.found || id.ts_us < self->ask.from_us || (before_us != 0 && id.ts_us >= before_us)) {
        end_stream(self);
        return;
    }
    LOCAL_BUF(body);
    self->known_id = (struct dedup_ok_view){.offset = id.offset, .ts_us = id.ts_us};
    errand_ask(errand, 0, BODY(READ),
               VIEW_WRITE(&body, read, .stream = buf_span(&self->name), .max_records = 1,
                          WITH_MESSAGE(start, start, .at = RAILGUN__START__AT__AT_OFFSET,
                                       .offset = id.offset),
                          .takes_skips = true, .uncommitted = true));
    errand_then(errand, take_record_of_id);
}

static void ask_id(struct trace *self, const struct catalog_stream *stream)
{
    const struct sought_view *sought = &self->sought.asked;
    if (stream_spec_view(stream->spec).retention == RAILGUN__STREAM_SPEC__RETENTION__LIMITS ||
        sought->header.size != 0 || sought->value.size > ID_BYTES_MAX ||
        !may(self, ACCESS_MANAGE, span_of(""))) {
        end_stream(self);
        errand_then(&self->errand, search);
        return;
    }
    LOCAL_BUF(body);
    errand_ask(&self->errand, 0, BODY(DEDUP),
               VIEW_WRITE(&body, dedup, .stream = stream->name, .id = sought->value));
    errand_then(&self->errand, take_id);
}

/* --- the order of the streams --- */

/* Is the stream the chosen one, a partition of the chosen topic, or their table of timers? */
static bool is_chosen(const struct trace *self, const struct catalog_stream *stream)
{
    struct span name = stream->is_timers ? timer_tables_target(stream) : stream->name;
    struct span topic;
    (void) kafka_partition_of(name, &topic); /* any partition counts */
    return self->only.size == 0 || span_equal(name, buf_span(&self->only)) ||
           span_equal(topic, buf_span(&self->only));
}

/* Move to the next stream, and decide whether to search it. Returns false after the last stream. */
static bool next_stream(struct trace *self)
{
    const struct session *session = self->errand.session;
    const struct catalog_stream *stream = catalog_next_stream(catalog_of(self), session->namespace_,
                                                              buf_span(&self->name), span_of(""));
    if (stream == NULL) {
        return false;
    }
    buf_set(&self->name, stream->name);
    self->log_group = self->offset = self->end = 0;
    if (stream->is_mirror || !is_chosen(self, stream) || !auth_sees(session, stream->name)) {
        return true;
    }
    if (may(self, ACCESS_SUB, span_of(""))) {
        self->log_group = stream->log_group;
    } else {
        self->denied++;
    }
    return true;
}

static void reply(struct trace *self, bool has_more)
{
    LOCAL_BUF(cursor);
    if (has_more) {
        buf_printf(&cursor, "%" PRIu64 "/%" PRIu64 "/%" PRIu64 "/%" PRIu64 "/%s", self->timeouts,
                   self->log_group, self->offset, self->end, buf_text(&self->name));
    }
    VIEW_WRITE(&self->page, trace_ok, .cursor = buf_span(&cursor), WITH(searched, self->searched),
               WITH(streams, self->streams), WITH(denied, self->denied));
    errand_reply(&self->errand, BODY(TRACE_OK), buf_span(&self->page));
}

/* The stream at the position, if its search has not ended. The position may come from the client's
 * cursor, so the right to read is checked here. */
static const struct catalog_stream *stream_to_search(const struct trace *self)
{
    const struct catalog_stream *stream = catalog_find_stream(
        catalog_of(self), self->errand.session->namespace_, buf_span(&self->name));
    bool is_open = stream != NULL && stream->log_group == self->log_group;
    return is_open && may(self, ACCESS_SUB, span_of("")) ? stream : NULL;
}

static void search(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    const struct catalog_stream *stream = NULL;
    while ((stream = stream_to_search(self)) == NULL) {
        if (!next_stream(self)) {
            reply(self, false);
            return;
        }
    }
    const struct frontd *frontd = errand->session->frontd;
    bool lacks_leader =
        !to_logd_reaches(frontd->logd, stream) && !reach_is_partial(to_logd_reach(frontd->logd));
    if (loop_now_ms(frontd->loop) >= self->until_ms || self->page.size >= PAGE_BYTES ||
        (lacks_leader && self->timeouts == 0 && self->page.size != 0)) {
        reply(self, true);
        return;
    }
    if (lacks_leader && self->timeouts != 0) { /* a search waits only once for an election */
        put_gap(self, ERR_NO_QUORUM, span_of("the stream has no leader that answers"));
        self->log_group = self->offset = 0;
        errand_then(errand, search);
        return;
    }
    if (self->offset == AT_IDS) {
        ask_id(self, stream);
    } else {
        ask_page(self, stream);
    }
}

/* --- the request --- */

static void trace_release(struct errand *errand)
{
    struct trace *self = (struct trace *) errand;
    hits_release(self);
    buf_release(&self->request);
    buf_release(&self->only);
    buf_release(&self->name);
    buf_release(&self->page);
}

/* Take the request. Returns NULL, or what is wrong with the request. */
static const char *trace_init(struct trace *self, struct span request)
{
    buf_set(&self->request, request);
    self->ask = trace_view(buf_span(&self->request));
    self->sought = sought_read(self->ask.sought);
    if (!amqp_show_parse_name(self->ask.stream, &self->only)) {
        buf_set(&self->only, self->ask.stream);
    }
    struct span cursor = self->ask.cursor;
    if (cursor.size != 0 && (str_to_u64(str_take(&cursor, '/'), &self->timeouts) != 0 ||
                             str_to_u64(str_take(&cursor, '/'), &self->log_group) != 0 ||
                             str_to_u64(str_take(&cursor, '/'), &self->offset) != 0 ||
                             str_to_u64(str_take(&cursor, '/'), &self->end) != 0)) {
        return "cursor: that is not the cursor of an earlier answer";
    }
    buf_set(&self->name, cursor);
    return sought_problem(&self->sought);
}

/* Returns a frame result. */
static int trace_begin(struct trace *self, struct session *session, const struct frame_view *view)
{
    const struct catalog_stream *only = NULL;
    const char *problem = trace_init(self, view->body);
    if (problem != NULL) {
        return frame_refuse(session, view, ERR_BAD_REQUEST, problem);
    }
    if (self->only.size != 0) {
        const struct rules_wish wish = {ACCESS_SUB, RULES_STREAM, buf_span(&self->only), {0}};
        if (auth_require(session, view, &wish) != 0) {
            return FRAME_ANSWERED;
        }
        int result =
            session_find_stream(session, view, wish.name, span_of(""), ERR_NOT_FOUND, &only);
        if (result != 0) {
            return result;
        }
    }
    /* A stream that was just created through another node must not be left out. */
    int result = self->ask.cursor.size == 0 ? frame_await_leader(session, view) : 0;
    if (result != 0) {
        return result;
    }
    self->until_ms = loop_now_ms(session->frontd->loop) + PAGE_MS;
    return errand_begin(&self->errand, session, view, search, trace_release);
}

int handle_trace(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    (void) frame;
    struct trace *trace = MEM_NEW(struct trace);
    int result = trace_begin(trace, self, view);
    if (result != 0) {
        trace_release(&trace->errand);
        mem_free(trace);
    }
    return result;
}
