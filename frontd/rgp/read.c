/* read: reads a page of a stream. Its records are not copied. A page for which its connection
 * (read_budget.h) or a crowd (crowd.h) leaves no room is dropped, and read again in its turn. */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/filter_hint.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/session/shares.h"
#include "frontd/stream/crowd.h"
#include "frontd/stream/to_logd.h"

enum {
    READ_BYTES_DEFAULT = 1 << 20,
    READ_WAIT_MS_MAX = 60000,
    READ_USUAL_BYTES = 120,       /* of a Read */
    READ_QUEUED_BYTES_MAX = 1024, /* a larger Read waits for room in its connection's input */
};

static request_done_fn read_done;

/* The request keeps the Read. */
static void read_send(struct request *request, const struct catalog_stream *stream,
                      uint32_t wait_ms)
{
    request->done = read_done;
    to_logd_ask(request->frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_READ, stream,
                buf_span(&request->keep), wait_ms);
}

/* Send a Read that has waited for room. If its stream or its client is gone, end the request. */
static void read_resume(struct request *request)
{
    const struct catalog_stream *stream = catalog_find_stream_id(
        request->frontd->catalog, read_view(buf_span(&request->keep)).stream_id);
    if (request->session != NULL && stream != NULL) {
        request->deadline_ms = 0; /* the wait for room does not count */
        read_send(request, stream, 0);
        return;
    }
    session_fail_request(request, ERR_STREAM_DELETED, NULL);
    (void) crowd_leave(request); /* it has waited */
    frontd_request_end(request->frontd, request);
}

/* Like read_resume, after a wait in the crowd. If the request ends, its room is free for others. */
static void read_resume_from_crowd(struct request *request)
{
    struct session *session = request->session;
    read_resume(request);
    if (session != NULL) {
        read_budget_resume(session);
    }
}

static bool is_crowded_out(struct session *session, uint64_t bytes)
{
    return !session->outlet->limits_own_reads && crowd_must_wait(session, bytes);
}

/* Prepare the request to read this page again. The Read has found its records, so it waits for no
 * others. If it counted from the end of the stream again, it would begin behind these records. */
static void read_drop_page(struct request *request, struct span page)
{
    struct read_view read = read_view(buf_span(&request->keep));
    struct start_view start = start_view(read.start);
    shares_release(request); /* it is not the stream that makes it wait */
    request->upstream = NULL;
    if (read.wait_ms == 0) {
        return;
    }
    if (start.at == RAILGUN__START__AT__AT_LATEST || start.at == RAILGUN__START__AT__AT_LAST_N) {
        start = (struct start_view){.at = RAILGUN__START__AT__AT_OFFSET,
                                    .offset = read_ok_view(page).base_offset};
    }
    read.start_view = &start;
    read.has_wait_ms = false;
    read.wait_ms = 0;
    LOCAL_BUF(again);
    buf_set(&request->keep, read_view_write(&again, &read));
}

/* The size that the request's page may have when it is read again. */
static uint64_t bytes_again(const struct request *request, uint64_t bytes)
{
    return max_u64(bytes, read_view(buf_span(&request->keep)).max_bytes);
}

/* Send the page to the client, or drop the page and let the request wait for room. */
static void read_take_page(struct request *request, const struct bus_message *reply,
                           bool has_waited_in_crowd)
{
    struct session *session = request->session;
    uint64_t bytes = reply->body.bytes.size;
    const char *problem = session_frame_problem(session, reply->meta, reply->body.bytes);
    if (problem != NULL) {
        session_send_error(session, request->channel, request->corr, ERR_TOO_LARGE, problem);
    } else if (request->reply_bytes == 0 && !read_budget_takes(session, bytes)) {
        read_drop_page(request, reply->meta);
        read_budget_wait(request, bytes_again(request, bytes), read_resume);
    } else if (!has_waited_in_crowd && is_crowded_out(session, bytes)) {
        read_drop_page(request, reply->meta);
        crowd_wait(request, bytes_again(request, bytes), read_resume_from_crowd);
    } else {
        conn_allow_excess(session->conn, bytes); /* the budget is the limit */
        session_send_batch(session, request->channel, request->corr, RAILGUN__FRAME__BODY_READ_OK,
                           reply->meta, &reply->body);
    }
}

static void read_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct session *session = request->session;
    bool has_waited_in_crowd = crowd_leave(request);
    if (session != NULL && outcome == BUS_OK && reply->status == 0) {
        read_take_page(request, reply, has_waited_in_crowd);
    } else {
        session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_READ_OK);
    }
    if (session != NULL && !request->is_held) {
        read_budget_release(session, request);
        read_budget_resume(session);
    }
}

/* How large the page may be: as large as the client asks for, but at most half of a frame, and what
 * the connection's budget allows. The page of a Read that waits is small, because the page may have
 * to be read twice. */
static uint64_t read_bytes(const struct session *session, const struct read_view *read)
{
    uint64_t bytes = read->max_bytes != 0 ? read->max_bytes : READ_BYTES_DEFAULT;
    bytes = min_u64(bytes, session->frontd->settings->frame_bytes_max / 2);
    bytes = min_u64(bytes, read_budget_page_max(session));
    return read->wait_ms != 0 ? min_u64(bytes, READ_SMALL_PAGE_BYTES) : bytes;
}

/* Only what this frontd knows of a Read is passed on, with each field once. */
static void read_keep(struct request *request, struct read_view read,
                      const struct catalog_stream *stream)
{
    struct start_view start = start_view(read.start);
    read.start_view = read.has_start ? &start : NULL;
    read.stream_id = uuid_span(&stream->id);
    read.has_cursor = false;
    read.cursor = (struct span){0};
    if (!request->session->outlet->knows_packed) {
        read.has_packed_codecs = false;
        read.packed_codecs = 0;
    }
    (void) buf_reserve(&request->keep, READ_USUAL_BYTES);
    (void) read_view_write(&request->keep, &read);
}

/* Send a Read that does not wait for records, as soon as there is room for its page. */
static void read_send_with_room(struct request *request, const struct catalog_stream *stream,
                                uint64_t bytes)
{
    struct session *session = request->session;
    if (!read_budget_has_room(session, bytes)) {
        read_budget_wait(request, bytes, read_resume);
        return;
    }
    read_budget_reserve(request, bytes);
    /* If the page is like the last one, it need not be read twice. */
    if (is_crowded_out(session, session->page_bytes)) {
        crowd_wait(request, max_u64(session->page_bytes, bytes), read_resume_from_crowd);
    } else {
        read_send(request, stream, 0);
    }
}

int handle_read(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct frontd *frontd = self->frontd;
    const struct catalog_stream *stream = NULL;
    struct request *request = NULL;
    struct read_view read;
    (void) owner;

    if (read_view_check(view->body, &read) != 0) {
        return ERR_PROTOCOL;
    }
    LOCAL_BUF(problem);
    if (read.filter.size != 0 && filter_hint("filter", read.filter, &problem)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, buf_text(&problem));
    }
    uint64_t bytes = read_bytes(self, &read);
    int result =
        session_find_stream(self, view, read.stream, read.stream_id, ERR_NOT_FOUND, &stream);
    if (result == 0 && !to_logd_reaches(frontd->logd, stream) &&
        !to_logd_reaches_all(frontd->logd) && read_budget_is_scarce(self, bytes)) {
        /* leave the rest of the output queue to the reads of other streams */
        result = to_logd_refuse(self, view, stream, ERR_NO_QUORUM);
    }
    if (result == 0) {
        bool may_begin = view->body.size <= READ_QUEUED_BYTES_MAX || read.wait_ms != 0 ||
                         read_budget_has_room(self, bytes);
        result = may_begin ? to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM)
                           : ERR_AGAIN;
    }
    if (result == 0) {
        result = session_query(self, view, read_done, &request);
    }
    if (result != 0) {
        return result;
    }
    request->answer = RAILGUN__FRAME__BODY_READ_OK; /* for rights_changed */
    read.max_bytes = bytes;
    read.wait_ms = (uint32_t) min_u64(read.wait_ms, READ_WAIT_MS_MAX);
    read_keep(request, read, stream);
    if (read.wait_ms != 0) {
        read_send(request, stream, read.wait_ms);
    } else {
        read_send_with_room(request, stream, bytes);
    }
    return 0;
}
