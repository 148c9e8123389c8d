/* routing: see the header. Must never change an exchange that exists. */
#include "adminctl/backup/routing.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/amqp_reach.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/long_bindings.h"
#include "adminctl/spec/stored.h"

struct amqp_declared routing_queue_of(const struct backup *backup, struct buf *packed,
                                      struct buf *room)
{
    struct amqp_declared queue;
    scan_pack(packed, &backup->spec->base);
    return amqp_queue_read(span_of(backup->name), buf_span(packed), room, &queue)
               ? queue
               : (struct amqp_declared){0};
}

/* --- saving --- */

/* Add to the backup those of `exchanges`, a ListOk, that its stream needs. */
static void keep_related(struct backup *backup, struct span exchanges)
{
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    struct amqp_declared queue = routing_queue_of(backup, &packed, &room);
    struct amqp_reach *related = amqp_reach_new(exchanges);
    amqp_reach_add_exchange(related, amqp_queue_dead_exchange(&queue));
    amqp_reach_add_queue(related, span_or_empty(backup->spec->bindings));
    VIEW_EACH (list_item, item, list_ok_view(exchanges).items) {
        if (amqp_reach_has(related, item.name)) {
            pb_append_bytes(&backup->exchanges, LIST_OK__ITEMS, item.encoded);
        }
    }
    amqp_reach_destroy(&related);
}

int routing_save(struct ctl *ctl, struct backup *backup)
{
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                             WITH(known, 0)};
    bool is_relay = amqp_is_relay(span_of(backup->name), span_or_empty(backup->spec->gateway));
    LOCAL_BUF(listed);
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    struct amqp_declared queue = routing_queue_of(backup, &packed, &room);
    if (!is_relay && amqp_queue_dead_exchange(&queue).size == 0 &&
        span_or_empty(backup->spec->bindings).size == 0) {
        return 0;
    }
    if (ASK_QUIETLY(ctl, &request, NULL, NULL) == ERR_DENIED) {
        return ctl_refuse(
            ERR_DENIED,
            "the backup of '%s' needs its exchanges, but some exchanges are hidden "
            "from this user. Give the user the rule 'allow sub stream:" AMQP_RELAY_STREAM
            "', and no deny rule for an exchange",
            backup->name);
    }
    int result = namespaces_fetch(ctl, &request, "list the exchanges",
                                  is_relay ? &backup->exchanges : &listed);
    keep_related(backup, buf_span(&listed));
    return result;
}

/* --- restoring --- */

int routing_restore(struct ctl *ctl, const struct backup *backup)
{
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    LOCAL_BUF(all);
    struct amqp_declared queue = routing_queue_of(backup, &packed, &room);
    bool needs_relay = backup->spec->queue && amqp_queue_needs_relay(&queue);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&backup->exchanges)).items) {
        struct stream_spec_view spec = stream_spec_view(item.spec);
        struct amqp_declared exchange = amqp_declared_read(item.name, spec.gateway, &room);
        needs_relay |= amqp_exchange_delays(&exchange) || exchange.is_auto_delete;
        VIEW_WRITE(&all, ensure_all,
                   WITH_MESSAGE(ensures, ensure, .kind = RAILGUN__KIND__KIND_EXCHANGE,
                                .name = item.name, .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
                                WITH_MESSAGE(exchange, exchange_spec, .gateway = spec.gateway,
                                             .bindings = spec.bindings)));
    }
    LOCAL_MESSAGE(Railgun__DescribeOk, relay);
    needs_relay &= span_or_empty(backup->spec->copy_of).size == 0; /* or its mirror brings it */
    relay = needs_relay ? stored_peek(ctl, AMQP_RELAY_STREAM, NULL) : NULL;
    if (needs_relay && relay == NULL) {
        amqp_relay_put_ensures(&all);
    }
    LOCAL_MESSAGE(Railgun__EnsureAll, request);
    if (SCAN_UNPACK(buf_span(&all), railgun__ensure_all, &request) != 0) {
        return ctl_refuse(ERR_BAD_FORMAT, "the exchanges of the backup are malformed");
    }
    int result = 0;
    for (size_t i = 0; result == 0 && i < request->n_ensures; i++) {
        const Railgun__Ensure *ensure = request->ensures[i];
        result = long_bindings_ensure(
            ctl, ensure,
            STR_FORMAT(320, "create '%.255s' for the stream's routing", or_empty(ensure->name)),
            NULL);
    }
    return result;
}

/* Put the new name into the note that the queue's group adds to its dead letters. */
static void rename_in_note(struct backup *backup, const char *stream)
{
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    LOCAL_BUF(name);
    LOCAL_BUF(group);
    struct amqp_declared queue = routing_queue_of(backup, &packed, &room);
    amqp_name_decode(&name, span_of(stream), span_of(""));
    queue.name = buf_span(&name);
    amqp_queue_put_group(&group, &queue);
    struct span note = dlq_spec_view(group_spec_view(buf_span(&group)).dlq).note;
    for (size_t i = 0; note.size != 0 && i < backup->group_count; i++) {
        const Railgun__GroupSpec *spec = backup->groups[i].spec;
        if (spec->queue && spec->dlq != NULL) {
            mem_free(spec->dlq->note);
            spec->dlq->note = mem_text(note.data, note.size);
        }
    }
}

void routing_rename(struct ctl *ctl, struct backup *backup, const char *stream)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, original);
    rename_in_note(backup, stream);
    original = span_or_empty(backup->spec->bindings).size != 0
                   ? stored_peek(ctl, backup->name, NULL)
                   : NULL;
    if (original != NULL) {
        ctl_note("stream '%s' gets no bindings, because '%s' exists", stream, backup->name);
        MEM_FREE(backup->spec->bindings);
    }
}
