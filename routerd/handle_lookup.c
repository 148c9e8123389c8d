/* handle_lookup: handles RouteLookup. Routes must be up to date when they are passed to the
 * session, so they are never computed in advance. If this turn has no time for a topic, or the
 * frontd's queue has no room, the topic is answered later. */
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/wire/fields.h"
#include "common/wire/route.h"

#include "routerd/router_private.h"

enum {
    ANSWER_BYTES = 256 << 10, /* approximate; the topics that are left go into another answer */
    FOUND_PER_WORK = 32,      /* finding this many subscriptions takes as long as a lookup */
};

static bool topics_are_valid(struct view_list topics)
{
    for (struct span topic; view_next_bytes(&topics, &topic);) {
        if (topic_check(topic) != NULL) {
            return false;
        }
    }
    return topics.count <= ROUTE_TOPICS_MAX;
}

static void lookup_begin(struct router *self, const struct route_lookup_view *lookup)
{
    buf_reset(&self->answer);
    pb_append_varint(&self->answer, ROUTE_ROUTES__NUMBER, lookup->number);
}

static void lookup_send(struct router *self, struct frontd *frontd)
{
    frontd_send(self, frontd, RAILGUN__BUS_TYPE__BUS_ROUTE_ROUTES, buf_span(&self->answer), NULL);
}

/* Answer the next topics of a lookup. *done counts the topics that have been answered. Returns
 * false if some are left. */
static bool lookup_answer(struct router *self, struct frontd *frontd,
                          const struct route_lookup_view *lookup, struct exchange *exchange,
                          uint32_t *done)
{
    struct view_list topics = lookup->topics;
    uint32_t at = 0;
    bool is_open = topics.count == 0; /* a lookup without topics gets an answer, too */
    lookup_begin(self, lookup);
    for (struct span topic; view_next_bytes(&topics, &topic);) {
        if (at++ < *done) {
            continue;
        }
        uint64_t found =
            route_make(self->maker, exchange, topic, self->options.entities_max, &self->answer);
        self->work += 1 + found / FOUND_PER_WORK;
        self->counts.lookups++;
        is_open = true;
        *done += 1;
        if (self->answer.size >= ANSWER_BYTES) {
            lookup_send(self, frontd);
            lookup_begin(self, lookup);
            is_open = false;
        }
        if (*done < topics.count && (!frontd_has_room(frontd) || router_has_worked_enough(self))) {
            break;
        }
    }
    if (is_open) {
        lookup_send(self, frontd);
    }
    if (self->answer.capacity > 8 * (size_t) ANSWER_BYTES) {
        buf_release(&self->answer);
    }
    return *done == topics.count;
}

int handle_lookup(struct router *self, struct frontd *frontd, struct span meta, uint32_t *done,
                  bool *ret_is_whole)
{
    struct route_lookup_view lookup;
    struct route_exchange_view named;
    uint64_t begin_us = self->out.clock_us != NULL ? self->out.clock_us(self->out.ud) : 0;
    if (route_lookup_view_check(meta, &lookup) != 0 ||
        handle_read_exchange(lookup.exchange, &named) != 0 || !topics_are_valid(lookup.topics)) {
        return ERR_PROTOCOL;
    }
    struct exchange *exchange = exchanges_find(self->exchanges, named.namespace_, named.name);
    *ret_is_whole = lookup_answer(self, frontd, &lookup, exchange, done);
    if (self->out.clock_us != NULL) {
        uint64_t took_us = self->out.clock_us(self->out.ud) - begin_us;
        self->counts.lookup_us += took_us;
        self->counts.lookup_us_max = max_u64(self->counts.lookup_us_max, took_us);
    }
    return 0;
}
