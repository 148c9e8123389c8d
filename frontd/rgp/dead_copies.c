/* dead_copies: see the header. Owns the offsets that it has found. Must never remove the copy of
 * another stream's record, because streams may share a dead-letter stream. */
#include "frontd/rgp/dead_copies.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/ranges.h"
#include "common/base/str.h"
#include "common/gateways/origins.h"
#include "common/wire/batch.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/catalog/catalog.h"
#include "frontd/catalog/kinds.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { RANGES_AT_ONCE = 4000 }; /* a frame may have 4,096 repeated elements */

/* In `group`, this byte and a stream's name stand for the turn of a former dead-letter stream. No
 * group has such a name. */
enum { FORMER_MARK = '/' };

static errand_step_fn next_group;

static struct removal *removal_of(struct errand *errand)
{
    return (struct removal *) errand;
}

static struct remove_view request_of(const struct removal *self)
{
    return remove_view(buf_span(&self->request));
}

static struct span answer_of(const struct removal *self)
{
    return buf_span(&self->errand.answers[0].body);
}

/* If the last step has failed, tell the client and return true. */
static bool has_failed(struct removal *self)
{
    struct errand *errand = &self->errand;
    int error = errand->answer_count != 0 ? errand->answers[0].error : 0;
    if (error != 0) { /* only TIMEOUT says that a part may be done */
        errand_fail(errand, ERR_TIMEOUT,
                    STR_FORMAT(300,
                               "the records are removed, but not all their dead letters (%s): "
                               "mend that, and repeat the request",
                               err_text(error)));
    }
    return error != 0;
}

static struct span dlq_of(const struct catalog_group *group)
{
    return dlq_spec_view(group_spec_view(group->spec).dlq).stream;
}

static const struct catalog_group *find_group(const struct removal *self, struct span name)
{
    const struct session *session = self->errand.session;
    return catalog_find_group(session->frontd->catalog,
                              session_stream(session, buf_span(&self->stream)), name);
}

/* Returns the stream's next group after `after` that has a dead-letter stream, or NULL. The relay
 * of AMQP does not count: it has messages for other queues. */
static const struct catalog_group *group_after(struct session *session, struct span stream,
                                               struct span after, struct span *ret_dlq)
{
    const struct catalog_group *group;
    while ((group = catalog_next_group(session->frontd->catalog, session->namespace_, stream, after,
                                       stream, span_of(""))) != NULL) {
        *ret_dlq = dlq_of(group);
        if (ret_dlq->size != 0 && ret_dlq->data[0] != '_') {
            return group;
        }
        after = group->name;
    }
    return NULL;
}

/* Does a present group of the stream send its dead letters to `dlq`? */
static bool is_present_dlq(struct session *session, struct span stream, struct span dlq)
{
    struct span used;
    const struct catalog_group *group = group_after(session, stream, span_of(""), &used);
    while (group != NULL && !span_equal(used, dlq)) {
        group = group_after(session, stream, group->name, &used);
    }
    return group != NULL;
}

/* Returns the next name after `after` of a stream that may have dead letters from former groups of
 * `stream`; empty: there is none. */
static struct span former_dlq_after(struct session *session, struct span stream, struct span after)
{
    struct span next = {0};
    size_t cursor = 0;
    for (const struct catalog_stream *dlq;
         (dlq = catalog_walk_kind(session->frontd->catalog, STREAMS_WITH_ORIGINS, &cursor)) !=
         NULL;) {
        if (span_equal(dlq->namespace_, session->namespace_) && dlq->name.data[0] != '_' &&
            span_compare(dlq->name, after) > 0 &&
            (next.size == 0 || span_compare(dlq->name, next) < 0) &&
            origins_have(dlq->origins, stream)) {
            next = dlq->name;
        }
    }
    return next;
}

bool dead_copies_may_be_left(struct session *session, struct span stream)
{
    return former_dlq_after(session, stream, span_of("")).size != 0;
}

/* Returns the former dead-letter stream whose turn it is; empty: it is a group's turn. */
static struct span former_turn(const struct removal *self)
{
    struct span turn = buf_span(&self->group);
    return turn.size != 0 && turn.data[0] == FORMER_MARK ? span_after(turn, 1) : span_of("");
}

static void finish(struct removal *self)
{
    if (self->copies_at == 0) {
        buf_reset(&self->group);
    }
    errand_then(&self->errand, self->then);
}

/* --- removing --- */

/* Move the lowest ranges into a request. */
static void take_ranges(struct ranges *ranges, uint32_t field, struct buf *out)
{
    struct range run;
    for (size_t i = 0; i < RANGES_AT_ONCE && ranges_lowest(ranges, &run); i++) {
        size_t begin = pb_begin(out, field);
        VIEW_WRITE(out, offset_range, .first = run.first, .last = run.last);
        pb_end(out, begin);
        (void) ranges_clear_range(ranges, run.first, run.last);
    }
}

static void remove_some(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    LOCAL_BUF(body);
    if (has_failed(self)) {
        return;
    }
    if (ranges_count(self->copies) != 0) {
        VIEW_WRITE(&body, remove, .stream = buf_span(&self->dlq));
        take_ranges(self->copies, REMOVE__RANGES, &body);
        errand_ask_as_server(errand, 0, BODY(REMOVE), buf_span(&body));
    } else if (ranges_count(self->letters) != 0) {
        VIEW_WRITE(&body, dead_letters, .stream = buf_span(&self->stream),
                   .group = buf_span(&self->group), .op = RAILGUN__DEAD_LETTERS__OP__DROP,
                   .stream_id = uuid_span(&self->stream_id));
        take_ranges(self->letters, DEAD_LETTERS__RANGES, &body);
        errand_ask_as_server(errand, 0, BODY(DEAD_LETTERS), buf_span(&body));
    }
    errand_then(errand, body.size != 0 ? remove_some : next_group);
}

/* --- the group's list --- */

static errand_step_fn on_letters;

/* Ask for the dead letters that may be among the originals from `from` on. */
static void ask_letters(struct removal *self, uint64_t from)
{
    struct range next;
    LOCAL_BUF(body);
    if (!ranges_find_from(self->originals, from, &next)) {
        /* An earlier answer may have counted the records of these dead letters. */
        if (!self->has_paused && request_of(self).resume.size == 0) {
            self->removed = max_u64(self->removed, ranges_total(self->letters));
        }
        errand_then(&self->errand, remove_some);
        return;
    }
    VIEW_WRITE(&body, dead_letters, .stream = buf_span(&self->stream),
               .group = buf_span(&self->group), .op = RAILGUN__DEAD_LETTERS__OP__LIST,
               .after = max_u64(from, next.first) - 1, .stream_id = uuid_span(&self->stream_id));
    errand_ask_as_server(&self->errand, 0, BODY(DEAD_LETTERS), buf_span(&body));
    errand_then(&self->errand, on_letters);
}

static void on_letters(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    if (has_failed(self)) {
        return;
    }
    struct dead_letters_ok_view page = dead_letters_ok_view(answer_of(self));
    bool is_by_offsets = request_of(self).ranges.count != 0 && self->copies_at == 0;
    uint64_t last = 0;
    struct range run;
    VIEW_EACH (dead_letter, letter, page.items) {
        bool is_found = !letter.has_dlq_stream && ranges_find(self->found, letter.dlq_offset, &run);
        if (is_found) { /* the list proves that the copy is from this stream */
            ranges_set(self->copies, letter.dlq_offset, letter.dlq_offset, 0);
        }
        if (is_found || (is_by_offsets && ranges_find(self->chosen, letter.offset, &run))) {
            ranges_set(self->letters, letter.offset, letter.offset, 0);
        }
        last = letter.offset;
    }
    ask_letters(self, page.more ? last + 1 : UINT64_MAX);
}

/* --- searching for copies --- */

/* Read the records of `stream` that have the request's key or filter, if it has one. `from` 0: from
 * the first. */
static void ask_matches(struct removal *self, const struct buf *stream, uint64_t from,
                        errand_step_fn *next)
{
    struct remove_view request = request_of(self);
    LOCAL_BUF(body);
    VIEW_WRITE(&body, read, .stream = buf_span(stream), .key = request.key,
               .filter = request.filter, .takes_skips = true,
               WITH_MESSAGE(start, start, .offset = from));
    errand_ask_as_server(&self->errand, 0, BODY(READ), buf_span(&body));
    errand_then(&self->errand, next);
}

/* Returns the offset of the record that this one is a copy of; 0: it is not from this stream. Sets
 * the group that has made the copy. */
static uint64_t original_of(const struct removal *self, const struct batch_record *copy,
                            struct span *ret_group)
{
    bool is_ours = false;
    uint64_t offset = 0;
    struct span name;
    struct span value;
    for (struct span rest = copy->raw; batch_header_next(&rest, &name, &value) == 1;) {
        is_ours |= span_is(name, "rg-dlq-stream") && span_equal(value, buf_span(&self->stream));
        *ret_group = span_is(name, "rg-dlq-group") ? value : *ret_group;
        if (span_is(name, "rg-dlq-offset") && str_to_u64(value, &offset) != 0) {
            return 0;
        }
    }
    return is_ours ? offset : 0;
}

/* Is this copy of the record at `original` from our stream, not from an earlier one of that name?
 * The ID of a copy begins with that of its stream. But a stream gets a new ID when it is restored,
 * repaired, or promoted from a mirror. An erasure then takes each copy that may be from before. */
static bool is_from_our_stream(const struct removal *self, const struct batch_record *copy,
                               uint64_t original)
{
    if (span_begins_with(copy->id, span_of(UUID_TEXT(&self->stream_id)))) {
        return true;
    }
    const struct catalog_stream *stream =
        session_stream(self->errand.session, buf_span(&self->stream));
    if (!self->is_for_erasure || self->is_gone || stream == NULL) {
        return false;
    }
    /* A repaired stream uses offsets again, so an offset does not identify an older copy. */
    bool is_repaired =
        !span_equal(uuid_span(&stream->id), catalog_stream_view(stream->message).stream_id);
    return original < stream_spec_view(stream->spec).restored_end ||
           (is_repaired && request_of(self).ranges.count == 0);
}

/* Has the group that made a copy since been deleted, or got another dead-letter stream? No group's
 * turn would find such a copy. */
static bool is_orphan(const struct removal *self, struct span by)
{
    const struct catalog_group *group = self->is_gone ? NULL : find_group(self, by);
    return group == NULL || !span_equal(dlq_of(group), buf_span(&self->dlq));
}

/* The whole dead-letter stream is searched. */
static void end_search(struct removal *self)
{
    /* By offsets, a group also drops dead letters whose copy is elsewhere. */
    if (request_of(self).ranges.count != 0 && former_turn(self).size == 0) {
        RANGE_EACH (run, self->chosen) {
            ranges_set(self->originals, run.first, run.last, 0);
        }
    }
    ask_letters(self, 1);
}

static void on_copies(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    if (has_failed(self)) {
        return;
    }
    struct read_ok_view page = read_ok_view(answer_of(self));
    struct span rest = buf_span(&errand->answers[0].batch);
    uint64_t at = page.base_offset;
    for (struct batch_record copy; batch_next(&rest, &copy) == 1; at++) {
        uint64_t skip = 0;
        at += view_next_number(&page.skips, &skip) ? skip : 0;
        struct span group = {0};
        uint64_t original = original_of(self, &copy, &group);
        if (!ranges_find(self->chosen, original, &(struct range){0})) {
            continue;
        }
        if (former_turn(self).size != 0 || !span_equal(group, buf_span(&self->group))) {
            if (is_from_our_stream(self, &copy, original) && is_orphan(self, group)) {
                ranges_set(self->copies, at, at, 0);
            }
            continue;
        }
        ranges_set(self->originals, original, original, 0);
        ranges_set(self->found, at, at, 0);
        if (is_from_our_stream(self, &copy, original)) {
            ranges_set(self->copies, at, at, 0);
        }
    }
    if (page.next_offset >= page.end_offset) {
        end_search(self);
    } else if (self->until_ms == 0 || loop_now_ms(errand->session->frontd->loop) < self->until_ms) {
        ask_matches(self, &self->dlq, page.next_offset, on_copies);
    } else {
        self->copies_at = page.next_offset;
        ask_letters(self, 1);
    }
}

/* With `keep`, the request applies only to what is older than so many matches that are left. */
static void on_kept(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    if (has_failed(self)) {
        return;
    }
    struct read_ok_view page = read_ok_view(answer_of(self));
    if (self->kept == 0 && page.count != 0) {
        (void) ranges_clear_range(self->chosen, page.base_offset, INT64_MAX);
    }
    self->kept += page.count;
    if (self->kept >= request_of(self).keep) {
        errand_then(errand, next_group);
    } else if (page.next_offset < page.end_offset) {
        ask_matches(self, &self->stream, page.next_offset, on_kept);
    } else {
        finish(self);
    }
}

/* --- the request --- */

/* Search the group's dead-letter stream from this offset on; 0: from the first. */
static void search_group(struct removal *self, struct span group, struct span dlq, uint64_t from)
{
    buf_set(&self->group, group);
    buf_set(&self->dlq, dlq);
    self->copies_at = 0;
    ranges_clear(self->found);
    ranges_clear(self->originals);
    if (session_stream(self->errand.session, dlq) != NULL) {
        ask_matches(self, &self->dlq, from, on_copies);
    } else {
        end_search(self);
    }
}

/* Search the next former dead-letter stream that no present group's turn has searched. */
static void next_former_dlq(struct removal *self)
{
    struct session *session = self->errand.session;
    struct span stream = buf_span(&self->stream);
    struct span dlq = former_turn(self);
    do {
        dlq = former_dlq_after(session, stream, dlq);
    } while (dlq.size != 0 && !self->is_gone && is_present_dlq(session, stream, dlq));
    if (dlq.size == 0) {
        finish(self);
        return;
    }
    LOCAL_BUF(turn);
    buf_append_byte(&turn, FORMER_MARK);
    buf_append(&turn, dlq);
    search_group(self, buf_span(&turn), dlq, 0);
}

static void next_group(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    if (self->copies_at != 0) {
        finish(self);
        return;
    }
    struct span dlq;
    const struct catalog_group *group =
        self->is_gone || former_turn(self).size != 0
            ? NULL
            : group_after(errand->session, buf_span(&self->stream), buf_span(&self->group), &dlq);
    if (group != NULL) {
        search_group(self, group->name, dlq, 0);
    } else {
        next_former_dlq(self);
    }
}

/* Go on where the search has paused, unless that group is gone. */
static void resume_group(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    LOCAL_BUF(turn);
    buf_set(&turn, buf_span(&self->group));
    struct span former = former_turn(self);
    const struct catalog_group *group =
        self->is_gone || former.size != 0 ? NULL : find_group(self, buf_span(&turn));
    if (group != NULL && dlq_of(group).size != 0) {
        search_group(self, group->name, dlq_of(group), self->copies_at);
        return;
    }
    /* `resume` comes from the client, so the name must be checked again. */
    const struct catalog_stream *dlq =
        former.size != 0 ? session_stream(errand->session, former) : NULL;
    if (dlq != NULL && origins_have(dlq->origins, buf_span(&self->stream))) {
        search_group(self, buf_span(&turn), dlq->name, self->copies_at);
        return;
    }
    self->copies_at = 0;
    next_group(errand);
}

/* The request's ranges must be valid. */
static void choose_offsets(struct removal *self)
{
    struct remove_view request = request_of(self);
    uint64_t before = request.has_before ? min_u64(request.before, INT64_MAX) : INT64_MAX;
    ranges_clear(self->chosen);
    if (request.ranges.count == 0 && before > 1) {
        ranges_set(self->chosen, 1, before - 1, 0);
    }
    VIEW_EACH (offset_range, range, request.ranges) {
        ranges_set(self->chosen, range.first, range.last, 0);
    }
}

static void on_removed(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    const struct errand_answer *answer = &errand->answers[0];
    if (answer->error != 0) {
        errand_reply(errand, answer->type, answer_of(self));
        return;
    }
    self->removed = remove_ok_view(answer_of(self)).removed;
    buf_set(&self->resume, remove_ok_view(answer_of(self)).resume);
    if (self->resume.size != 0) {
        finish(self);
        return;
    }
    choose_offsets(self); /* logd has checked the request */
    if (request_of(self).keep != 0) {
        ask_matches(self, &self->stream, 0, on_kept);
    } else {
        errand_then(errand, next_group);
    }
}

static void remove_records(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    if (self->is_for_erasure) {
        errand_ask_as_server(errand, 0, BODY(REMOVE), buf_span(&self->request));
    } else {
        errand_ask(errand, 0, BODY(REMOVE), buf_span(&self->request));
    }
    errand_then(errand, on_removed);
}

void removal_run(struct removal *self, struct span fields, errand_step_fn *then)
{
    self->then = then;
    self->removed = 0;
    buf_set(&self->request, fields);
    VIEW_WRITE(&self->request, remove, .stream = buf_span(&self->stream),
               .stream_id = uuid_span(&self->stream_id), .resume = buf_span(&self->resume));
    self->has_paused = self->copies_at != 0;
    if (self->has_paused || self->is_gone) {
        choose_offsets(self);
    }
    errand_then(&self->errand, self->has_paused ? resume_group
                               : self->is_gone  ? next_group
                                                : remove_records);
}

void removal_init(struct removal *self, struct span stream, struct uuid id)
{
    *self = (struct removal){.stream_id = id,
                             .chosen = ranges_new(),
                             .found = ranges_new(),
                             .originals = ranges_new(),
                             .copies = ranges_new(),
                             .letters = ranges_new()};
    buf_set(&self->stream, stream);
}

void removal_release(struct errand *errand)
{
    struct removal *self = removal_of(errand);
    buf_release(&self->request);
    buf_release(&self->resume);
    buf_release(&self->stream);
    buf_release(&self->group);
    buf_release(&self->dlq);
    ranges_destroy(&self->originals);
    ranges_destroy(&self->chosen);
    ranges_destroy(&self->found);
    ranges_destroy(&self->copies);
    ranges_destroy(&self->letters);
}

static void answer_remove(struct errand *errand)
{
    const struct removal *self = removal_of(errand);
    LOCAL_BUF(body);
    errand_reply(errand, BODY(REMOVE_OK),
                 VIEW_WRITE(&body, remove_ok, WITH(removed, self->removed),
                            .resume = buf_span(&self->resume)));
}

int dead_copies_take(struct session *session, const struct frame_view *view)
{
    struct remove_view request;
    struct span dlq;
    /* JetStream's gateway removes its own copies. The usual handler refuses a malformed request. */
    if (session->is_on_errand || session->has_marked_corrs ||
        remove_view_check(view->body, &request) != 0) {
        return 0;
    }
    const struct catalog_stream *stream = session_stream(session, request.stream);
    if (stream == NULL || (group_after(session, stream->name, span_of(""), &dlq) == NULL &&
                           !dead_copies_may_be_left(session, stream->name))) {
        return 0;
    }
    struct removal *self = MEM_NEW(struct removal);
    removal_init(self, stream->name, stream->id);
    self->then = answer_remove;
    buf_set(&self->request, view->body);
    int result = errand_begin(&self->errand, session, view, remove_records, removal_release);
    if (result != 0) {
        removal_release(&self->errand);
        mem_free(self);
        return result;
    }
    return FRAME_ANSWERED;
}
