/* describe_connections: see the header. Each frontd looks through its own clients, and lists a
 * limited number of them. */
#include "frontd/rgp/describe_connections.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/neighbours/neighbours.h"
#include "frontd/rgp/gathering.h"
#include "frontd/session/audit.h"

enum { ASK_TIMEOUT_MS = 1000, LISTED_MAX = 500, ALL_LISTED_MAX = 2000, ID_SIZE = 96 };

struct search {
    struct span wanted;
    bool closes; /* `wanted` is the ID of the connection to close */
    uint64_t limit;
    uint64_t count;
    struct buf *out;
};

static void search_visit(void *ud, struct conn *conn)
{
    struct search *self = ud;
    const struct session *session = conn_ud(conn);
    if (session->greeted_ms == 0) {
        return;
    }
    char id[ID_SIZE];
    (void) snprintf(id, sizeof(id), "%" PRIu64 "-%s-%" PRIx64 "-%" PRIu64, session->frontd->node,
                    session->frontd->name, bus_epoch(session->frontd->bus), session->publisher);
    if (self->closes) {
        if (span_is(self->wanted, id)) {
            self->count++;
            audit_refusal(session, "connection ended", NULL, "an operator has closed it");
            conn_fail(conn, ERR_GOING_AWAY, "an operator has closed the connection");
        }
        return;
    }
    const char *protocol = session->outlet->protocol;
    const struct span texts[] = {
        [CONNECTION_INFO__USER] = span_of_field(session->who.user),
        [CONNECTION_INFO__NAMESPACE] = session->namespace_,
        [CONNECTION_INFO__ADDRESS] = span_of(session->address_text),
        [CONNECTION_INFO__PROTOCOL] = span_of_field(protocol),
        [CONNECTION_INFO__CLIENT] = span_of(session->client),
    };
    bool matches = self->wanted.size == 0;
    for (uint32_t i = CONNECTION_INFO__USER; !matches && i <= CONNECTION_INFO__CLIENT; i++) {
        matches =
            memmem(texts[i].data, texts[i].size, self->wanted.data, self->wanted.size) != NULL;
    }
    if (!matches || self->count++ >= self->limit) {
        return;
    }
    struct buf *out = self->out;
    size_t info = pb_begin(out, FRONTD_CONNECTIONS__CONNECTIONS);
    for (uint32_t i = CONNECTION_INFO__USER; i <= CONNECTION_INFO__CLIENT; i++) {
        if (texts[i].size != 0) {
            pb_append_bytes(out, i, texts[i]);
        }
    }
    pb_append_bytes(out, CONNECTION_INFO__ID, span_of(id));
    VIEW_WRITE(out, connection_info, WITH(encrypted, conn_is_encrypted(conn)),
               WITH(age_ms, loop_now_ms(session->frontd->loop) - session->greeted_ms),
               WITH(consumers, session->channel_count),
               WITH(subscriptions, session->subscription_count),
               WITH(outbound_bytes, conn_outbound_bytes(conn)));
    pb_end(out, info);
}

static void append_own(struct buf *out, struct frontd *frontd, struct span ask)
{
    struct search search = {.wanted = connections_ask_view(ask).text,
                            .closes = connections_ask_view(ask).close,
                            .limit = connections_ask_view(ask).limit,
                            .out = out};
    conn_set_each(frontd->conns, search_visit, &search);
    pb_append_varint(out, FRONTD_CONNECTIONS__COUNT, search.count);
}

void describe_connections_on_ask(struct frontd *frontd, const struct bus_message *message)
{
    LOCAL_BUF(meta);
    append_own(&meta, frontd, message->meta);
    struct bus_outgoing out = {.type = message->type, .meta = buf_span(&meta)};
    (void) bus_reply(frontd->bus, message->ticket, &out); /* the other frontd may be gone */
}

/* `number` is the name of the frontd (common/bus/numbers.h). */
static void part_done(struct request *part, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct buf *out = &part->gathering->parts;
    uint32_t name = (uint32_t) part->number;
    size_t whole = pb_begin(out, DESCRIBE_OK__FRONTDS);
    pb_append_varint(out, FRONTD_CONNECTIONS__NODE,
                     name_node(name) != 0 ? name_node(name) : part->frontd->node);
    size_t daemon = pb_begin(out, FRONTD_CONNECTIONS__DAEMON);
    buf_printf(out, "frontd-%u", name_instance(name));
    pb_end(out, daemon);
    if (outcome == BUS_OK && reply->status == 0) {
        buf_append(out, reply->meta);
    }
    pb_end(out, whole);
    gathering_part_over(part->gathering);
}

static void connections_answer(struct request *asker, struct span parts)
{
    session_send(asker->session, asker->channel, asker->corr, RAILGUN__FRAME__BODY_DESCRIBE_OK,
                 parts);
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
        neighbours_ask(frontd->neighbours, (unsigned) number, part,
                       RAILGUN__BUS_TYPE__BUS_CONNECTIONS, buf_span(&ask), NULL, ASK_TIMEOUT_MS);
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
    struct span part;
    asker->error = ERR_NOT_FOUND;
    while (asker->error != 0 && pb_next_bytes(&parts, DESCRIBE_OK__FRONTDS, &part)) {
        uint64_t count = UINT64_MAX; /* that frontd has not answered */
        (void) PB_READ(part, PB_TO(FRONTD_CONNECTIONS__COUNT, &count)); /* else it stays */
        asker->error = count == UINT64_MAX ? ERR_TIMEOUT : count != 0 ? 0 : asker->error;
    }
    if (asker->error == 0) {
        session_send(asker->session, asker->channel, asker->corr, RAILGUN__FRAME__BODY_CLUSTER_OK,
                     (struct span){0});
    } else {
        session_send_error(asker->session, asker->channel, asker->corr, asker->error,
                           asker->error == ERR_TIMEOUT
                               ? "a frontd has not answered"
                               : "the connection has ended, or its node cannot be reached");
    }
}

int describe_connections_close(struct session *self, const struct frame_view *view)
{
    struct gathering *gathering = NULL;
    struct span id = cluster_view(view->body).connection;
    int result = gathering_begin(self, view, close_answer, &gathering);
    if (result == 0) {
        LOCAL_BUF(detail);
        buf_append_text(&detail, "CLOSE_CONNECTION ");
        buf_append(&detail, span_make(id.data, min_u64(id.size, ID_SIZE)));
        audit_change(self, gathering->asker, "change of the cluster", NULL, buf_text(&detail));
        ask_all(gathering, span_make(id.data, min_u64(id.size, ID_SIZE)), true);
    }
    return result;
}
