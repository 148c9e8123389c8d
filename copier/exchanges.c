/* exchanges: see the header. Must never remove an exchange or a binding, nor change what a client
 * of this site has declared. */
#include "copier/exchanges.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_reach.h"
#include "common/gateways/amqp_vhost.h"
#include "common/wire/bindings.h"

enum { FAILURES_QUIET = 5, RETRY_US = 2000000 };

/* --- one exchange --- */

/* Its two fields of an ExchangeSpec. Both are empty if AMQP does not know it. */
struct routes {
    struct span gateway, bindings;
};

static struct routes routes_of(struct span item)
{
    struct stream_spec_view spec = stream_spec_view(list_item_view(item).spec);
    return (struct routes){spec.gateway, spec.bindings};
}

static struct amqp_declared declared_of(struct span name, struct routes routes, struct buf *room)
{
    struct amqp_declared declared = amqp_declared_read(name, routes.gateway, room);
    if (declared.type.size == 0) {
        (void) amqp_exchange_implied(name, &declared); /* or it is not durable */
    }
    return declared;
}

static bool is_durable(const struct list_item_view *item)
{
    LOCAL_BUF(room);
    return declared_of(item->name, routes_of(item->encoded), &room).is_durable;
}

/* Append an ExchangeSpec with what ours lacks, if anything. Returns 0 or ERR_DIFFERS. */
static int put_lacking(struct buf *spec, struct span name, struct routes theirs, struct routes ours)
{
    LOCAL_BUF(their_room);
    LOCAL_BUF(our_room);
    LOCAL_BUF(text);
    struct amqp_declared wanted = declared_of(name, theirs, &their_room);
    struct amqp_declared stored = declared_of(name, ours, &our_room);
    if (stored.type.size != 0 && !amqp_exchange_agrees(&wanted, &stored, &text)) {
        return ERR_DIFFERS;
    }
    if (!span_equal(theirs.gateway, ours.gateway)) { /* also by a policy */
        VIEW_WRITE(spec, exchange_spec, .gateway = theirs.gateway);
    }
    buf_set(&text, ours.bindings);
    if (amqp_bindings_add(&text, theirs.bindings)) {
        VIEW_WRITE(spec, exchange_spec, .bindings = buf_span(&text));
    }
    return 0;
}

/* Send the Ensure with the spec of put_lacking. If its bindings do not fit, send the rest of the
 * spec, or else a part of the new bindings. The condition of the Ensure holds for one request only,
 * so later passes bring the remainder. */
static int update(struct rg_client *home, struct ensure_view request, struct span spec,
                  struct routes ours)
{
    LOCAL_BUF(body);
    LOCAL_BUF(room);
    struct binding_change_view part = {0};
    struct span all = exchange_spec_view(spec).bindings;
    if (spec.size == 0) {
        return 0;
    }
    request.exchange =
        all.size <= BINDINGS_REQUEST_MAX ? spec : bindings_put_spec(&room, spec, span_of(""));
    if (request.exchange.size == 0) {
        struct span lacking = span_after(all, ours.bindings.size);
        part.added = bindings_take_lines(&lacking);
        request.binding_change_view = &part;
    }
    ensure_view_write(&body, &request);
    return SITE_ASK(home, ENSURE, &body);
}

/* Ours is read after the revision, so a late request undoes no binding of a promoted site. */
static int bring(struct rg_client *home, struct span name, struct routes theirs)
{
    LOCAL_BUF(body);
    LOCAL_BUF(spec);
    struct span rest = theirs.bindings; /* the next pass brings it */
    VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_EXCHANGE, .name = name,
               .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
               WITH_MESSAGE(exchange, exchange_spec, .gateway = theirs.gateway,
                            .bindings = bindings_take_lines(&rest)));
    int result = SITE_ASK(home, ENSURE, &body);
    struct ensure_ok_view found = ensure_ok_view(result == 0 ? buf_span(&body) : span_of(""));
    if (result != 0 || found.result == RAILGUN__ENSURE_OK__RESULT__CREATED) {
        return result;
    }
    buf_reset(&body);
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_EXCHANGE, .name = name);
    result = SITE_ASK(home, DESCRIBE, &body);
    if (result != 0) {
        return result;
    }
    struct exchange_spec_view stored =
        exchange_spec_view(exchange_info_view(describe_ok_view(buf_span(&body)).exchange).spec);
    struct routes ours = {stored.gateway, stored.bindings};
    struct ensure_view request = {.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                  .name = name,
                                  .version = found.version,
                                  .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
                                  WITH(unchanged_since, found.revision)};
    result = put_lacking(&spec, name, theirs, ours);
    return result != 0 ? result : update(home, request, buf_span(&spec), ours);
}

/* --- all of them --- */

struct pass {
    struct rg_client *home;
    uint64_t until_us;
    bool has_sent;
    bool is_open; /* an exchange was changed, or has still to be */
    bool is_refused;
    struct buf missing, surplus; /* remarks */
};

static void remark_missing(struct pass *self, struct span name, const char *reason)
{
    remarks_add(&self->missing, REMARK(MISSING), AMQP_VHOST_LACKS "exchange '%.*s': %s",
                (int) name.size, (const char *) name.data, reason);
}

static void remark_surplus(struct pass *self, struct span name, const char *what)
{
    remarks_add(&self->surplus, REMARK(CHANGED), "only this site has %s '%.*s'", what,
                (int) name.size, (const char *) name.data);
}

static void compare(struct pass *self, struct span name, struct routes theirs, struct routes ours)
{
    LOCAL_BUF(text);
    int result = put_lacking(&text, name, theirs, ours);
    if (text.size != 0) {
        /* After a refusal, the mirror must report, however many more would follow. */
        bool has_time = !self->has_sent || client_now_us() < self->until_us;
        result = has_time ? bring(self->home, name, theirs) : 0;
        self->has_sent = true;
        self->is_open |= result == 0 && !self->is_refused;
        self->is_refused |= result != 0;
    }
    if (result != 0) {
        remark_missing(self, name,
                       result == ERR_DIFFERS
                           ? "this site has declared it differently: run `adminctl es delete` here"
                           : rg_last_error(NULL));
    }
    buf_set(&text, theirs.bindings);
    if (amqp_bindings_add(&text, ours.bindings)) {
        remark_surplus(self, name, "some of the bindings of exchange");
    }
}

/* Programs make exchanges for their temporary queues all the time. Those would pile up here. */
static struct amqp_reach *find_needed(struct span exchanges, struct span streams)
{
    struct amqp_reach *needed = amqp_reach_new(exchanges);
    VIEW_EACH (list_item, item, list_ok_view(streams).items) {
        if (amqp_vhost_has(&item)) {
            amqp_reach_add_queue(needed, stream_spec_view(item.spec).bindings);
        }
    }
    return needed;
}

static uint64_t sum_bindings(struct span streams)
{
    uint64_t sum = 0;
    VIEW_EACH (list_item, item, list_ok_view(streams).items) {
        sum += amqp_vhost_has(&item) ? hash_bytes(stream_spec_view(item.spec).bindings, 0) : 0;
    }
    return sum;
}

static void compare_all(struct pass *self, struct span theirs, struct span ours,
                        struct span streams)
{
    struct amqp_reach *needed = find_needed(theirs, streams);
    struct view_list items = list_ok_view(ours).items;
    struct span *all = MEM_NEW_ARRAY(items.count + 1, struct span);
    struct hash *unseen = hash_new();
    for (struct span *each = all; view_next_bytes(&items, each); each++) {
        (void) hash_put(unseen, list_item_view(*each).name, each); /* names are unique */
    }
    VIEW_EACH (list_item, item, list_ok_view(theirs).items) {
        const struct span *found = hash_remove(unseen, item.name);
        if (is_durable(&item) || amqp_reach_has(needed, item.name)) {
            compare(self, item.name, routes_of(item.encoded),
                    routes_of(found != NULL ? *found : span_of("")));
        }
    }
    VIEW_EACH (list_item, item, list_ok_view(ours).items) {
        if (hash_get(unseen, item.name) != NULL && is_durable(&item)) {
            remark_surplus(self, item.name, "the exchange");
        }
    }
    amqp_reach_destroy(&needed);
    hash_destroy(&unseen);
    mem_free(all);
}

static int list_update(struct exchanges *self, struct exchange_list *list, struct rg_client *site)
{
    LOCAL_BUF(answer);
    struct list_view request = {.kind = RAILGUN__KIND__KIND_EXCHANGE, WITH(known, list->sum)};
    int result = site_list_all(site, request, &answer);
    if (result == 0 && !list_ok_view(buf_span(&answer)).keeps_known) {
        self->is_compared = false;
        buf_set(&list->items, buf_span(&answer));
        list->sum = 0;
        VIEW_EACH (list_item, item, list_ok_view(buf_span(&answer)).items) {
            list->sum += item.mark;
        }
    }
    return result;
}

bool exchanges_turn(struct exchanges *self, const struct mirror *mirror, uint64_t until_us)
{
    struct pass pass = {.home = mirror->home, .until_us = until_us};
    struct span streams;
    int result = list_update(self, &self->theirs, mirror->type->listed(mirror->source, &streams));
    result = result == 0 ? list_update(self, &self->ours, mirror->home) : result;
    uint64_t bound_sum = sum_bindings(streams);
    self->is_compared &= bound_sum == self->bound_sum;
    self->bound_sum = bound_sum;
    if (result == 0 && self->is_compared &&
        (self->failures == 0 || client_now_us() < self->retry_us)) {
        return true;
    }
    if (result == 0) {
        compare_all(&pass, buf_span(&self->theirs.items), buf_span(&self->ours.items), streams);
    } else {
        remarks_add(&pass.missing, REMARK(MISSING),
                    AMQP_VHOST_LACKS "the exchanges cannot be listed: %s", rg_last_error(NULL));
    }
    self->failures = result != 0 || pass.is_refused ? self->failures + 1 : 0;
    self->retry_us = client_now_us() + RETRY_US;
    self->is_compared = !pass.is_open && (self->failures == 0 || self->failures > FAILURES_QUIET);
    if (self->is_compared) {
        buf_set(&self->remarks, buf_span(&pass.missing));
        buf_append(&self->remarks, buf_span(&pass.surplus));
    }
    buf_release(&pass.missing);
    buf_release(&pass.surplus);
    return self->is_compared;
}
