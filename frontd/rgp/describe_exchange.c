/* describe_exchange: see the header. Adds up the counters of all frontds. One routerd tells the
 * numbers of subscriptions, matchers and groups, and the catalogue has the rest. A daemon that does
 * not answer in time is left out of the sums, and of the number of frontds. */
#include "frontd/rgp/describe_exchange.h"

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/router.view.h"

#include "frontd/routes/exchange.h"
#include "frontd/rgp/gathering.h"
#include "frontd/neighbours/neighbours.h"
#include "frontd/routers/routers.h"
#include "frontd/routes/routes.h"

enum {
    INFO_TIMEOUT_MS = 500,
    ALL_MAX = 32,
    /* the parts of the answer */
    PART_FRONTD = 1,  /* ExchangeInfo of a frontd */
    PART_ROUTERD = 2, /* ExchangeInfo of a routerd */
    INFO_FIELDS = EXCHANGE_INFO__REFUSED + 1,
};

/* --- one frontd's part --- */

static void info_append(struct buf *out, const struct exchange *exchange)
{
    const struct exchange_counts *counts = &exchange->counts;
    VIEW_WRITE(out, exchange_info, WITH(live_topics, routes_live_topics(exchange)),
               WITH(published, counts->published), WITH(unmatched, counts->unmatched),
               WITH(matched, counts->matched), WITH(delivered, counts->delivered),
               WITH(dropped, counts->dropped), WITH(queued, exchange->queued),
               WITH(requests, counts->requests), WITH(refused, counts->refused));
}

/* Returns 0 or an error of exchanges_ref. */
static int info_of(struct frontd *frontd, struct span namespace_, struct span name, struct buf *out)
{
    struct exchange *exchange = NULL;
    int result = exchanges_ref(frontd->exchanges, namespace_, name, &exchange);
    if (result != 0) {
        return result;
    }
    info_append(out, exchange);
    exchanges_unref(frontd->exchanges, &exchange);
    return 0;
}

void describe_exchange_append_all(struct buf *out, const struct frontd *frontd)
{
    const struct exchange *exchange = NULL;
    for (size_t at = 0, count = 0;
         count < ALL_MAX && (exchange = exchanges_next(frontd->exchanges, &at)) != NULL; count++) {
        size_t part = pb_begin(out, 1);
        buf_append(out, exchange->namespace_);
        buf_append_byte(out, '/');
        buf_append(out, exchange->name);
        pb_end(out, part);
        part = pb_begin(out, 1);
        info_append(out, exchange);
        pb_end(out, part);
    }
}

void describe_exchange_on_info(struct frontd *frontd, const struct bus_message *message)
{
    struct span namespace_ = {0};
    struct span name = {0};
    LOCAL_BUF(info);
    int result = PB_READ(message->meta, PB_TO(ROUTE_EXCHANGE__NAMESPACE, &namespace_),
                         PB_TO(ROUTE_EXCHANGE__NAME, &name));
    if (message->meta.size == 0) {
        describe_exchange_append_all(&info, frontd);
    } else if (result == 0 && name_check(namespace_) != NULL) {
        result = ERR_BAD_REQUEST;
    } else if (result == 0) {
        result = info_of(frontd, namespace_, name, &info);
    }
    /* The asking frontd may be gone; then it needs no answer. */
    if (result != 0) {
        (void) bus_reply_error(frontd->bus, message->ticket,
                               result == ERR_AGAIN ? ERR_NO_QUORUM : result, NULL);
    } else {
        struct bus_outgoing out = {
            .type = RAILGUN__BUS_TYPE__BUS_ES_INFO,
            .meta = buf_span(&info),
        };
        (void) bus_reply(frontd->bus, message->ticket, &out);
    }
}

/* --- the answer --- */

static bool is_summed(uint32_t field)
{
    return (field >= EXCHANGE_INFO__LIVE_TOPICS && field <= EXCHANGE_INFO__REQUESTS) ||
           field == EXCHANGE_INFO__REFUSED;
}

static void sum_add(uint64_t sums[INFO_FIELDS], struct span info)
{
    struct pb_field field;
    while (pb_next(&info, &field) == 1) {
        if (field.type == PB_VARINT && is_summed(field.number)) {
            sums[field.number] += field.value;
        }
    }
}

/* Append the routerd's numbers unchanged. */
static void tables_append(struct buf *out, struct span info)
{
    struct span before = info;
    struct pb_field field;
    while (pb_next(&info, &field) == 1) {
        if (field.number == EXCHANGE_INFO__SUBSCRIPTIONS ||
            field.number == EXCHANGE_INFO__MATCHERS || field.number == EXCHANGE_INFO__GROUPS) {
            buf_append(out, span_make(before.data, before.size - info.size));
        }
        before = info;
    }
}

/* Answer the client. The catalogue's part was kept in the client's request. */
static void exchange_answer(struct request *asker, struct span parts)
{
    uint64_t sums[INFO_FIELDS] = {0};
    uint64_t frontds = 0;
    struct pb_field part;
    LOCAL_BUF(body);
    size_t info = pb_begin(&body, DESCRIBE_OK__EXCHANGE);
    buf_append(&body, buf_span(&asker->keep));
    while (pb_next(&parts, &part) == 1) {
        if (part.number == PART_FRONTD) {
            sum_add(sums, part.bytes);
            frontds++;
        } else {
            tables_append(&body, part.bytes);
        }
    }
    for (uint32_t field = 0; field < INFO_FIELDS; field++) {
        if (is_summed(field)) {
            pb_append_varint(&body, field, sums[field]);
        }
    }
    VIEW_WRITE(&body, exchange_info, WITH(frontds, (uint32_t) frontds),
               WITH(routerds, routers_ready_count(asker->frontd->routers)));
    pb_end(&body, info);
    session_send(asker->session, asker->channel, asker->corr, RAILGUN__FRAME__BODY_DESCRIBE_OK,
                 buf_span(&body));
}

/* --- the question --- */

static void part_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct gathering *gathering = request->gathering;
    if (outcome == BUS_OK && reply->status == 0) {
        pb_append_bytes(&gathering->parts, (uint32_t) request->number, reply->meta);
    }
    gathering_part_over(gathering);
}

static void ask_all(struct gathering *gathering, struct span meta)
{
    struct frontd *frontd = gathering->asker->frontd;
    struct request *part = NULL;
    unsigned cursor = 0;
    int instance = 0;
    while ((instance = neighbours_next(frontd->neighbours, &cursor)) >= 0) {
        part = gathering_part(gathering, part_done);
        part->number = PART_FRONTD;
        neighbours_ask(frontd->neighbours, (unsigned) instance, part,
                       RAILGUN__BUS_TYPE__BUS_ES_INFO, meta, NULL, INFO_TIMEOUT_MS);
    }
    part = gathering_part(gathering, part_done);
    part->number = PART_ROUTERD;
    routers_ask(frontd->routers, part, RAILGUN__BUS_TYPE__BUS_ROUTE_INFO, meta, INFO_TIMEOUT_MS);
}

static int describe_refuse(struct session *self, const struct frame_view *view, struct span name,
                           int error)
{
    char text[128];
    const struct frontd *frontd = self->frontd;
    if (error == ERR_BAD_REQUEST) {
        return session_refuse(self, view, error,
                              session_name_problem("exchange", name, text, sizeof(text)));
    }
    if (error == ERR_AGAIN) {
        bool may_come =
            loop_now_ms(frontd->loop) < frontd->started_ms + frontd->settings->catalog_wait_ms;
        return may_come ? ERR_AGAIN
                        : session_refuse(self, view, ERR_NO_QUORUM, "raftd is not reachable");
    }
    return session_refuse(self, view, error, error == ERR_NOT_FOUND ? "no such exchange" : NULL);
}

int describe_exchange(struct session *self, const struct frame_view *view, struct span name)
{
    struct frontd *frontd = self->frontd;
    struct gathering *gathering = NULL;
    LOCAL_BUF(info);
    LOCAL_BUF(meta);
    int result = info_of(frontd, self->namespace_, name, &info);
    if (result != 0) {
        return describe_refuse(self, view, name, result);
    }
    result = gathering_begin(self, view, exchange_answer, &gathering);
    if (result != 0) {
        return result;
    }
    struct buf *known = &gathering->asker->keep;
    const struct catalog_exchange *stored =
        name.size != 0 ? catalog_find_exchange(frontd->catalog, self->namespace_, name) : NULL;
    pb_append_bytes(known, EXCHANGE_INFO__NAME, name);
    if (stored != NULL) {
        VIEW_WRITE(known, exchange_info, WITH(version, stored->version), WITH(spec, stored->spec),
                   WITH(created_us, stored->created_us));
    }
    pb_append_bytes(&gathering->parts, PART_FRONTD, buf_span(&info));
    VIEW_WRITE(&meta, route_exchange, WITH(namespace_, self->namespace_), WITH(name, name));
    ask_all(gathering, buf_span(&meta));
    gathering_part_over(gathering);
    return 0;
}
