/* quotas: see the header. Published bytes are paid with time: at 1 MB/s, a frame of 1 MB costs a
 * second. While a namespace owes more than a second, its frames wait in their connections. Owns a
 * struct quota for each namespace that ever had limited clients. It is kept when they disconnect,
 * so that they do not get rid of what the namespace owes. */
#include "frontd/session/quotas.h"

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

enum { RETRY_MS = 10 };
static const uint64_t SECOND_NS = 1000000000;

struct quota {
    struct quotas *of;
    uint64_t connections;
    uint64_t paid_until_ns;       /* the time at which all published bytes will be paid */
    const Railgun__Quota *limits; /* NULL: none; valid while the table of users has this `serial` */
    uint64_t serial;
    char namespace_[];
};

struct quotas {
    struct frontd *frontd;
    uint64_t serial; /* of the users that quotas_catalog_changed has seen */
    struct hash *by_namespace;
    struct quota *deferred;   /* of no namespace, so without limits: see quotas_defer */
    struct wheel_timer timer; /* runs while frames wait */
};

static void quotas_retry(struct wheel_timer *timer, void *ud)
{
    const struct quotas *self = ud;
    (void) timer;
    conn_set_retry(self->frontd->conns);
}

static struct quota *quota_new(struct quotas *of, struct span namespace_)
{
    struct quota *self = mem_new(sizeof(*self) + namespace_.size + 1);
    self->of = of;
    span_copy((uint8_t *) self->namespace_, namespace_);
    return self;
}

struct quotas *quotas_new(struct frontd *frontd)
{
    struct quotas *self = OWNER_NEW(frontd->owner, struct quotas);
    self->frontd = frontd;
    self->by_namespace = owner_hash(frontd->owner, mem_free);
    self->deferred = quota_new(self, span_of(""));
    owner_on_end(frontd->owner, mem_free, self->deferred);
    owner_timer(frontd->owner, &self->timer, quotas_retry, self);
    return self;
}

/* Returns NULL if there are none. */
static const Railgun__Quota *quota_limits(struct quota *self)
{
    const struct catalog *catalog = self->of->frontd->catalog;
    if (self->serial != catalog_users_serial(catalog)) {
        self->serial = catalog_users_serial(catalog);
        self->limits = users_quota(catalog_users(catalog), span_of(self->namespace_));
    }
    return self->limits;
}

void quotas_rights_changed(struct quotas *self, struct session *session)
{
    if (session->quota == self->deferred) {
        return;
    }
    quotas_leave(session);
    if (session->who.user == NULL || (session->who.verbs & ACCESS_OPERATE) != 0) {
        return;
    }
    struct quota *quota = hash_get(self->by_namespace, session->namespace_);
    if (quota == NULL) {
        quota = quota_new(self, session->namespace_);
        /* the key was not in the table */
        (void) hash_put(self->by_namespace, span_of(quota->namespace_), quota);
    }
    session->quota = quota;
    quota->connections++;
}

int quotas_enter(struct quotas *self, struct session *session)
{
    quotas_rights_changed(self, session);
    struct quota *quota = session->quota;
    const Railgun__Quota *limits = quota != NULL ? quota_limits(quota) : NULL;
    if ((limits != NULL && limits->connections != 0 && quota->connections > limits->connections) ||
        (session->use.is_viewer && !quotas_allow_viewer(session))) {
        quotas_leave(session);
        return ERR_QUOTA;
    }
    return 0;
}

void quotas_leave(struct session *session)
{
    if (session->quota != NULL) {
        session->quota->connections--;
        session->quota = NULL;
    }
}

void quotas_defer(struct quotas *self, struct session *session)
{
    quotas_leave(session);
    session->quota = self->deferred;
    session->quota->connections++;
}

bool quotas_allow_viewer(const struct session *session)
{
    const Railgun__Quota *limits = session->quota != NULL ? quota_limits(session->quota) : NULL;
    return limits == NULL || limits->connections == 0 ||
           session->quota->connections <= limits->connections - limits->connections / 4;
}

uint64_t quotas_connections(const struct quotas *self, struct span namespace_)
{
    const struct quota *quota = hash_get(self->by_namespace, namespace_);
    return quota != NULL ? quota->connections : 0;
}

/* --- publishing --- */

static uint64_t now_ns(const struct quota *self)
{
    return loop_now_us(self->of->frontd->loop) * 1000;
}

/* The rate that the whole namespace may publish; 0: no limit. */
static uint64_t session_limit(const struct session *session)
{
    const Railgun__Quota *limits = session->quota != NULL ? quota_limits(session->quota) : NULL;
    return limits != NULL ? limits->publish_rate : 0;
}

uint64_t quotas_publish_window(struct session *session)
{
    const struct settings *settings = session->frontd->settings;
    uint64_t limit = session_limit(session);
    uint64_t least = settings->record_bytes_max + (64 << 10); /* a frame with one record */
    uint64_t window = settings->publish_window_bytes;
    if (limit != 0 && limit < window) {
        least = least < window ? least : window;
        window = limit > least ? limit : least;
    }
    session->publish_limit = limit;
    session->publish_window = window;
    return window;
}

uint64_t quotas_publish_rate(const struct session *session)
{
    uint64_t limit = session_limit(session);
    if (limit == 0) {
        return 0;
    }
    uint64_t rate = limit / session->quota->connections;
    return rate != 0 ? rate : 1;
}

/* Tell a client its share of the new limit. Until it reads this, it goes on as before. So what it
 * sends next is not limited: as many bytes as it can have on its way. */
static void quotas_tell(void *ud, struct conn *conn)
{
    struct session *session = conn_ud(conn);
    uint64_t before = session->publish_limit;
    uint64_t window = session->publish_window;
    LOCAL_BUF(credit);
    (void) ud;
    if (session_limit(session) == before || conn_state(conn) == CONN_CONNECTED) {
        return;
    }
    if (quotas_publish_window(session) < window) {
        session->publish_window = window; /* frames of this size may be waiting already */
    }
    if (before == 0 || session->publish_limit < before) {
        session->unlimited_bytes = window;
    }
    VIEW_WRITE(&credit, credit, WITH(bytes, session->publish_window),
               WITH(publish_rate, quotas_publish_rate(session)));
    session_send(session, 0, 0, RAILGUN__FRAME__BODY_CREDIT, buf_span(&credit));
}

void quotas_catalog_changed(struct quotas *self)
{
    uint64_t serial = catalog_users_serial(self->frontd->catalog);
    if (self->serial != serial) {
        self->serial = serial;
        conn_set_each(self->frontd->conns, quotas_tell, NULL);
        HASH_EACH (struct quota, quota, self->by_namespace) { /* its namespace may be gone */
            if (quota->connections == 0 && quota->paid_until_ns <= now_ns(quota)) {
                mem_free(hash_remove(self->by_namespace, span_of(quota->namespace_)));
            }
        }
    }
}

/* Is this a Publish that was sent before, on another connection? */
static bool may_be_done(const struct frame_view *view)
{
    return view->field == RAILGUN__FRAME__BODY_PUBLISH && publish_view(view->body).again;
}

int quotas_check_publish(struct session *session, const struct frame_view *view)
{
    struct quota *quota = session->quota;
    uint64_t now_ms = loop_now_ms(session->frontd->loop);
    const Railgun__Quota *limits = quota_limits(quota);
    if (limits == NULL || limits->publish_rate == 0 || session->unlimited_bytes != 0 ||
        quota->paid_until_ns <= now_ns(quota) + SECOND_NS) {
        session->held_since_ms = 0;
        return 0;
    }
    if (session->held_since_ms == 0) {
        session->held_since_ms = now_ms;
    }
    if (view->corr != 0 &&
        now_ms >= session->held_since_ms + session->frontd->settings->request_timeout_ms) {
        return frame_refuse(session, view, may_be_done(view) ? ERR_TIMEOUT : ERR_THROTTLED,
                            "the namespace publishes more bytes a second than its quota allows");
    }
    loop_timer_ensure(session->frontd->loop, &quota->of->timer, RETRY_MS);
    return ERR_AGAIN;
}

uint64_t quotas_wait_ms(const struct session *session)
{
    uint64_t free_ns = session_limit(session) != 0 ? now_ns(session->quota) + SECOND_NS : 0;
    return free_ns != 0 && session->quota->paid_until_ns > free_ns
               ? (session->quota->paid_until_ns - free_ns) / 1000000
               : 0;
}

void quotas_published(struct session *session, size_t bytes)
{
    struct quota *quota = session->quota;
    if (session->unlimited_bytes != 0) {
        session->unlimited_bytes -=
            bytes < session->unlimited_bytes ? bytes : session->unlimited_bytes;
        return;
    }
    const Railgun__Quota *limits = quota_limits(quota);
    if (limits == NULL || limits->publish_rate == 0) {
        return;
    }
    uint64_t now = now_ns(quota);
    quota->paid_until_ns = quota->paid_until_ns > now ? quota->paid_until_ns : now;
    quota->paid_until_ns += (uint64_t) bytes * SECOND_NS / limits->publish_rate;
}
