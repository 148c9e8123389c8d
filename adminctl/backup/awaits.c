/* awaits: see the header. Must never end a hold while a stream that it awaits is missing, unless
 * the operator says so. */
#include "adminctl/backup/awaits.h"

#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/amqp_show.h"
#include "common/wire/client.view.h"
#include "common/wire/hold.h"

#include "adminctl/backup/routing.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"

enum {
    AWAITS_BYTES_MAX = 255 << 10
}; /* the limit of the setting, less room for the relay's name */

/* --- lists --- */

/* Append a ListOk. */
static int list_streams(struct ctl *ctl, struct buf *out)
{
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                             WITH(routes, true)};
    return namespaces_fetch(ctl, &request, "list the queues", out);
}

static int list_exchanges(struct ctl *ctl, struct buf *out)
{
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                             WITH(known, 0)};
    return namespaces_fetch(ctl, &request, "list the exchanges", out);
}

static void append_line(struct buf *out, struct span line)
{
    buf_append_text(out, out->size != 0 ? "\n" : "");
    buf_append(out, line);
}

/* Add a copy of the name to a set. Returns false if it was there, or is empty. */
static bool set_add(struct hash *set, struct span name)
{
    if (name.size == 0 || hash_get(set, name) != NULL) {
        return false;
    }
    char *copy = mem_text(name.data, name.size);
    return hash_put(set, span_make(copy, name.size), copy) == 0;
}

/* --- what a stream feeds --- */

static bool is_relay(const char *stream, const struct backup *backup)
{
    return amqp_is_relay(span_of(stream), span_or_empty(backup->spec->gateway));
}

static bool is_bound_to(struct span bindings, const struct hash *exchanges)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; amqp_binding_next(&bindings, &room, &binding);) {
        if (hash_get(exchanges, binding.source) != NULL) {
            return true;
        }
    }
    return false;
}

/* Add the exchanges to which those in the set may pass a message. */
static void add_reachable(struct hash *set, struct span exchanges)
{
    LOCAL_BUF(room);
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        VIEW_EACH (list_item, item, list_ok_view(exchanges).items) {
            struct stream_spec_view spec = stream_spec_view(item.spec);
            struct amqp_declared exchange = amqp_declared_read(item.name, spec.gateway, &room);
            if (hash_get(set, exchange.name) != NULL) {
                has_grown |= set_add(set, amqp_exchange_alternate(&exchange));
            } else if (is_bound_to(spec.bindings, set)) {
                has_grown |= set_add(set, exchange.name);
            }
        }
    }
}

static void add_queue(struct hash *queues, struct span name)
{
    LOCAL_BUF(native);
    if (name.size != 0) {
        amqp_name_encode(&native, name);
        (void) set_add(queues, buf_span(&native)); /* it may be there */
    }
}

/* The default exchange takes a letter to the queue that its key names. Without a key of the queue,
 * a letter keeps the one by which it has come. */
static void add_named_queues(struct hash *queues, const struct amqp_declared *queue,
                             struct span bindings)
{
    LOCAL_BUF(room);
    struct span key = amqp_queue_dead_key(queue);
    add_queue(queues, key);
    for (struct amqp_binding each;
         key.data == NULL && amqp_binding_next(&bindings, &room, &each);) {
        add_queue(queues, each.key);
    }
}

int awaits_save(struct ctl *ctl, struct backup *backup)
{
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    LOCAL_BUF(streams);
    LOCAL_BUF(listed);
    struct amqp_declared queue = routing_queue_of(backup, &packed, &room);
    struct span dead_exchange = amqp_queue_dead_exchange(&queue);
    bool feeds_all = is_relay(backup->name, backup);
    backup->has_feeds = feeds_all || dead_exchange.data != NULL;
    int result = backup->has_feeds ? list_streams(ctl, &streams) : 0;
    result = result == 0 && dead_exchange.size != 0 ? list_exchanges(ctl, &listed) : result;
    struct hash *exchanges = hash_new();
    struct hash *queues = hash_new();
    if (set_add(exchanges, dead_exchange)) {
        add_reachable(exchanges, buf_span(&listed));
    } else if (dead_exchange.data != NULL) {
        add_named_queues(queues, &queue, span_or_empty(backup->spec->bindings));
    }
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&streams)).items) {
        struct stream_spec_view spec = stream_spec_view(item.spec);
        bool is_fed = feeds_all ? spec.queue || spec.bindings.size != 0
                                : hash_get(queues, item.name) != NULL ||
                                      is_bound_to(spec.bindings, exchanges);
        if (is_fed && !spec.transient && !span_is(item.name, backup->name)) {
            append_line(&backup->feeds, item.name);
        }
    }
    hash_destroy_all(&exchanges);
    hash_destroy_all(&queues);
    return result;
}

/* --- the streams that are here --- */

struct present {
    struct buf listed;
    struct hash *names; /* a set */
};

static bool is_back(void *ud, struct span name)
{
    const struct present *self = ud;
    return hash_get(self->names, name) != NULL;
}

/* A relay that is on hold does not count as back. Release it in any case. */
static int present_read(struct ctl *ctl, struct present *self)
{
    int result = list_streams(ctl, &self->listed);
    self->names = hash_new();
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->listed)).items) {
        if (!span_is(item.name, AMQP_RELAY_STREAM) ||
            stream_spec_view(item.spec).awaits.size == 0) {
            (void) hash_put(self->names, item.name, self); /* names are unique */
        }
    }
    return result;
}

static void present_release(struct present *self)
{
    hash_destroy(&self->names);
    buf_release(&self->listed);
}

/* Zeroed if there is none. */
static struct list_item_view held_relay(const struct present *self)
{
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&self->listed)).items) {
        if (span_is(item.name, AMQP_RELAY_STREAM) && stream_spec_view(item.spec).awaits.size != 0) {
            return item;
        }
    }
    return (struct list_item_view){0};
}

/* --- beginning --- */

static bool takes_part(const struct restoring *part)
{
    const Railgun__StreamSpec *spec = part->backup.spec;
    bool stays_copy = span_or_empty(spec->copy_of).size != 0 &&
                      strcmp(part->stream, part->backup.name) == 0; /* it is still anyway */
    return !stays_copy && (spec->queue || span_or_empty(spec->bindings).size != 0 ||
                           is_relay(part->stream, &part->backup));
}

static bool has_messages(const struct restoring *part)
{
    const struct backup *backup = &part->backup;
    return backup->first_offset + backup->removed != backup->next_offset ||
           (part->timers != NULL && part->timers->backup.timers != 0);
}

/* A file of version 0.5.0 does not say what its queue feeds. */
static void guess_feeds(const struct restoring *part, struct buf *out)
{
    LOCAL_BUF(packed);
    LOCAL_BUF(room);
    struct amqp_declared queue = routing_queue_of(&part->backup, &packed, &room);
    struct span exchange = amqp_queue_dead_exchange(&queue);
    struct span key = amqp_queue_dead_key(&queue);
    if (exchange.data != NULL && exchange.size == 0 && key.size != 0) {
        amqp_name_encode(out, key);
    } else if (exchange.data != NULL && has_messages(part)) {
        buf_append_text(out, AWAITS_OPERATOR);
    }
}

int awaits_prepare(struct restoring *part)
{
    struct backup *backup = &part->backup;
    struct present present = {0};
    LOCAL_BUF(awaits);
    MEM_FREE(backup->spec->awaits);
    if (!takes_part(part)) {
        return 0;
    }
    if (!backup->has_feeds) {
        guess_feeds(part, &backup->feeds);
    }
    int result = present_read(part->from->ctl, &present);
    awaits_put_open(&awaits, buf_span(&backup->feeds), is_back, &present);
    /* The relay's messages may be for queues that were declared after its backup. */
    if ((is_relay(part->stream, backup) && has_messages(part)) || awaits.size > AWAITS_BYTES_MAX) {
        buf_set(&awaits, span_of(AWAITS_OPERATOR));
    }
    if (held_relay(&present).has_name) {
        append_line(&awaits, span_of(AMQP_RELAY_STREAM));
    }
    backup->spec->awaits = awaits.size != 0 ? mem_text(awaits.data, awaits.size) : NULL;
    present_release(&present);
    return result;
}

/* --- ending --- */

static int end_hold(struct ctl *ctl, const struct list_item_view *item)
{
    const char *name =
        STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) item->name.size, item->name.data);
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .awaits = borrowed("")};
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               WITH(version, item->version),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY),
                               .name = borrowed(name),
                               .stream = &spec};
    return ASK(ctl, &request, STR_FORMAT(320, "end the hold of stream '%s'", name), NULL);
}

static void warn(const struct ctl *ctl, size_t count, struct span awaits)
{
    struct span name = str_take(&awaits, '\n');
    LOCAL_BUF(until);
    if (!span_is(name, AWAITS_OPERATOR)) {
        const struct amqp_shown queue = {
            .native = STR_FORMAT(NAME_SIZE_MAX + 1, "%.*s", (int) name.size, name.data),
            .is_queue = true};
        buf_append_text(&until, "Restore the missing queues, such as '");
        amqp_show_name(&until, &queue);
        buf_append_text(&until, "'. ");
    }
    ctl_note("warning: %zu %s on hold: nothing expires there, and dead letters wait. "
             "%sWhen no more files follow, run: %s",
             count, count == 1 ? "stream is" : "streams are", buf_text(&until),
             HINT("adminctl group resume %s %s %-s", AMQP_RELAY_STREAM, AMQP_RELAY_GROUP,
                  HINT_NAMESPACE(ctl->namespace_)));
}

int awaits_finish(const struct restoring *part)
{
    struct ctl *ctl = part->from->ctl;
    struct present present = {0};
    LOCAL_BUF(first);
    size_t left = 0;
    if (!takes_part(part)) {
        return 0;
    }
    int result = present_read(ctl, &present);
    struct list_item_view relay = held_relay(&present);
    awaits_put_open(&first, stream_spec_view(relay.spec).awaits, is_back, &present);
    if (relay.has_name && first.size == 0) {
        (void) hash_put(present.names, relay.name, &present); /* it was left out */
    }
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&present.listed)).items) {
        struct span awaits = stream_spec_view(item.spec).awaits;
        LOCAL_BUF(open);
        awaits_put_open(&open, awaits, is_back, &present);
        if (open.size != 0 && item.timers_of.size == 0) {
            left++;
            buf_append(&first, first.size == 0 ? buf_span(&open) : span_of(""));
        } else if (result == 0 && awaits.size != 0 && open.size == 0) {
            result = end_hold(ctl, &item);
        }
    }
    if (result == 0 && left != 0) {
        warn(ctl, left, buf_span(&first));
    }
    present_release(&present);
    return result;
}

int awaits_end_all(struct ctl *ctl, size_t *count)
{
    LOCAL_BUF(listed);
    int result = list_streams(ctl, &listed);
    VIEW_EACH (list_item, item, list_ok_view(buf_span(&listed)).items) {
        if (result == 0 && stream_spec_view(item.spec).awaits.size != 0) {
            result = end_hold(ctl, &item);
            ++*count;
        }
    }
    return result;
}
