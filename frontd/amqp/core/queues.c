/* queues: queue.declare, purge and delete. A queue ends in logd, and the catalogue learns that a
 * moment later. So this must never answer by the catalogue alone that a queue exists. */
#include "frontd/amqp/core/objects.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"

#include "frontd/amqp/relay/relays.h"

enum {
    OWNER_LEAVES_MS = 250, /* a client may be back before its old connection has ended */
    END_AGAIN_MS = 15000,  /* a new leader does not know of `accept_loss` */
};

/* What a command keeps when it begins again. */
struct work {
    bool has_new_name;
    uint64_t locked_ms;     /* when a declare first met another owner */
    uint64_t log_group;     /* of the queue that it deletes */
    uint64_t ends_again_ms; /* if the queue is still there by then */
    uint64_t count;
};

static struct work *work_of(struct amqp_channel *channel)
{
    if (channel->work == NULL) {
        channel->work = gateway_new_array(&channel->call, 1, sizeof(struct work));
    }
    return channel->work;
}

static uint64_t ready_of(struct span counts)
{
    return min_u64(queue_counts_view(counts).ready, UINT32_MAX);
}

/* --- declare --- */

static void declare_done(struct amqp_channel *channel, uint64_t count, uint64_t consumers)
{
    buf_set(&channel->last_queue, channel->method.queue);
    amqp_done(channel, &(struct amqp_method){.id = AMQP_QUEUE_DECLARE_OK,
                                             .queue = buf_span(&channel->last_queue),
                                             .count = count,
                                             .consumers = consumers});
}

static void declare_counted(struct amqp_channel *channel, struct span counts)
{
    if (!amqp_has_failed(channel, amqp_queue_declare)) {
        declare_done(channel, ready_of(counts), queue_counts_view(counts).consumers);
    }
}

static void declare_visited(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    declare_counted(channel, consume_ok_view(buf_span(&channel->answer)).queue);
}

static void declare_described(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct span group = describe_ok_view(buf_span(&channel->answer)).group;
    declare_counted(channel, group_info_view(group).queue);
}

/* An owner's visit follows its keeper, so the answer shows that this has joined. */
static void declare_count(struct amqp_channel *channel, const struct amqp_object *queue)
{
    const struct catalog_stream *stream = queue->stored.stream;
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    if (queue->declared.owner.size != 0) {
        amqp_owned_keep(channel->client->owned, stream);
    }
    if (amqp_queue_may_end(&queue->declared) && spec.frozen == 0 && spec.copy_of.size == 0) {
        amqp_owned_visit(channel->client->owned, stream, &channel->call);
        gateway_then(&channel->call, declare_visited);
    } else {
        amqp_ask_describe(&channel->call, stream);
        gateway_then(&channel->call, declare_described);
    }
}

static struct amqp_declared wanted_by(const struct amqp_channel *channel)
{
    const struct amqp_method *method = &channel->method;
    return (struct amqp_declared){
        .name = method->queue,
        .vhost = span_of(channel->client->vhost),
        .owner = method->exclusive ? amqp_owned_word(channel->client->owned) : span_of(""),
        .arguments = method->arguments,
        .is_durable = method->durable && !method->exclusive,
        .is_auto_delete = method->auto_delete,
    };
}

static void declare_created(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct span last = view_last_bytes(ensure_all_ok_view(buf_span(&channel->answer)).outcomes);
    bool is_new =
        ensure_ok_view(ensure_outcome_view(last).ok).result == RAILGUN__ENSURE_OK__RESULT__CREATED;
    if (!is_new || channel->method.exclusive) {
        amqp_begin_again(call);
    } else if (!amqp_ensures_have_failed(channel, amqp_queue_declare)) {
        declare_done(channel, 0, 0);
    }
}

static void declare_create(struct amqp_channel *channel)
{
    LOCAL_BUF(room);
    LOCAL_BUF(problem);
    LOCAL_BUF(ensures);
    LOCAL_BUF(arguments);
    struct amqp_declared wanted = wanted_by(channel);
    if (!amqp_allows_passing_on(channel, &wanted)) {
        return;
    }
    if (!work_of(channel)->has_new_name) { /* the server names no quorum queue */
        amqp_take_default_type(channel->client, &wanted, &arguments);
    }
    amqp_take_policy(channel->client, &wanted, &room);
    if (!amqp_queue_check(&wanted, &problem)) {
        amqp_fail_precondition(channel, &problem);
        return;
    }
    if (amqp_queue_needs_relay(&wanted)) {
        amqp_put_relay(channel->client, &ensures);
    }
    amqp_queue_put_ensures(&ensures, &wanted);
    amqp_ask_ensures(channel, buf_span(&ensures), declare_created);
}

static void declare_replacing(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    struct work *work = work_of(channel);
    uint64_t now_ms = amqp_now_ms(channel->client);
    bool is_locked = channel->error == ERR_FENCED;
    work->locked_ms = work->locked_ms != 0 ? work->locked_ms : now_ms;
    if (is_locked && (!channel->method.exclusive || now_ms >= work->locked_ms + OWNER_LEAVES_MS)) {
        amqp_fail_locked(channel);
    } else if (is_locked || !amqp_has_failed(channel, amqp_queue_declare)) {
        amqp_repeat(channel, amqp_queue_declare);
    }
}

static bool declare_agrees(struct amqp_channel *channel, const struct amqp_object *queue,
                           struct buf *problem)
{
    LOCAL_BUF(arguments);
    struct amqp_declared wanted = wanted_by(channel);
    if (amqp_queue_is_quorum(
            &queue->declared)) { /* a classic queue may be older than the default */
        amqp_take_default_type(channel->client, &wanted, &arguments);
    }
    return amqp_queue_agrees(&wanted, &queue->declared, problem);
}

/* The queue has differed. That counts only if it is not ending. */
static void declare_differing(struct gateway_call *call)
{
    LOCAL_BUF(problem);
    LOCAL_AMQP_OBJECT(queue);
    struct amqp_channel *channel = amqp_channel_of(call);
    if (amqp_has_failed(channel, amqp_queue_declare)) {
        return;
    }
    amqp_find_queue(channel->client, channel->method.queue, &queue);
    if (queue.exists && !declare_agrees(channel, &queue, &problem)) {
        amqp_fail_precondition(channel, &problem);
    } else {
        amqp_repeat(channel, amqp_queue_declare);
    }
}

static void declare_existing(struct amqp_channel *channel, const struct amqp_object *queue)
{
    LOCAL_BUF(problem);
    const struct catalog_stream *stream = queue->stored.stream;
    if (amqp_is_locked(channel->client, queue)) { /* its owner may be gone */
        amqp_ask_control(&channel->call, stream,
                         (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__END,
                                                     .if_no_members = true});
        gateway_then(&channel->call, declare_replacing);
    } else if (channel->method.exclusive != (queue->declared.owner.size != 0)) {
        amqp_refuse_locked(channel, stream);
    } else if (!declare_agrees(channel, queue, &problem)) {
        amqp_ask_describe(&channel->call, stream);
        gateway_then(&channel->call, declare_differing);
    } else if (!amqp_queue_needs_relay(&queue->declared) ||
               stream_spec_view(stream->spec).copy_of.size != 0 || !amqp_revive_relay(channel)) {
        declare_count(channel, queue);
    }
}

/* Check the name, or make one. Returns false if the command has failed. */
static bool declare_name(struct amqp_channel *channel)
{
    static const char letters[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    enum { START = sizeof(AMQP_GENERATED_PREFIX) - 1, SIZE = START + 22 };
    struct amqp_declared wanted = wanted_by(channel);
    if (wanted.name.size != 0) {
        return work_of(channel)->has_new_name || amqp_allows_new_name(channel, &wanted);
    }
    if (amqp_queue_is_quorum(&wanted)) {
        amqp_fail(channel, AMQP_PRECONDITION_FAILED,
                  "Cannot declare a server-named queue for type rabbit_quorum_queue");
        return false;
    }
    uint8_t *name = gateway_new_array(&channel->call, SIZE, 1);
    entropy_fill(name, SIZE);
    span_copy(name, span_of(AMQP_GENERATED_PREFIX));
    for (size_t i = START; i < SIZE; i++) {
        name[i] = (uint8_t) letters[name[i] % (sizeof(letters) - 1)];
    }
    channel->method.queue = span_make(name, SIZE);
    work_of(channel)->has_new_name = true;
    return true;
}

void amqp_queue_declare(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(queue);
    struct amqp_channel *channel = amqp_channel_of(call);
    bool is_passive = channel->method.passive;
    amqp_strip_name(channel, &channel->method.queue);
    if (amqp_is_reply_queue(channel->method.queue)) {
        declare_done(channel, 0, 1);
        return;
    }
    if ((!is_passive && !declare_name(channel)) || !amqp_allows_declare(channel)) {
        return;
    }
    amqp_find_queue(channel->client, channel->method.queue, &queue);
    if (!is_passive && queue.stored.stream == NULL) {
        declare_create(channel);
    } else if (!is_passive && queue.exists) {
        declare_existing(channel, &queue);
    } else if (is_passive && queue.stored.stream != NULL && !queue.exists) {
        declare_done(channel, 0, 0); /* a native stream takes publishes and bindings */
    } else if (amqp_is_usable(channel, &queue, "declaring")) {
        declare_count(channel, &queue);
    }
}

/* --- purge --- */

static bool find_readable(struct amqp_channel *channel, struct amqp_object *queue, const char *use)
{
    if (!amqp_name_queue(channel) ||
        !amqp_allows_queue(channel, AMQP_READ, channel->method.queue)) {
        return false;
    }
    amqp_find_queue(channel->client, channel->method.queue, queue);
    return amqp_is_usable(channel, queue, use);
}

static uint64_t ready_before_control(const struct amqp_channel *channel)
{
    return ready_of(group_control_ok_view(buf_span(&channel->answer)).queue);
}

static void purge_done(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (!amqp_has_failed(channel, amqp_queue_purge)) {
        amqp_done(channel, &(struct amqp_method){.id = AMQP_QUEUE_PURGE_OK,
                                                 .count = ready_before_control(channel)});
    }
}

/* `letters` may be NULL. */
static void purge_discard(struct amqp_channel *channel, const struct catalog_stream *stream,
                          const struct waiting_letters_view *letters)
{
    amqp_ask_control(&channel->call, stream,
                     (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__DISCARD,
                                                 .letters_view = letters});
    gateway_then(&channel->call, purge_done);
}

static void purge_relay_described(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(queue);
    struct amqp_channel *channel = amqp_channel_of(call);
    if (amqp_has_failed(channel, amqp_queue_purge) || !find_readable(channel, &queue, "purging")) {
        return;
    }
    struct stream_info_view relay =
        stream_info_view(describe_ok_view(buf_span(&channel->answer)).stream);
    const struct waiting_letters_view letters = {.relay = amqp_relay_number(relay.stream_id),
                                                 .end = relay.next_offset};
    purge_discard(channel, queue.stored.stream, relay.records != 0 ? &letters : NULL);
}

/* The queue may not know all its waiting dead letters, so it is told where the relay's stream
 * ends. */
void amqp_queue_purge(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(queue);
    LOCAL_BUF(body);
    struct amqp_channel *channel = amqp_channel_of(call);
    if (!find_readable(channel, &queue, "purging")) {
        return;
    }
    if (amqp_queue_dead_exchange(&queue.declared).data == NULL ||
        session_stream(channel->client->gateway.session, span_of(AMQP_RELAY_STREAM)) == NULL) {
        purge_discard(channel, queue.stored.stream, NULL);
        return;
    }
    VIEW_WRITE(&body, describe, .kind = RAILGUN__KIND__KIND_STREAM,
               .name = span_of(AMQP_RELAY_STREAM));
    (void) gateway_ask(call, 0, SESSION_CORR_OWN, BODY(DESCRIBE), buf_span(&body));
    gateway_then(call, purge_relay_described);
}

/* --- delete --- */

static void delete_ended(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (channel->error == ERR_FENCED) {
        bool is_full = cause_is(CAUSE_NOT_EMPTY, error_view(buf_span(&channel->answer)).detail);
        amqp_fail_about(channel, AMQP_PRECONDITION_FAILED, "",
                        &(struct amqp_declared){.name = channel->method.queue},
                        is_full ? " not empty" : " in use");
    } else if (!amqp_has_failed(channel, amqp_queue_delete)) {
        struct work *work = work_of(channel);
        work->count = max_u64(work->count, ready_before_control(channel));
        work->ends_again_ms = amqp_now_ms(channel->client) + END_AGAIN_MS;
        amqp_repeat(channel, amqp_queue_delete);
    }
}

void amqp_queue_delete(struct gateway_call *call)
{
    LOCAL_AMQP_OBJECT(queue);
    struct amqp_channel *channel = amqp_channel_of(call);
    struct amqp_method *method = &channel->method;
    struct work *work = work_of(channel);
    if (!amqp_name_queue(channel)) {
        return;
    }
    amqp_strip_name(channel, &method->queue);
    if (work->log_group == 0 && !amqp_allows_queue(channel, AMQP_CONFIGURE, method->queue)) {
        return;
    }
    amqp_find_queue(channel->client, method->queue, &queue);
    const struct catalog_stream *stream = queue.stored.stream;
    if (stream == NULL || (work->log_group != 0 && work->log_group != stream->log_group)) {
        if (work->log_group == 0 || !amqp_sweep_exchanges(channel)) {
            amqp_done(channel,
                      &(struct amqp_method){.id = AMQP_QUEUE_DELETE_OK, .count = work->count});
        }
    } else if (amqp_now_ms(channel->client) < work->ends_again_ms) {
        amqp_repeat(channel, amqp_queue_delete);
    } else if (amqp_is_usable(channel, &queue, "deleting")) {
        bool is_forced = !method->if_unused && !method->if_empty;
        work->log_group = stream->log_group;
        amqp_ask_control(call, stream,
                         (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__END,
                                                     .accept_loss = is_forced,
                                                     .if_no_consumers = method->if_unused,
                                                     .if_none_ready = method->if_empty});
        gateway_then(call, delete_ended);
    }
}

/* --- for consumers --- */

/* As in RabbitMQ 4.3, a consumer of a quorum queue may choose its own. */
static uint64_t consumer_timeout_ms(const struct amqp_method *method,
                                    const struct amqp_declared *queue)
{
    const struct amqp_declared consumer = {.arguments = method->arguments};
    return amqp_queue_is_quorum(queue) ? amqp_queue_consumer_timeout_ms(&consumer) : 0;
}

bool amqp_source_find(struct amqp_channel *channel, struct amqp_source *ret_source)
{
    LOCAL_AMQP_OBJECT(queue);
    if (!find_readable(channel, &queue, "consuming")) {
        return false;
    }
    *ret_source = (struct amqp_source){
        .stream = queue.stored.stream,
        .consumer_timeout_ms = consumer_timeout_ms(&channel->method, &queue.declared),
        .is_quorum = amqp_queue_is_quorum(&queue.declared),
        .is_auto_delete = queue.declared.is_auto_delete,
        .has_single_consumer = amqp_queue_has_single_consumer(&queue.declared),
    };
    return true;
}

void amqp_source_arm(struct amqp_channel *channel, const struct catalog_stream *stream)
{
    LOCAL_BUF(body);
    const struct catalog *catalog = channel->client->amqp->frontd->catalog;
    const struct catalog_group *group = catalog_find_group(catalog, stream, span_of(AMQP_GROUP));
    uint64_t idle_ms = group != NULL ? group_spec_view(group->spec).inactive_ttl_ms : 0;
    if (group != NULL && (idle_ms == 0 || idle_ms > AMQP_ORPHAN_MS)) {
        VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_GROUP, .name = stream->name,
                   .group = group->name, .version = group->version + 1,
                   .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY,
                   WITH(unchanged_since, catalog_revision(catalog)),
                   WITH_MESSAGE(group_spec, group_spec, .inactive_ttl_ms = AMQP_ORPHAN_MS));
        (void) gateway_ask(&channel->call, 0, SESSION_CORR_OWN, BODY(ENSURE), buf_span(&body));
    }
}
