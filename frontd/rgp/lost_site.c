/* lost_site: see the header. Owns nothing. A mirror's user may only read. So it must never stop
 * timers that it cannot read, nor those of a node that has run for long, nor any unless its mirror
 * has copied timers before this node's start. */
#include "frontd/rgp/lost_site.h"

#include "common/base/clock.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/hold.h"

#include "frontd/base/request.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/session/auth.h"

enum { RETURNING_MS = 60000 }; /* for so long after its start, a node may be a lost site's */
enum { USER_BITS = 6 };
#define NOTE_AGAIN_US (UINT64_C(24) * 3600 * 1000000)

/* The catalogue shows the result. If it does not, the next list asks again. */
static void ignore_answer(struct request *request, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    (void) request;
    (void) outcome;
    (void) reply;
}

static void tell_raftd(struct frontd *frontd, uint16_t type, struct span meta)
{
    if (to_raftd_has_room(frontd->raftd)) {
        to_raftd_ask(frontd->raftd, frontd_request_new(frontd, ignore_answer), type, meta);
    }
}

/* The bits that stand for the session's user in CatalogMode.mirror_users, a Bloom filter. */
static uint64_t bits_of_user(const struct session *session)
{
    uint64_t hash = hash_bytes(span_or_empty(session->who.user), 0);
    uint64_t bits = 0;
    for (unsigned i = 0; i < USER_BITS; i++, hash /= 64) {
        bits |= UINT64_C(1) << hash % 64;
    }
    return bits;
}

/* Returns NULL unless a stream of the session's namespace has this ID. */
static const struct catalog_stream *find_table(struct session *session, const char *id_text)
{
    struct uuid id;
    if (uuid_parse(span_of(id_text), &id) != 0) {
        return NULL;
    }
    const struct catalog_stream *table =
        catalog_find_stream_id(session->frontd->catalog, uuid_span(&id));
    return table != NULL && session_stream(session, table->name) == table ? table : NULL;
}

static bool must_go_on_hold(const struct session *session, const struct catalog_stream *table)
{
    struct stream_spec_view spec = stream_spec_view(table->spec);
    struct rules_wish wish = {ACCESS_SUB, RULES_STREAM, spec.timers_of, {0}};
    return spec.timers_of.size != 0 && spec.awaits.size == 0 && spec.frozen == 0 &&
           spec.copy_of.size == 0 && !spec.restoring && auth_may(session, &wish);
}

static void put_on_hold(struct frontd *frontd, const struct catalog_stream *table)
{
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, catalog_ensure, WITH(namespace_, table->namespace_),
               WITH_MESSAGE(ensure, ensure, WITH(kind, RAILGUN__KIND__KIND_STREAM),
                            WITH(name, table->name), WITH(version, table->version),
                            WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY),
                            WITH_MESSAGE(stream, stream_spec, .awaits = span_of(AWAITS_OPERATOR))));
    tell_raftd(frontd, RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE, buf_span(&meta));
}

bool lost_site_hear(struct session *session, const Railgun__List *list)
{
    struct frontd *frontd = session->frontd;
    const struct cluster_mode *mode = catalog_mode(frontd->catalog);
    bool is_settled = true;
    if (!catalog_has_level(frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        return true;
    }
    uint64_t user = bits_of_user(session);
    if (list->copies_timers && ((mode->mirror_users & user) != user ||
                                clock_real_us() > mode->mirrored_us + NOTE_AGAIN_US)) {
        LOCAL_BUF(meta);
        VIEW_WRITE(&meta, cluster, .op = RAILGUN__CLUSTER__OP__MIRROR_REPORT, .mirror_users = user);
        tell_raftd(frontd, RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER, buf_span(&meta));
    }
    bool is_returning = loop_now_ms(frontd->loop) < frontd->ready_ms + RETURNING_MS &&
                        (frontd->mirror_users & user) == user;
    for (size_t i = 0; is_returning && i < list->n_promoted; i++) {
        const struct catalog_stream *table = find_table(session, list->promoted[i]);
        if (table != NULL && must_go_on_hold(session, table)) {
            log_warn("timers go on hold, because a mirror has promoted their copy",
                     "table=\"%.*s\" user=\"%s\"", (int) table->name.size, table->name.data,
                     or_empty(session->who.user));
            put_on_hold(frontd, table);
            is_settled = false;
        }
    }
    return is_settled;
}
