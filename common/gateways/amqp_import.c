/* amqp_import: see the header. Must keep the bindings that clients have made, also while it
 * runs. */
#include "common/gateways/amqp_import.h"

#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_exchange.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_policy.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/bindings.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/settings.h"

enum { BATCH_THINGS_MAX = 4000, BATCH_BYTES_MAX = 2 << 20 };

/* A queue or an exchange that the file names, or that a policy may change. */
struct thing {
    struct list link;
    struct buf native;
    const char *name;   /* NULL: the file does not name it */
    const json_t *item; /* NULL: the file does not declare it */
    struct buf lines;   /* its bindings in the file */
    bool is_exchange;
    bool is_source;   /* of a binding */
    struct buf spec;  /* the stored one */
    uint64_t version; /* 0: it is not stored */
};

struct import_vhost {
    struct definitions *file;
    struct import_store store;
    const struct amqp_policy *removed_policy;
    bool has_begun;
    const char *name;
    const json_t *items;
    struct hash *by_name[2]; /* queues and exchanges, by their native names */
    struct list things;
    struct buf policies; /* the relay's `gateway` */
    struct amqp_policies *matcher;
    struct buf batch; /* an EnsureAll */
    size_t batch_things;
    bool batch_has_relay;
};

static struct part part_of(const struct import_vhost *self, bool is_exchange, const char *name)
{
    return (struct part){is_exchange ? "exchange" : "queue", name, self->name};
}

/* --- collecting --- */

static struct thing *thing_of(struct import_vhost *self, bool is_exchange, struct span native)
{
    struct thing *thing = hash_get(self->by_name[is_exchange], native);
    if (thing == NULL) {
        thing = MEM_NEW(struct thing);
        thing->is_exchange = is_exchange;
        buf_set(&thing->native, native);
        (void) hash_put(self->by_name[is_exchange], span_of(buf_text(&thing->native)),
                        thing); /* it is new */
        list_push_back(&self->things, &thing->link);
    }
    return thing;
}

static struct thing *thing_named(struct import_vhost *self, bool is_exchange, const char *name)
{
    LOCAL_BUF(native);
    amqp_name_encode(&native, span_of(name));
    struct thing *thing = thing_of(self, is_exchange, buf_span(&native));
    thing->name = name;
    return thing;
}

static void collect_declared(struct import_vhost *self, bool is_exchange)
{
    ITEM_EACH (item, self->items, is_exchange ? "exchanges" : "queues") {
        const char *name = item_text(item, "name");
        if (is_exchange && span_begins_with(span_of(name), span_of("amq."))) {
            continue; /* RabbitMQ's own */
        }
        struct thing *thing = thing_named(self, is_exchange, name);
        if (thing->item != NULL && !json_equal(thing->item, item)) {
            definitions_refuse(self->file, part_of(self, is_exchange, name),
                               "'%s' comes twice, with different settings", name);
        }
        thing->item = item;
    }
}

static struct amqp_declared declared_in_file(const struct import_vhost *self,
                                             const struct thing *thing, struct buf *room)
{
    struct span type = span_of(item_text(thing->item, "type"));
    bool has_type =
        amqp_table_find(item_table(thing->item, "arguments", room), span_of("x-queue-type")).type !=
        0;
    if (!thing->is_exchange && !has_type && type.size != 0 && !span_is(type, "classic")) {
        amqp_put_text_field(room, "x-queue-type", type);
    }
    return (struct amqp_declared){
        .name = span_of(thing->name),
        .vhost = span_of(self->name),
        .type = thing->is_exchange ? type : span_of(""),
        .arguments = buf_span(room),
        .is_exchange = thing->is_exchange,
        .is_durable = item_flag(thing->item, "durable", true),
        .is_auto_delete = item_flag(thing->item, "auto_delete", false),
        .is_internal = thing->is_exchange && item_flag(thing->item, "internal", false),
    };
}

/* If the store fails, the later step for this exchange reports that. */
static void read_stored_exchange(const struct import_vhost *self, struct thing *thing,
                                 struct buf *room, struct amqp_declared *ret_exchange)
{
    if (!thing->is_source) { /* it has the first binding */
        (void) self->store.find(self->store.ud, RAILGUN__KIND__KIND_EXCHANGE,
                                buf_text(&thing->native), &thing->spec, &thing->version);
    }
    (void) amqp_exchange_read(buf_span(&thing->native), buf_span(&thing->spec), room,
                              ret_exchange); /* else it has no type */
}

static void collect_binding(struct import_vhost *self, const json_t *item)
{
    LOCAL_BUF(arguments);
    LOCAL_BUF(room);
    LOCAL_BUF(problem);
    bool is_exchange = strcmp(item_text(item, "destination_type"), "exchange") == 0;
    const struct part from = part_of(self, true, item_text(item, "source"));
    const struct part to = part_of(self, is_exchange, item_text(item, "destination"));
    const struct amqp_binding binding = {span_of(from.name),
                                         span_of(item_text(item, "routing_key")),
                                         item_table(item, "arguments", &arguments)};
    if (definitions_skip(self->file, from) + definitions_skip(self->file, to) != 0) {
        return;
    }
    struct thing *source = thing_named(self, true, from.name);
    struct thing *destination = thing_named(self, is_exchange, to.name);
    struct amqp_declared exchange = declared_in_file(self, source, &room);
    (void) amqp_exchange_implied(binding.source, &exchange); /* the file lacks amq.match */
    if (exchange.type.size == 0) {
        read_stored_exchange(self, source, &room, &exchange);
    }
    if (!amqp_exchange_check_binding(&exchange, &binding, &problem)) {
        definitions_refuse(self->file, to, "a binding of '%s': %s", to.name, buf_text(&problem));
    }
    source->is_source = true;
    amqp_binding_put(&destination->lines, &binding);
    buf_append_byte(&destination->lines, '\n');
}

static int collect_stored(struct import_vhost *self, bool is_exchange)
{
    LOCAL_BUF(names);
    if (is_exchange) {
        buf_append_text(&names, "amq.direct\namq.fanout\namq.topic\namq.headers\namq.match\n");
    }
    int result = self->store.list(
        self->store.ud, is_exchange ? RAILGUN__KIND__KIND_EXCHANGE : RAILGUN__KIND__KIND_STREAM,
        &names);
    for (struct span rest = buf_span(&names); rest.size != 0;) {
        (void) thing_of(self, is_exchange, str_take(&rest, '\n')); /* it is in the list now */
    }
    return result;
}

/* --- requests --- */

static void batch_need_relay(struct import_vhost *self)
{
    if (!self->batch_has_relay) {
        amqp_relay_put_ensures(&self->batch);
    }
    self->batch_has_relay = true;
}

/* `ensure.version` is 0 to create an object, or to change only its routes. */
static void batch_add(struct import_vhost *self, bool is_stored, struct ensure_view ensure)
{
    ensure.unchanged_since = is_stored ? self->store.revision : 0;
    VIEW_WRITE(&self->batch, ensure_all, .ensures_view = &ensure);
}

static void batch_end(struct import_vhost *self)
{
    if (self->batch.size != 0) {
        self->file->events->add(self->file->ud, self->name, buf_span(&self->batch));
    }
    buf_reset(&self->batch);
    self->batch_things = 0;
    self->batch_has_relay = false;
}

/* A part of the kind "parameter" is an operator policy. */
static void plan_policy(struct import_vhost *self, struct part part, const json_t *item)
{
    LOCAL_BUF(definition);
    LOCAL_BUF(text);
    const char *apply_to = item_text(item, "apply-to");
    const struct amqp_policy policy = {span_of(part.name),
                                       span_of(item_text(item, "pattern")),
                                       span_of(apply_to[0] != '\0' ? apply_to : "all"),
                                       json_integer_value(json_object_get(item, "priority")),
                                       item_table(item, "definition", &definition),
                                       strcmp(part.kind, "parameter") == 0};
    if (definitions_skip(self->file, part) || !amqp_policy_check(&policy, &text)) {
        definitions_refuse(self->file, part, "policy '%s': %s", part.name, buf_text(&text));
        return;
    }
    buf_set(&text, buf_span(&self->policies));
    amqp_policy_set(&text, &policy);
    if (text.size > SPEC_STREAM_GATEWAY_LIMIT) {
        definitions_refuse(self->file, part, "policy '%s': the policies of a vhost may have 8 KiB",
                           part.name);
        return;
    }
    bool is_added = span_begins_with(buf_span(&text), buf_span(&self->policies)) &&
                    text.size > self->policies.size &&
                    (self->policies.size == 0 || text.data[self->policies.size] == '\n');
    definitions_note(self->file, part,
                     is_added                                                 ? IMPORT_CREATE
                     : span_equal(buf_span(&text), buf_span(&self->policies)) ? IMPORT_KEEP
                                                                              : IMPORT_UPDATE);
    buf_set(&self->policies, buf_span(&text));
}

/* RabbitMQ exports the definition of an operator policy as a list of pairs. */
static json_t *with_definition_as_object(const json_t *policy)
{
    json_t *copy = json_deep_copy(policy);
    json_auto_t *definition = json_object();
    ITEM_EACH (pair, policy, "definition") {
        if (json_object_set(definition, json_string_value(json_array_get(pair, 0)),
                            json_array_get(pair, 1)) != 0) {
            return copy; /* the check of its fields refuses it */
        }
    }
    if (json_object_size(definition) != 0) {
        (void) json_object_set(copy, "definition", definition); /* needs only memory */
    }
    return copy;
}

static void plan_parameter(struct import_vhost *self, const json_t *item)
{
    LOCAL_BUF(problem);
    const struct part part = {"parameter", item_text(item, "name"), self->name};
    const char *component = item_text(item, "component");
    json_auto_t *policy = with_definition_as_object(json_object_get(item, "value"));
    if (strcmp(component, "operator_policy") != 0) {
        definitions_refuse(self->file, part, "the %s '%s'" AMQP_UNSUPPORTED, component, part.name);
    } else if (!item_check(policy, "pattern definition", "apply-to priority", &problem)) {
        definitions_refuse(self->file, part, "policy '%s': %s", part.name, buf_text(&problem));
    } else {
        plan_policy(self, part, policy);
    }
}

static void plan_default_type(struct import_vhost *self, const json_t *item)
{
    LOCAL_BUF(text);
    const struct part part = {"parameter", "default_queue_type", self->name};
    const char *type = item_text(
        json_object_get(item, part.name) != NULL ? item : json_object_get(item, "metadata"),
        part.name);
    type = type[0] != '\0' ? type : item_text(item, "defaultqueuetype"); /* RabbitMQ takes both */
    bool is_quorum = text_is_among(span_of(type), "quorum rabbit_quorum_queue");
    if (type[0] == '\0' || strcmp(type, "undefined") == 0) {
        return;
    }
    if (!is_quorum && !text_is_among(span_of(type), "classic rabbit_classic_queue")) {
        definitions_refuse(self->file, part, "the default queue type '%s'" AMQP_UNSUPPORTED, type);
        return;
    }
    buf_set(&text, buf_span(&self->policies));
    amqp_default_type_set(&text, is_quorum);
    if (!span_equal(buf_span(&text), buf_span(&self->policies)) &&
        !definitions_skip(self->file, part)) {
        definitions_note(self->file, part, is_quorum ? IMPORT_CREATE : IMPORT_UPDATE);
        buf_set(&self->policies, buf_span(&text));
    }
}

static int plan_policies(struct import_vhost *self)
{
    LOCAL_BUF(relay);
    uint64_t version = 0;
    int result = self->store.find(self->store.ud, RAILGUN__KIND__KIND_STREAM, AMQP_RELAY_STREAM,
                                  &relay, &version);
    if (result != 0) {
        return result;
    }
    struct span stored =
        version != 0 ? stream_spec_view(buf_span(&relay)).gateway : span_of(AMQP_RELAY_MARK);
    buf_set(&self->policies, stored);
    if (version == 0 && json_object_get(self->items, "vhosts") != NULL &&
        strcmp(self->name, "/") != 0) { /* an empty namespace would not be listed as a vhost */
        definitions_note(self->file, (struct part){"vhost", self->name, NULL}, IMPORT_CREATE);
        batch_need_relay(self);
    }
    if (self->removed_policy != NULL) {
        amqp_policy_remove(&self->policies, self->removed_policy);
    }
    ITEM_EACH (item, self->items, "vhosts") {
        plan_default_type(self, item);
    }
    ITEM_EACH (item, self->items, "policies") {
        plan_policy(self, (struct part){"policy", item_text(item, "name"), self->name}, item);
    }
    ITEM_EACH (item, self->items, "parameters") {
        plan_parameter(self, item);
    }
    if (!span_equal(stored, buf_span(&self->policies))) {
        batch_need_relay(self);
        batch_add(self, version != 0,
                  (struct ensure_view){
                      .kind = RAILGUN__KIND__KIND_STREAM,
                      .name = span_of(AMQP_RELAY_STREAM),
                      .version = (version != 0 ? version : 1) + 1,
                      WITH_MESSAGE(stream, stream_spec, .gateway = buf_span(&self->policies))});
    }
    return 0;
}

/* These two get the new `bindings` as a specification; it is empty if they stay. */
static void put_exchange(struct import_vhost *self, const struct thing *thing,
                         struct amqp_declared exchange, struct buf *spec)
{
    LOCAL_BUF(own);
    exchange.binds += exchange.is_auto_delete && thing->is_source && exchange.binds == 0;
    amqp_exchange_put_spec(&own, &exchange);
    bool is_implied = thing->version == 0 && thing->item == NULL &&
                      amqp_exchange_alternate(&exchange).data == NULL;
    if (spec->size == 0 &&
        (is_implied || span_equal(exchange_spec_view(buf_span(&own)).gateway,
                                  exchange_spec_view(buf_span(&thing->spec)).gateway))) {
        return;
    }
    buf_append(spec, buf_span(&own));
    if (amqp_exchange_delays(&exchange)) {
        batch_need_relay(self);
    }
    if (thing->version == 0) { /* with only routes, it would overwrite one that has just come */
        VIEW_WRITE(spec, exchange_spec, .has_description = true);
    }
    batch_add(self, thing->version != 0,
              (struct ensure_view){.kind = RAILGUN__KIND__KIND_EXCHANGE,
                                   .name = buf_span(&thing->native),
                                   .exchange = buf_span(spec)});
}

/* `queue` is NULL for a stream that is only bound. */
static int put_queue(struct import_vhost *self, struct thing *thing,
                     const struct amqp_declared *queue, struct buf *spec)
{
    LOCAL_BUF(own);
    LOCAL_BUF(of_group);
    LOCAL_BUF(stored_group);
    uint64_t group_version = 0;
    bool is_stored = thing->version != 0;
    struct ensure_view ensure = {.kind = RAILGUN__KIND__KIND_STREAM,
                                 .name = buf_span(&thing->native),
                                 .stream = buf_span(spec)};
    if (queue != NULL) {
        amqp_queue_put_stream(&own, queue);
    }
    if (queue == NULL || span_equal(stream_spec_view(buf_span(&own)).gateway,
                                    stream_spec_view(buf_span(&thing->spec)).gateway)) {
        if (spec->size != 0) {
            batch_add(self, is_stored, ensure);
        }
        return 0;
    }
    int result = is_stored
                     ? self->store.find(self->store.ud, RAILGUN__KIND__KIND_GROUP,
                                        buf_text(&thing->native), &stored_group, &group_version)
                     : 0;
    if (amqp_queue_needs_relay(queue)) {
        batch_need_relay(self);
    }
    buf_append(spec, buf_span(&own));
    ensure.stream = buf_span(spec);
    ensure.version = thing->version + is_stored;
    ensure.allow_data_loss = is_stored; /* a queue's limits only refuse new messages */
    batch_add(self, is_stored, ensure);
    amqp_queue_put_group(&of_group, queue);
    if (group_version == 0) {
        amqp_queue_put_new_group(&of_group, queue);
    }
    batch_add(self, is_stored,
              (struct ensure_view){.kind = RAILGUN__KIND__KIND_GROUP,
                                   .name = ensure.name,
                                   .group = span_of(AMQP_GROUP),
                                   .version = group_version != 0 ? group_version + 1 : 0,
                                   .group_spec = buf_span(&of_group)});
    return result;
}

/* --- one thing --- */

/* A queue without a type gets the vhost's default, unless it is stored as a classic queue. */
static struct amqp_declared with_default_type(const struct import_vhost *self,
                                              const struct thing *thing,
                                              const struct amqp_declared *stored, struct buf *room)
{
    LOCAL_BUF(arguments);
    struct amqp_declared wanted = declared_in_file(self, thing, room);
    if (!thing->is_exchange && item_text(thing->item, "type")[0] == '\0' &&
        (stored == NULL || amqp_queue_is_quorum(stored))) {
        buf_set(&arguments, wanted.arguments);
        wanted.arguments = buf_span(&arguments);
        amqp_default_type_apply(buf_span(&self->policies), &wanted, room);
        wanted.arguments = buf_span(room);
    }
    return wanted;
}

/* Find what it is to be, without its policy. Returns false if it is nothing of AMQP's. */
static bool settle(const struct import_vhost *self, struct thing *thing, struct buf *room,
                   struct amqp_declared *ret_declared, struct buf *problem)
{
    LOCAL_BUF(arguments);
    bool exists = (thing->is_exchange ? amqp_exchange_read : amqp_queue_read)(
        buf_span(&thing->native), buf_span(&thing->spec), room, ret_declared);
    bool is_other_stream = !exists && !thing->is_exchange && thing->version != 0;
    if (thing->item == NULL) {
        bool is_missing = !exists && !is_other_stream && thing->name != NULL;
        if (is_missing && thing->is_exchange) {
            buf_append_text(problem, "it has a binding, but is neither here nor in the file. Only "
                                     "the management API exports internal exchanges");
        } else if (is_missing) {
            buf_reset(&thing->lines);
            definitions_remark(self->file,
                               STR_FORMAT(400,
                                          "the bindings of queue '%s' are left out: it is not in "
                                          "the file, so it was probably exclusive",
                                          thing->name));
        }
        return exists;
    }
    if (is_other_stream || ret_declared->owner.size != 0) {
        buf_append_text(problem, "another stream, or an exclusive queue, has this name");
    } else if (exists) {
        const struct amqp_declared wanted =
            with_default_type(self, thing, ret_declared, &arguments);
        (void) (thing->is_exchange ? amqp_exchange_agrees : amqp_queue_agrees)(
            &wanted, ret_declared, problem); /* `problem` tells */
    } else {
        buf_reset(room);
        *ret_declared = with_default_type(self, thing, NULL, room);
    }
    return true;
}

/* Append the field `bindings` to a specification, if the file adds any. `later` gets the new lines
 * that do not fit into that field. */
static void put_bindings(const struct thing *thing, struct buf *spec, struct buf *later)
{
    LOCAL_BUF(lines);
    struct span stored = thing->is_exchange ? exchange_spec_view(buf_span(&thing->spec)).bindings
                                            : stream_spec_view(buf_span(&thing->spec)).bindings;
    if (thing->lines.size == 0) {
        return;
    }
    buf_set(&lines, stored);
    if (!amqp_bindings_add(&lines, buf_span(&thing->lines))) {
        return;
    }
    struct span rest = buf_span(&lines);
    struct span first = bindings_take_lines(&rest);
    if (first.size <= stored.size) {
        buf_set(later, span_after(buf_span(&lines), stored.size));
        return;
    }
    pb_append_bytes(spec, thing->is_exchange ? EXCHANGE_SPEC__BINDINGS : STREAM_SPEC__BINDINGS,
                    first);
    buf_set(later, rest);
}

/* Add the lines in parts, each of which ends a batch: see import_can_be_tried. */
static void batch_add_lines(struct import_vhost *self, const struct thing *thing, struct span lines)
{
    while (lines.size != 0) {
        batch_add(self, false,
                  (struct ensure_view){.kind = thing->is_exchange ? RAILGUN__KIND__KIND_EXCHANGE
                                                                  : RAILGUN__KIND__KIND_STREAM,
                                       .name = buf_span(&thing->native),
                                       WITH_MESSAGE(binding_change, binding_change,
                                                    .added = bindings_take_lines(&lines))});
        batch_end(self);
    }
}

bool import_can_be_tried(struct span ensure_all)
{
    struct view_list ensures = ensure_all_view(ensure_all).ensures;
    struct span first;
    return !view_next_bytes(&ensures, &first) || !ensure_view(first).has_binding_change;
}

static int plan_thing(struct import_vhost *self, struct thing *thing)
{
    LOCAL_BUF(room);
    LOCAL_BUF(policy);
    LOCAL_BUF(problem);
    LOCAL_BUF(name);
    LOCAL_BUF(spec);
    LOCAL_BUF(later);
    struct amqp_declared declared;
    bool is_amqp = settle(self, thing, &room, &declared, &problem);
    declared.vhost = span_of(self->name);
    declared.policy =
        amqp_policies_match(self->matcher, buf_span(&self->policies), &declared, &policy)
            .definition;
    if (is_amqp && problem.size == 0) {
        (void) (thing->is_exchange ? amqp_exchange_check
                                   : amqp_queue_check)(&declared, &problem); /* `problem` tells */
    }
    put_bindings(thing, &spec, &later);
    buf_set(&name, thing->name != NULL ? span_of(thing->name) : declared.name);
    const struct part part = part_of(self, thing->is_exchange, buf_text(&name));
    if (definitions_skip(self->file, part) || problem.size != 0) {
        definitions_refuse(self->file, part, "%s '%s': %s", part.kind, part.name,
                           buf_text(&problem));
        return 0;
    }
    int result = thing->is_exchange ? 0 : put_queue(self, thing, is_amqp ? &declared : NULL, &spec);
    if (thing->is_exchange && is_amqp) {
        put_exchange(self, thing, declared, &spec);
    }
    bool changes = spec.size + later.size != 0;
    if (changes || thing->item != NULL) {
        bool is_new = thing->item != NULL && thing->version == 0;
        definitions_note(self->file, part,
                         is_new    ? IMPORT_CREATE
                         : changes ? IMPORT_UPDATE
                                   : IMPORT_KEEP);
    }
    self->batch_things += spec.size != 0;
    batch_add_lines(self, thing, buf_span(&later));
    if (self->batch_things == BATCH_THINGS_MAX || self->batch.size > BATCH_BYTES_MAX) {
        batch_end(self);
    }
    return result;
}

static void thing_free(struct thing *thing)
{
    list_remove(&thing->link);
    buf_release(&thing->native);
    buf_release(&thing->lines);
    buf_release(&thing->spec);
    mem_free(thing);
}

static int plan_first_thing(struct import_vhost *self)
{
    struct thing *thing = LIST_PEEK(&self->things, struct thing, link);
    buf_reset(&thing->spec);
    int result = self->store.find(self->store.ud,
                                  thing->is_exchange ? RAILGUN__KIND__KIND_EXCHANGE
                                                     : RAILGUN__KIND__KIND_STREAM,
                                  buf_text(&thing->native), &thing->spec, &thing->version);
    result = result == 0 ? plan_thing(self, thing) : result;
    thing_free(thing);
    return result;
}

/* --- the vhost --- */

/* Plan the policies, and collect all things that may change. */
static int plan_beginning(struct import_vhost *self)
{
    collect_declared(self, false); /* first, so that no exchange lacks its queues for a moment */
    collect_declared(self, true);
    ITEM_EACH (item, self->items, "bindings") {
        collect_binding(self, item);
    }
    int result = plan_policies(self);
    LOCAL_BUF(room);
    struct span policies = buf_span(&self->policies);
    struct amqp_policy first;
    if (result != 0 ||
        (self->removed_policy == NULL && !amqp_policy_next(&policies, &room, &first))) {
        return result;
    }
    result = collect_stored(self, false);
    return result != 0 ? result : collect_stored(self, true);
}

struct import_vhost *import_vhost_new(struct definitions *file, const char *name,
                                      struct import_store store,
                                      const struct amqp_policy *removed_policy)
{
    struct import_vhost *self = MEM_NEW(struct import_vhost);
    *self = (struct import_vhost){.file = file,
                                  .store = store,
                                  .removed_policy = removed_policy,
                                  .name = name,
                                  .items = json_object_get(file->by_vhost, name),
                                  .by_name = {hash_new(), hash_new()},
                                  .matcher = amqp_policies_new()};
    list_init(&self->things);
    return self;
}

int import_vhost_step(struct import_vhost *self)
{
    int result = self->has_begun ? plan_first_thing(self) : plan_beginning(self);
    self->has_begun = true;
    if (import_vhost_is_planned(self)) {
        batch_end(self);
    }
    return result;
}

bool import_vhost_is_planned(const struct import_vhost *self)
{
    return self->has_begun && list_is_empty(&self->things);
}

void import_vhost_destroy(struct import_vhost **self)
{
    struct import_vhost *vhost = *self;
    if (vhost == NULL) {
        return;
    }
    hash_destroy(&vhost->by_name[0]);
    hash_destroy(&vhost->by_name[1]);
    LIST_POP_EACH (struct thing, thing, &vhost->things, link) {
        thing_free(thing);
    }
    buf_release(&vhost->policies);
    amqp_policies_destroy(&vhost->matcher);
    buf_release(&vhost->batch);
    MEM_FREE(*self);
}
