/* cut_off: see the header. Owns only a timer. Must say nothing during a usual change of leader. */
#include "frontd/stream/cut_off.h"

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"
#include "frontd/stream/attach.h"
#include "frontd/session/shares.h"
#include "frontd/stream/to_logd.h"

enum {
    LOOK_MS = 250,
    TELL_MS = 1000,    /* how long a client waits before it is told */
    AGAIN_MS = 1000,   /* between two reports to one client */
    CANCEL_MS = 3000,  /* how long a consumer waits before it is cancelled */
    AT_WORK_MS = 8000, /* the same if that may cost it messages */
    TOLD_MAX = 8,      /* streams in one report */
    ASKED_MAX = 64,
};

struct cut_off {
    struct frontd *frontd;
    struct wheel_timer timer;
};

/* The streams that one client waits for. */
struct missed {
    const struct catalog_stream *streams[TOLD_MAX];
    size_t count;
};

uint32_t cut_off_count_reached(const struct session *session, char *const *names, size_t count)
{
    uint32_t reached = 0;
    for (size_t i = 0; i < count && i < ASKED_MAX; i++) {
        const struct catalog_stream *stream = session_stream(session, span_of(names[i]));
        if (stream != NULL && auth_sees(session, stream->name)) {
            reach_stream(to_logd_reach(session->frontd->logd), stream); /* the client asks again */
            reached += to_logd_reaches(session->frontd->logd, stream);
        }
    }
    return reached;
}

/* Add the stream if its leader is out of reach. Returns whether it is. */
static bool missed_add(struct missed *missed, const struct session *session, struct span name)
{
    const struct catalog_stream *stream = session_stream(session, name);
    if (stream == NULL || to_logd_reaches(session->frontd->logd, stream)) {
        return false;
    }
    size_t at = 0;
    while (at < missed->count && missed->streams[at] != stream) {
        at++;
    }
    if (at == missed->count && at < TOLD_MAX) {
        missed->streams[missed->count++] = stream;
    }
    return true;
}

static void look_at_consumers(struct missed *missed, struct session *session, uint64_t now_ms)
{
    LIST_EACH (struct channel, channel, &session->channels, of_session) {
        if (channel->logd != NULL || now_ms < channel->since_ms + TELL_MS ||
            !missed_add(missed, session, channel->consume.stream)) {
            continue;
        }
        bool is_lost =
            channel->sm.state == CHANNEL_LOST || channel->sm.state == CHANNEL_REATTACHING;
        if (is_lost &&
            now_ms >= channel->since_ms + (comeback_has_work(channel) ? AT_WORK_MS : CANCEL_MS)) {
            attach_refuse(channel, ERR_NO_QUORUM,
                          "this node does not reach a leader of the stream: it is cut off, or too "
                          "many nodes are down");
        }
    }
}

static void look_at_requests(struct missed *missed, struct session *session, uint64_t now_ms)
{
    const struct share *last = NULL;
    LIST_EACH (const struct request, request, &session->requests, of_session) {
        if (request->share == NULL || request->share == last) {
            continue;
        }
        if (now_ms < request->share_since_ms + TELL_MS) {
            break; /* the others are younger */
        }
        last = request->share;
        (void) missed_add(missed, session, share_stream(last)); /* the request waits in any case */
    }
    if (session->refused_stream != NULL) {
        (void) missed_add(missed, session, span_of(session->refused_stream)); /* as above */
        MEM_FREE(session->refused_stream);
    }
}

static void look_at_client(void *ud, struct conn *conn)
{
    const struct cut_off *self = ud;
    struct session *session = conn_ud(conn);
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    struct missed missed = {.count = 0};
    if (conn_state(conn) != CONN_READY || now_ms < session->cut_off_told_ms + AGAIN_MS) {
        return;
    }
    look_at_consumers(&missed, session, now_ms);
    look_at_requests(&missed, session, now_ms);
    if (missed.count == 0 || session->is_owner) {
        return; /* whoever uses the operator's socket means this node */
    }
    LOCAL_BUF(names);
    for (size_t i = 0; i < missed.count; i++) {
        pb_append_bytes(&names, PEERS__CUT_OFF, missed.streams[i]->name);
    }
    session->cut_off_told_ms = now_ms;
    session_tell_peers(session, buf_span(&names));
}

static void cut_off_on_timer(struct wheel_timer *timer, void *ud)
{
    struct cut_off *self = ud;
    if (!to_logd_reaches_all(self->frontd->logd)) {
        conn_set_each(self->frontd->conns, look_at_client, self);
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

void cut_off_watch(struct cut_off *self)
{
    loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
}

struct cut_off *cut_off_new(struct frontd *frontd)
{
    struct cut_off *self = OWNER_NEW(frontd->owner, struct cut_off);
    self->frontd = frontd;
    owner_timer(frontd->owner, &self->timer, cut_off_on_timer, self);
    return self;
}
