/* read: reads a page of a stream. Its records are not copied. A page for which a crowd leaves no
 * room is dropped, and read again in its turn. */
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
    READ_WAITING_BYTES_MAX = 192 << 10,
    READ_OVERHEAD_BYTES = 64 << 10, /* other fields of a ReadOk */
    READ_WAIT_MS_MAX = 60000,
    READ_USUAL_BYTES = 120, /* of a Read */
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

static void read_resume(struct request *request)
{
    struct read_view read = read_view(buf_span(&request->keep));
    const struct catalog_stream *stream =
        catalog_find_stream_id(request->frontd->catalog, read.stream_id);
    if (request->session != NULL && stream != NULL) {
        request->deadline_ms = 0; /* the wait for room does not count */
        read_send(request, stream, read.wait_ms);
        return;
    }
    session_fail_request(request, ERR_STREAM_DELETED, NULL);
    (void) crowd_leave(request); /* it has waited */
    frontd_request_end(request->frontd, request);
}

/* Returns true if the request now waits for room for a page of this size. */
static bool read_waits(struct request *request, uint64_t bytes)
{
    if (request->session->outlet->limits_own_reads || !crowd_must_wait(request->session, bytes)) {
        return false;
    }
    struct read_view read = read_view(buf_span(&request->keep));
    if (read.wait_ms != 0 && start_view(read.start).at != RAILGUN__START__AT__AT_OFFSET) {
        return false; /* read again, "latest" would be behind the records that it has waited for */
    }
    shares_release(request); /* it is not the stream that makes it wait */
    request->upstream = NULL;
    crowd_wait(request, max_u64(bytes, request->reply_bytes), read_resume);
    return true;
}

static void read_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct session *session = request->session;
    bool has_waited = crowd_leave(request);
    if (session != NULL && outcome == BUS_OK && reply->status == 0) {
        const char *problem = session_frame_problem(session, reply->meta, reply->body.bytes);
        if (problem != NULL) {
            session_send_error(session, request->channel, request->corr, ERR_TOO_LARGE, problem);
        } else if (has_waited || !read_waits(request, reply->body.bytes.size)) {
            if (reply->body.bytes.size > request->reply_bytes) {
                conn_allow_excess(session->conn, reply->body.bytes.size);
            }
            session_send_batch(session, request->channel, request->corr,
                               RAILGUN__FRAME__BODY_READ_OK, reply->meta, &reply->body);
        }
        return;
    }
    session_pass_reply(request, outcome, reply, RAILGUN__FRAME__BODY_READ_OK);
}

/* How large the page may be: as large as the client asks for, but at most half of a frame and half
 * of the output queue. A read that finds no room waits until half of the queue is free. A larger
 * page might not fit even then, and would wait for ever. */
static uint64_t read_bytes(const struct settings *settings, const struct read_view *read)
{
    uint64_t frame_half = settings->frame_bytes_max / 2;
    uint64_t queue_half = settings->outbound_bytes_max / 2 - READ_OVERHEAD_BYTES;
    uint64_t bytes_max = frame_half < queue_half ? frame_half : queue_half;
    if (read->wait_ms != 0 && bytes_max > READ_WAITING_BYTES_MAX) {
        /* A read that waits for records reserves room for its page. With larger pages, a few
         * waiting reads would block the connection. */
        bytes_max = READ_WAITING_BYTES_MAX;
    }
    return min_u64(read->max_bytes != 0 ? read->max_bytes : READ_BYTES_DEFAULT, bytes_max);
}

/* Does the output queue have room for this much more, besides what is reserved? */
static bool session_has_reply_room(struct session *self, uint64_t bytes)
{
    uint64_t max = self->frontd->settings->outbound_bytes_max;
    uint64_t queued = conn_outbound_bytes(self->conn);
    if (queued + self->reply_bytes == 0 || queued + self->reply_bytes + bytes <= max) {
        return true;
    }
    if (queued >= max / 2) {
        conn_want_room(self->conn);
    } /* otherwise wait until an open read has ended */
    return false;
}

/* Only what this frontd knows of a Read is passed on, with each field once. */
static void read_keep(struct request *request, struct read_view read,
                      const struct catalog_stream *stream)
{
    struct start_view start = start_view(read.start);
    read.start_view = read.has_start ? &start : NULL;
    read.stream_id = uuid_span(&stream->id);
    if (!request->session->outlet->knows_packed) {
        read.has_packed_codecs = false;
        read.packed_codecs = 0;
    }
    (void) buf_reserve(&request->keep, READ_USUAL_BYTES);
    (void) read_view_write(&request->keep, &read);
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
    uint64_t bytes = read_bytes(frontd->settings, &read);
    int result =
        session_find_stream(self, view, read.stream, read.stream_id, ERR_NOT_FOUND, &stream);
    if (result == 0 && !to_logd_reaches(frontd->logd, stream) &&
        !to_logd_reaches_all(frontd->logd) &&
        self->reply_bytes >= frontd->settings->outbound_bytes_max / 2) {
        /* leave the rest of the output queue to the reads of other streams */
        result = to_logd_refuse(self, view, stream, ERR_NO_QUORUM);
    }
    if (result == 0) {
        result = session_has_reply_room(self, bytes + READ_OVERHEAD_BYTES)
                     ? to_logd_admit(self, view, stream, SHARE_QUESTIONS, ERR_NO_QUORUM)
                     : ERR_AGAIN;
    }
    if (result == 0) {
        result = session_query(self, view, read_done, &request);
    }
    if (result != 0) {
        return result;
    }
    request->answer = RAILGUN__FRAME__BODY_READ_OK; /* for rights_changed */
    request->reply_bytes = bytes + READ_OVERHEAD_BYTES;
    self->reply_bytes += request->reply_bytes;
    read.max_bytes = bytes;
    read.wait_ms = (uint32_t) min_u64(read.wait_ms, READ_WAIT_MS_MAX);
    read_keep(request, read, stream);
    /* If the page is like the last one, it need not be read twice. */
    if (read.wait_ms != 0 || !read_waits(request, self->page_bytes)) {
        read_send(request, stream, read.wait_ms);
    }
    return 0;
}
