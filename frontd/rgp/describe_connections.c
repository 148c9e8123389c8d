/* describe_connections: see the header. Each frontd looks through its own clients, and lists a
 * limited number of them: the busiest. */
#include "frontd/rgp/describe_connections.h"

#include <strings.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/base/line.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/traffic.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/rgp/gathering.h"
#include "frontd/session/audit.h"
#include "frontd/session/connection_id.h"

enum { ASK_TIMEOUT_MS = 1000, LISTED_MAX = 500, ALL_LISTED_MAX = 2000 };

struct match {
    const struct session *session;
    uint64_t rate; /* bytes per second, in both directions */
};

struct search {
    struct connections_ask_view ask; /* with `close`, `text` is the ID of the connection */
    uint64_t count;
    struct match *matches; /* `count` of them, unless a connection is to be closed */
};

/* In any case. */
static bool contains(struct span text, struct span part)
{
    for (size_t i = 0; i + part.size <= text.size; i++) {
        if (strncasecmp((const char *) text.data + i, (const char *) part.data, part.size) == 0) {
            return true;
        }
    }
    return false;
}

/* The result points into the session and into `id`. */
static struct connection_info_view info_of(const struct session *session, const char *id)
{
    struct conn_traffic traffic = conn_traffic(session->conn);
    return (struct connection_info_view){
        .user = span_of_field(session->who.user),
        .namespace_ = session->namespace_,
        .address = span_of(session->address_text),
        .protocol = span_of_field(session->outlet->protocol),
        .client = span_of(session->client),
        WITH(encrypted, conn_is_encrypted(session->conn)),
        WITH(age_ms, loop_now_ms(session->frontd->loop) - session->greeted_ms),
        WITH(consumers, session->channel_count),
        WITH(subscriptions, session->subscription_count),
        WITH(outbound_bytes, conn_outbound_bytes(session->conn)),
        .id = span_of(id),
        .token_id = span_of(session->who.token_id),
        .identity = span_of_field(session->who.binding),
        .person = span_of_field(session->who.person),
        WITH(bytes_in, traffic.bytes_in),
        WITH(bytes_out, traffic.bytes_out),
        WITH(bytes_in_per_s, traffic.in_per_s),
        WITH(bytes_out_per_s, traffic.out_per_s),
    };
}

static bool is_match(const struct connection_info_view *info, struct span text)
{
    const struct span texts[] = {info->user,   info->namespace_, info->address, info->protocol,
                                 info->client, info->identity,   info->person};
    const struct span exact = span_of("user=");
    bool matches =
        text.size == 0 || span_equal(text, info->id) || span_equal(text, info->token_id) ||
        (span_begins_with(text, exact) && span_equal(span_after(text, exact.size), info->user));
    for (size_t i = 0; !matches && i < sizeof(texts) / sizeof(texts[0]); i++) {
        matches = contains(texts[i], text);
    }
    return matches;
}

static void search_visit(void *ud, struct conn *conn)
{
    struct search *self = ud;
    const struct session *session = conn_ud(conn);
    if (session->greeted_ms == 0) {
        return;
    }
    const char *id = CONNECTION_ID(session);
    if (self->ask.close) {
        if (span_is(self->ask.text, id)) {
            self->count++;
            audit_refusal(session, "connection ended", NULL, "an operator has closed it");
            conn_dismiss(conn, "an operator has closed the connection");
        }
        return;
    }
    struct connection_info_view info = info_of(session, id);
    if (is_match(&info, self->ask.text)) {
        self->matches[self->count++] =
            (struct match){session, info.bytes_in_per_s + info.bytes_out_per_s};
    }
}

static int compare_rates(const void *a, const void *b)
{
    const struct match *one = a;
    const struct match *other = b;
    return (one->rate < other->rate) - (one->rate > other->rate);
}

static void append_own(struct buf *out, struct frontd *frontd, struct span ask)
{
    struct search search = {.ask = connections_ask_view(ask),
                            .matches = MEM_NEW_ARRAY(conn_set_count(frontd->conns), struct match)};
    conn_set_each(frontd->conns, search_visit, &search);
    size_t listed = search.ask.close ? 0 : min_u64(search.count, search.ask.limit);
    if (listed != 0 && listed < search.count) {
        sort_items(search.matches, search.count, sizeof(search.matches[0]), compare_rates);
    }
    for (size_t i = 0; i < listed; i++) {
        const struct session *session = search.matches[i].session;
        struct connection_info_view info = info_of(session, CONNECTION_ID(session));
        VIEW_WRITE(out, frontd_connections, .connections_view = &info);
    }
    pb_append_varint(out, FRONTD_CONNECTIONS__COUNT, search.count);
    mem_free(search.matches);
}

void describe_connections_on_ask(struct frontd *frontd, const struct bus_message *message)
{
    LOCAL_BUF(meta);
    append_own(&meta, frontd, message->meta);
    bus_answer(frontd->bus, message->ticket, message->type, buf_span(&meta));
}

/* `number` is the name of the frontd (common/bus/numbers.h). `keep` has the ID of the connection
 * that is to be closed. */
static void part_done(struct request *part, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct buf *out = &part->gathering->parts;
    uint32_t name = (uint32_t) part->number;
    uint64_t node = name_node(name) != 0 ? name_node(name) : part->frontd->node;
    const char *id_start =
        STR_FORMAT(CONNECTION_ID_SIZE, "%" PRIu64 "-frontd-%u-", node, name_instance(name));
    size_t whole = pb_begin(out, DESCRIBE_OK__FRONTDS);
    pb_append_varint(out, FRONTD_CONNECTIONS__NODE, node);
    size_t daemon = pb_begin(out, FRONTD_CONNECTIONS__DAEMON);
    buf_printf(out, "frontd-%u", name_instance(name));
    pb_end(out, daemon);
    if (outcome == BUS_OK && reply->status == 0) {
        buf_append(out, reply->meta);
        if (line_has_lost_answer(part) &&
            span_begins_with(buf_span(&part->keep), span_of(id_start))) {
            pb_append_varint(out, FRONTD_CONNECTIONS__COUNT, 1); /* an earlier attempt closed it */
        }
    }
    pb_end(out, whole);
    gathering_part_over(part->gathering);
}

/* Return the parts, and one without a count for each node whose frontds could not be asked. */
static struct span with_unreached(const struct frontd *frontd, struct span parts, struct buf *out)
{
    struct hash64 *asked = hash64_new();
    buf_append(out, parts);
    VIEW_EACH (frontd_connections, part, describe_ok_view(parts).frontds) {
        (void) hash64_put(asked, part.node, asked); /* this is only a set */
    }
    for (size_t i = 0; i < frontd->peers->node_count; i++) {
        uint32_t node = frontd->peers->nodes[i];
        if (hash64_get(asked, node) == NULL) {
            VIEW_WRITE(out, describe_ok,
                       WITH_MESSAGE(frontds, frontd_connections, WITH(node, node),
                                    WITH(daemon, span_of("frontd-0"))));
        }
    }
    hash64_destroy(&asked);
    return buf_span(out);
}

static void connections_answer(struct request *asker, struct span parts)
{
    LOCAL_BUF(all);
    session_answer(asker, RAILGUN__FRAME__BODY_DESCRIBE_OK,
                   with_unreached(asker->frontd, parts, &all));
}

static void ask_all(struct gathering *gathering, struct span text, bool closes)
{
    struct frontd *frontd = gathering->asker->frontd;
    int number = 0;
    unsigned frontds = neighbours_count(frontd->neighbours) + 1;
    LOCAL_BUF(ask);
    VIEW_WRITE(&ask, connections_ask, WITH(text, text), WITH(close, closes));
    pb_append_varint(&ask, CONNECTIONS_ASK__LIMIT, min_u64(LISTED_MAX, ALL_LISTED_MAX / frontds));
    struct buf *out = &gathering->parts;
    size_t whole = pb_begin(out, DESCRIBE_OK__FRONTDS);
    VIEW_WRITE(out, frontd_connections, WITH(node, (uint32_t) frontd->node),
               WITH(daemon, span_of(frontd->name)));
    append_own(out, frontd, buf_span(&ask));
    pb_end(out, whole);
    for (unsigned cursor = 0; (number = neighbours_next(frontd->neighbours, &cursor)) >= 0;) {
        struct request *part = gathering_part(gathering, part_done);
        part->number = numbers_name(&frontd->frontds, (unsigned) number);
        buf_append(&part->keep, closes ? text : span_of(""));
        struct bus_outgoing question = {.type = RAILGUN__BUS_TYPE__BUS_CONNECTIONS,
                                        .meta = buf_span(&ask)};
        neighbours_ask_patiently(frontd->neighbours, (unsigned) number, part, &question,
                                 ASK_TIMEOUT_MS);
    }
    gathering_part_over(gathering);
}

int describe_connections(struct session *self, const struct frame_view *view)
{
    struct gathering *gathering = NULL;
    int result = gathering_begin(self, view, connections_answer, &gathering);
    if (result == 0) {
        ask_all(gathering, describe_view(view->body).name, false);
    }
    return result;
}

static void close_answer(struct request *asker, struct span parts)
{
    LOCAL_BUF(all);
    struct span id = buf_span(&asker->keep);
    uint64_t node = 0;
    (void) str_to_u64(str_take(&id, '-'), &node); /* a malformed ID is not found */
    int error = ERR_NOT_FOUND;
    VIEW_EACH (frontd_connections, part,
               describe_ok_view(with_unreached(asker->frontd, parts, &all)).frontds) {
        if (part.count != 0) {
            session_answer(asker, RAILGUN__FRAME__BODY_CLUSTER_OK, (struct span){0});
            return;
        }
        error = part.node == node && !part.has_count ? ERR_TIMEOUT : error;
    }
    session_fail_request(asker, error,
                         error == ERR_TIMEOUT ? "a frontd of the connection's node has not answered"
                                              : "the connection has ended");
}

int describe_connections_close(struct session *self, const struct frame_view *view)
{
    struct gathering *gathering = NULL;
    struct span id = cluster_view(view->body).connection;
    int result = gathering_begin(self, view, close_answer, &gathering);
    if (result == 0) {
        LOCAL_BUF(detail);
        buf_set(&gathering->asker->keep, span_make(id.data, min_u64(id.size, CONNECTION_ID_SIZE)));
        buf_append_text(&detail, "CLOSE_CONNECTION ");
        buf_append(&detail, buf_span(&gathering->asker->keep));
        audit_change(self, gathering->asker, "change of the cluster", NULL, buf_text(&detail));
        ask_all(gathering, span_make(id.data, min_u64(id.size, CONNECTION_ID_SIZE)), true);
    }
    return result;
}
