/* shares: see the header. Owns one share for each stream with open requests. Must never refuse a
 * request for a stream that answers, or that only changes its leader. */
#include "frontd/session/shares.h"

#include "common/base/err.h"
#include "common/base/invariant.h"

enum {
    LOOK_MS = 250,
    STALLED_MS = 3000,
    OVERHEAD = 1024, /* memory of a request besides its message */
};

struct share {
    struct shares *shares;
    uint64_t key;
    char *name;
    uint64_t bytes;
    uint64_t waits_since_ms; /* time of the last answer, or of the first request after a pause */
    bool is_stalled;
};

struct shares {
    struct frontd *frontd;
    struct hash64 *by_key;
    uint64_t moving_bytes; /* of the shares that are not stalled */
    uint64_t stalled_bytes;
    bool wants_room;
    uint64_t freed_bytes;     /* since room is wanted */
    struct wheel_timer timer; /* runs while there are shares */
};

static uint64_t key_of(const struct catalog_stream *stream, enum share_kind kind)
{
    return stream->log_group * 2 + kind;
}

static uint64_t *budget_of(const struct share *share)
{
    return share->is_stalled ? &share->shares->stalled_bytes : &share->shares->moving_bytes;
}

static void share_set_stalled(struct share *share, bool is_stalled)
{
    *budget_of(share) -= share->bytes;
    share->is_stalled = is_stalled;
    *budget_of(share) += share->bytes;
}

static void share_free(void *ud)
{
    struct share *share = ud;
    INVARIANT(share->bytes == 0);
    mem_free(share->name);
    mem_free(share);
}

static void shares_wake(struct shares *self)
{
    if (self->wants_room) {
        self->wants_room = false;
        self->freed_bytes = 0;
        frontd_retry(self->frontd);
    }
}

static void shares_on_timer(struct wheel_timer *timer, void *ud)
{
    struct shares *self = ud;
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    HASH64_EACH (struct share, share, self->by_key) {
        if (share->bytes == 0) {
            share_free(hash64_remove(self->by_key, share->key));
        } else if (now_ms >= share->waits_since_ms + STALLED_MS) {
            share_set_stalled(share, true);
        }
    }
    shares_wake(self);
    if (hash64_count(self->by_key) != 0) {
        loop_timer_start(self->frontd->loop, timer, LOOK_MS);
    }
}

/* Would anything but this stream have to wait if the client were not read? */
static bool session_does_more(struct session *session, const struct catalog_stream *stream)
{
    session->uses_several_streams |=
        session->last_log_group != 0 && session->last_log_group != stream->log_group;
    session->last_log_group = stream->log_group;
    return session->uses_several_streams || session->channel_count != 0 ||
           session->subscription_count != 0;
}

int shares_check(struct shares *self, struct session *session, const struct catalog_stream *stream,
                 enum share_kind kind, bool is_reached)
{
    const struct share *share = hash64_get(self->by_key, key_of(stream, kind));
    uint64_t max = self->frontd->settings->parked_bytes_max;
    uint64_t bytes = share != NULL ? share->bytes : 0;
    bool does_more = session_does_more(session, stream);
    if (share != NULL && share->is_stalled) {
        return bytes == 0 || bytes + self->stalled_bytes < max ? 0 : ERR_NO_QUORUM;
    }
    /* The last half of the reserve is for streams that can answer and hold little. */
    if (bytes + self->moving_bytes < max || (does_more && self->moving_bytes < max + max / 2) ||
        (is_reached && 4 * bytes + self->moving_bytes < 2 * max)) {
        return 0;
    }
    self->wants_room = true;
    return ERR_AGAIN;
}

void shares_take(struct shares *self, struct request *request, const struct catalog_stream *stream,
                 enum share_kind kind, uint64_t size)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    shares_release(request); /* a request may ask several times */
    struct share *share = hash64_get(self->by_key, key_of(stream, kind));
    if (share == NULL) {
        share = MEM_NEW(struct share);
        share->shares = self;
        share->key = key_of(stream, kind);
        share->name = mem_text(stream->name.data, stream->name.size);
        share->waits_since_ms = now_ms;
        (void) hash64_put(self->by_key, share->key, share); /* the key was not in the table */
        loop_timer_ensure(self->frontd->loop, &self->timer, LOOK_MS);
    }
    request->share = share;
    request->share_bytes = OVERHEAD + size;
    request->share_since_ms = now_ms;
    request->is_answered = false;
    share->bytes += request->share_bytes;
    *budget_of(share) += request->share_bytes;
}

void shares_release(struct request *request)
{
    struct share *share = request->share;
    if (share == NULL) {
        return;
    }
    struct shares *self = share->shares;
    request->share = NULL;
    share->bytes -= request->share_bytes;
    *budget_of(share) -= request->share_bytes;
    if (request->is_answered) {
        share->waits_since_ms = loop_now_ms(self->frontd->loop);
        share_set_stalled(share, false);
    }
    if (self->wants_room) {
        self->freed_bytes += request->share_bytes;
        if (share->bytes == 0 ||
            self->freed_bytes >= self->frontd->settings->parked_bytes_max / 8) {
            shares_wake(self);
        }
    }
}

struct span share_stream(const struct share *share)
{
    return span_of(share->name);
}

struct shares *shares_new(struct frontd *frontd)
{
    struct shares *self = OWNER_NEW(frontd->owner, struct shares);
    self->frontd = frontd;
    self->by_key = owner_hash64(frontd->owner, share_free);
    owner_timer(frontd->owner, &self->timer, shares_on_timer, self);
    return self;
}
