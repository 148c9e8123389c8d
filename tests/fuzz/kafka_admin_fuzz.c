/* kafka_admin_fuzz: any bytes as Kafka's requests, other than those of the login. Each request
 * is a byte for its kind, one for its version, one for its size, and its body. The connection, the
 * session and logd are fakes. Every request must get exactly one reply. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/run/loop.h"
#include "common/run/metrics.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/catalog/peers.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/core/fetch.h"
#include "frontd/kafka/core/producers.h"
#include "frontd/kafka/core/refused.h"
#include "frontd/kafka/core/replicas.h"
#include "frontd/kafka/core/room.h"
#include "frontd/kafka/admin/kafka_admin.h"
#include "frontd/kafka/admin/private.h"
#include "frontd/kafka/groups/mixed.h"
#include "frontd/kafka/groups/saved.h"
#include "frontd/kafka/offsets/note.h"
#include "frontd/kafka/share/share_session.h"
#include "frontd/kafka/txn/transactions.h"
#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/pushes.h"
#include "frontd/session/quotas.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/to_logd.h"
#include "tests/unit/common/access/change.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { CALLS_MAX = 8 };

struct ask {
    kafka_answer_fn *answer;
    void *ud;
    bool is_read;
    bool is_row;
    uint32_t pulls; /* on this channel */
};

struct fake_call {
    struct open_call open;
    struct buf memory; /* pointers */
    struct buf asks;   /* struct ask */
    kafka_step_fn *next;
    unsigned replies;
};

#define FAKE(call) ((struct fake_call *) (call))

static struct metrics *metrics;
static const struct uuid table_id = {{3}};
static struct buf row;       /* a batch: all transactional IDs share it */
static struct list for_logd; /* requests */

struct metrics *daemon_metrics(struct daemon_context *context)
{
    (void) context;
    return metrics;
}

static struct users *users_of(const struct catalog *catalog)
{
    return (struct users *) (uintptr_t) catalog_users(catalog);
}

/* A change of users must be well-formed, and later requests see its result. */
static void change_users(const struct catalog *catalog, struct span body)
{
    LOCAL_MESSAGE(Railgun__Access, change);
    const char *detail = NULL;
    INVARIANT(SCAN_UNPACK_FOREIGN(body, railgun__access, &change) == 0);
    INVARIANT(users_change(users_of(catalog), change, 1, &detail) == 0 || detail != NULL);
}

void kafka_ask(struct kafka_call *call, uint32_t type, struct span body, kafka_answer_fn *answer,
               void *ud)
{
    const struct ask ask = {answer, ud, type == RAILGUN__FRAME__BODY_READ,
                            span_is(read_view(body).stream, KAFKA_TXN_TABLE), 0};
    INVARIANT(type != 0 && body.size != 0 && !call->in.is_bad);
    if (type == BODY(ACCESS)) {
        change_users(call->frontd->catalog, body);
    }
    buf_append(&FAKE(call)->asks, span_make(&ask, sizeof(ask)));
}

void kafka_ask_as_server(struct kafka_call *call, uint32_t type, struct span body,
                         kafka_answer_fn *answer, void *ud)
{
    kafka_ask(call, type, body, answer, ud);
}

void gateway_begin_owned(struct buf *body)
{
    INVARIANT(body->size == 0);
}

struct gateway_frame *gateway_ask_owned(struct gateway_call *call, uint64_t marks, uint32_t type,
                                        struct buf *body)
{
    static struct gateway_frame frame;
    struct publish_view publish;
    INVARIANT(call != NULL && marks == 0 && type == BODY(PUBLISH));
    INVARIANT(publish_view_check(buf_span(body), &publish) == 0 && publish.stream.size != 0);
    buf_release(body);
    frame = (struct gateway_frame){.type = type};
    return &frame;
}

struct gateway_call *kafka_inner(struct kafka_call *call)
{
    return &open_call_of(call)->inner;
}

/* The frame's corr is its channel. */
struct gateway_frame *gateway_ask(struct gateway_call *call, uint32_t channel, uint64_t marks,
                                  uint32_t type, struct span body)
{
    static struct gateway_frame frame;
    struct ack_view ack;
    INVARIANT(call != NULL && channel != 0 && marks == 0);
    INVARIANT(type != BODY(ACK) || (ack_view_check(body, &ack) == 0 && ack.sync));
    frame = (struct gateway_frame){.corr = channel, .type = type};
    return &frame;
}

void kafka_await(struct kafka_call *call, struct gateway_frame *frame, const struct uuid *stream,
                 kafka_answer_fn *answer, void *ud)
{
    const struct ask ask = {answer, ud,
                            .pulls = frame->type == BODY(PULL) ? (uint32_t) frame->corr : 0};
    INVARIANT(!uuid_is_nil(stream) && !call->in.is_bad);
    buf_append(&FAKE(call)->asks, span_make(&ask, sizeof(ask)));
}

struct kafka_consumers **kafka_consumers_of(const struct kafka_call *call)
{
    return &open_call_of(call)->client->consumers;
}

void gateway_send(struct gateway_client *self, uint32_t channel, uint64_t corr, uint32_t type,
                  struct span body)
{
    INVARIANT(self != NULL && channel != 0 && (type == BODY(CANCEL) ? corr : body.size) != 0);
}

struct channel *session_find_channel(const struct session *session, uint32_t number)
{
    INVARIANT(session != NULL && number != 0);
    return NULL;
}

void kafka_room_note_members(const struct frontd *frontd, struct span path)
{
    INVARIANT(frontd != NULL && path.size != 0);
}

void pull_end_now(struct channel *channel)
{
    INVARIANT(channel == NULL);
}

void channel_send(struct channel *self, uint16_t type, struct span meta)
{
    INVARIANT(self != NULL && type != 0 && meta.size != 0);
}

void to_logd_ask(struct to_logd *self, struct request *request, uint16_t type,
                 const struct catalog_stream *stream, struct span meta, uint64_t wait_ms)
{
    INVARIANT(self == NULL && type != 0 && stream != NULL && meta.size != 0 && wait_ms == 0);
    list_push_back(&for_logd, &request->of_queue);
}

void to_logd_publish(struct to_logd *self, struct request *request,
                     const struct catalog_stream *stream, const struct publish_view *publish,
                     const struct slice *batch)
{
    buf_reset(&row);
    buf_append(&row, batch->bytes);
    to_logd_ask(self, request, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, stream, publish->expect, 0);
}

void kafka_then(struct kafka_call *call, kafka_step_fn *next)
{
    FAKE(call)->next = next;
}

void kafka_read_timeout(struct kafka_call *call)
{
    int64_t timeout_ms = 0;
    KAFKA_READ(&call->in, GET(I32, &timeout_ms));
}

void kafka_prepare_change(struct kafka_call *call, kafka_step_fn *next)
{
    next(call);
}

void kafka_refresh_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    next(call);
}

void kafka_take_turn(struct kafka_call *call, const uint64_t *keys, size_t count,
                     kafka_step_fn *next)
{
    INVARIANT(count == 0 || keys[count - 1] != 0);
    kafka_then(call, next);
}

void kafka_confirm_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    call->is_catalog_confirmed = call->in.rest.size % 4 != 0;
    kafka_then(call, next);
}

void kafka_reply(struct kafka_call *call)
{
    FAKE(call)->replies++;
}

void kafka_call_end(struct kafka_call *call, enum reply reply)
{
    FAKE(call)->replies += reply != REPLY_NOT_YET;
}

void kafka_call_count(struct kafka_call *call, size_t bytes)
{
    call->kept_bytes += bytes;
}

void kafka_call_uncount(struct kafka_call *call, size_t bytes)
{
    call->kept_bytes -= bytes;
}

uint64_t kafka_count_pauses(struct kafka *self)
{
    return self->pauses;
}

uint64_t quotas_wait_ms(const struct session *session)
{
    return session == NULL;
}

struct hash64 *kafka_node_states(struct kafka_call *call)
{
    (void) call;
    return hash64_new();
}

void kafka_replicas_write(struct kafka_call *call, const struct hash64 *states, int64_t index,
                          const struct catalog_stream *stream, bool is_for_page)
{
    (void) is_for_page;
    INVARIANT(call != NULL && states != NULL && index >= 0 && stream != NULL);
}

void ends_watch(struct frontd *frontd, const struct catalog_stream *stream,
                struct end_offsets offsets)
{
    INVARIANT(frontd != NULL && stream != NULL && offsets.first <= offsets.end);
}

bool ends_wait(const struct frontd *frontd, uint64_t log_group, struct end_offsets offsets,
               struct end_waiter *waiter)
{
    INVARIANT(frontd != NULL && offsets.first <= offsets.end && waiter->wake != NULL &&
              !list_is_linked(&waiter->link));
    return log_group % 2 == 0;
}

uint64_t conn_set_outbound_bytes(const struct conn_set *self)
{
    return self != NULL;
}

void conn_allow_records(struct conn *self, uint64_t bytes)
{
    INVARIANT(self == NULL && bytes < INT32_MAX);
}

/* The fake pages are too small to be read ahead. */
void fetch_ahead_begin(struct kafka_call *call)
{
    INVARIANT(FAKE(call)->replies == 1);
}

bool fetch_ahead_offer(struct kafka_call *call, struct kafka_partition *partition,
                       kafka_answer_fn *again)
{
    return call != NULL && partition->known->ahead == NULL && again != NULL;
}

struct fetch_page fetch_ahead_peek(const struct fetched *known)
{
    INVARIANT(known->ahead != NULL);
    return (struct fetch_page){0};
}

void fetch_ahead_take(struct fetched *known)
{
    INVARIANT(known->ahead != NULL);
}

void fetch_ahead_drop(struct fetched *known)
{
    INVARIANT(known->ahead == NULL);
}

void kafka_write_owned(struct kafka_call *call, struct buf *bytes)
{
    KAFKA_WRITE(&call->out, PUT_BYTES(BYTES, buf_span(bytes)));
    buf_release(bytes);
}

void *kafka_new_array(struct kafka_call *call, int64_t count, size_t size)
{
    void *memory = mem_new_array(count > 0 ? (size_t) count : 1, size);
    buf_append(&FAKE(call)->memory, span_make(&memory, sizeof(memory)));
    return memory;
}

struct span kafka_keep(struct kafka_call *call, struct span bytes)
{
    if (bytes.data != NULL) {
        bytes.data = memcpy(kafka_new_array(call, (int64_t) bytes.size, 1), bytes.data, bytes.size);
    }
    return bytes;
}

const struct kafka_broker *kafka_brokers(struct kafka_call *call, size_t *ret_count)
{
    static const struct kafka_broker self = {.id = 1, .is_self = true};
    (void) call;
    *ret_count = 1;
    return &self;
}

int64_t kafka_controller(const struct frontd *frontd, const struct kafka_broker *brokers,
                         size_t count)
{
    return frontd != NULL ? brokers[count - 1].id : -1;
}

const struct kafka_broker *kafka_all_brokers(struct kafka_call *call, size_t *ret_count)
{
    return kafka_brokers(call, ret_count);
}

struct view_list kafka_nodes(const struct frontd *frontd)
{
    (void) frontd;
    return (struct view_list){0};
}

bool kafka_misses_leader(const struct kafka_call *call, const struct catalog_stream *stream)
{
    return call->in.rest.size == stream->name.size;
}

bool kafka_lacks_replicas(struct kafka_call *call, const struct catalog_stream *stream,
                          uint64_t least)
{
    return kafka_misses_leader(call, stream) && least > 1;
}

bool kafka_has_replica(const struct catalog_stream *stream, int64_t node)
{
    return stream->log_group % 2 != (uint64_t) node;
}

bool kafka_is_moving(const struct catalog_stream *stream)
{
    return stream->log_group % 2 != 0;
}

void kafka_move_write(struct kafka_out *out, const struct catalog_stream *stream)
{
    KAFKA_WRITE(out, PUT(ARRAY, 1), PUT(I32, stream->home), PUT(ARRAY, 0), PUT(ARRAY, 0));
}

bool kafka_has_room_for_large(const struct kafka_call *call)
{
    return call != NULL;
}

void kafka_hold_large(struct kafka_call *call, size_t bytes)
{
    INVARIANT(call != NULL && bytes != SIZE_MAX);
}

bool kafka_is_in_cluster(const struct frontd *frontd)
{
    return frontd == NULL;
}

bool kafka_is_live(const struct frontd *frontd, uint32_t node)
{
    return frontd->node == node;
}

/* So no roster is ever stored. */
bool to_raftd_has_room(struct to_raftd *self)
{
    return self != NULL;
}

void to_raftd_ask(struct to_raftd *self, struct request *request, uint16_t type, struct span meta)
{
    INVARIANT(self != NULL && request != NULL && type != 0 && meta.size != 0);
}

void to_raftd_when(struct to_raftd *self, struct request *request, uint64_t revision)
{
    INVARIANT(self != NULL && request != NULL && revision != 0);
}

bool to_logd_has_room(struct to_logd *self)
{
    return self != NULL;
}

bool to_logd_reaches_all(const struct to_logd *self)
{
    return self != NULL;
}

bool to_logd_is_cut_off(const struct to_logd *self)
{
    return self != NULL;
}

struct span kafka_cluster_id(struct kafka_call *call)
{
    return call->client_id;
}

enum conn_state conn_state(const struct conn *self)
{
    (void) self;
    return CONN_DRAINING; /* so no Fetch waits */
}

bool auth_sees(const struct session *session, struct span stream)
{
    return session != NULL && !span_is(stream, "x");
}

bool auth_may(const struct session *session, const struct rules_wish *wish)
{
    return auth_sees(session, wish->name) && auth_sees(session, wish->group);
}

bool auth_is_reserved(const struct session *session, enum rules_kind kind, struct span name)
{
    return kind == RULES_TXN && !auth_sees(session, name);
}

void audit_denial(const struct session *session, const struct rules_wish *about, const char *detail)
{
    INVARIANT(session != NULL && detail != NULL && (about != NULL || detail[0] != 0));
}

void audit_refusal(const struct session *session, const char *event, const struct rules_wish *about,
                   const char *detail)
{
    (void) about;
    INVARIANT(session != NULL && event != NULL && detail != NULL);
}

bool pushes_is_in_spec(struct span spec)
{
    return group_spec_view(spec).has_push;
}

/* The topic "t" has two partitions, and the group "g" and the share group "s" use both. The
 * third stream is the table of transactions. */
static struct catalog *catalog_make(void)
{
    struct catalog *catalog = catalog_new();
    struct buf changes = {0};
    pb_append_varint(&changes, CATALOG_CHANGES__REVISION, 1);
    pb_append_varint(&changes, CATALOG_CHANGES__RESET, 1);
    size_t mode = pb_begin(&changes, CATALOG_CHANGES__MODE);
    pb_append_varint(&changes, CATALOG_MODE__LEVEL, CLUSTER_LEVEL_SIX);
    pb_end(&changes, mode);
    for (uint8_t i = 1; i <= 4; i++) {
        const struct uuid id = {{i}};
        size_t item = pb_begin(&changes, CATALOG_CHANGES__STREAMS);
        pb_append_bytes(&changes, CATALOG_STREAM__NAMESPACE, span_of("default"));
        pb_append_bytes(&changes, CATALOG_STREAM__NAME,
                        span_of(i == 1   ? "t"
                                : i == 2 ? "t._p1"
                                : i == 4 ? "u"
                                         : KAFKA_TXN_TABLE));
        pb_append_bytes(&changes, CATALOG_STREAM__STREAM_ID, uuid_span(&id));
        pb_append_varint(&changes, CATALOG_STREAM__LOG_GROUP, 1024U + i);
        pb_append_varint(&changes, CATALOG_STREAM__VERSION, 1);
        size_t spec = pb_begin(&changes, CATALOG_STREAM__SPEC);
        pb_append_varint(&changes, STREAM_SPEC__MAX_AGE_MS, 5);
        pb_append_varint(&changes, STREAM_SPEC__FROZEN, i == 4);
        pb_append_bytes(&changes, STREAM_SPEC__LABELS,
                        span_of(i == 4 ? "" : "kafka.partitions=2\n\nkafka.config.a=b\nother"));
        pb_end(&changes, spec);
        pb_end(&changes, item);
        item = pb_begin(&changes, CATALOG_CHANGES__GROUPS);
        pb_append_varint(&changes, CATALOG_GROUP__GROUP_ID, i);
        pb_append_varint(&changes, CATALOG_GROUP__LOG_GROUP, 1024U + i);
        pb_append_bytes(&changes, CATALOG_GROUP__NAME, span_of("g"));
        pb_end(&changes, item);
        item = pb_begin(&changes, CATALOG_CHANGES__GROUPS);
        pb_append_varint(&changes, CATALOG_GROUP__GROUP_ID, 4U + i);
        pb_append_varint(&changes, CATALOG_GROUP__LOG_GROUP, 1024U + i);
        pb_append_bytes(&changes, CATALOG_GROUP__NAME, span_of("s"));
        spec = pb_begin(&changes, CATALOG_GROUP__SPEC);
        pb_append_bytes(&changes, GROUP_SPEC__GATEWAY, span_of("kafka.group.type=share"));
        pb_end(&changes, spec);
        pb_end(&changes, item);
    }
    catalog_watched(catalog, 1);
    INVARIANT(catalog_apply(catalog, buf_span(&changes)) == 0 && catalog_is_known(catalog));
    buf_release(&changes);
    return catalog;
}

static struct catalog *shared_catalog(void)
{
    static struct catalog *catalog;
    if (catalog == NULL) {
        catalog = catalog_make();
    }
    return catalog;
}

static void deliver(struct kafka_consumers *consumers, uint32_t channel)
{
    static const uint8_t payload[100000];
    LOCAL_BUF(meta);
    LOCAL_BUF(batch);
    batch_append(&batch, span_make(payload, sizeof(payload)), span_of(""), span_of(""),
                 span_of(""));
    buf_append(&batch, buf_span(&row));
    VIEW_WRITE(&meta, deliver, .base_offset = 1, .count = 2);
    consumers->on_frame(consumers, &(struct gateway_answer){.channel = channel,
                                                            .type = BODY(DELIVER),
                                                            .body = buf_span(&meta),
                                                            .batch = buf_span(&batch)});
}

/* A share session has one request at a time. Its wait for records ends at once. */
static void share_end(struct fake_call *self)
{
    struct kafka_call *call = &self->open.call;
    struct share_request *request = call->state;
    if (request->is_resting) {
        request->next(call);
    }
    call->on_end(call);
    call->on_end = NULL;
}

static void call_run(struct fake_call *self, kafka_step_fn *step, int error)
{
    static const uint8_t offsets[] = {READ_OK__FIRST_OFFSET << 3, 1, READ_OK__END_OFFSET << 3, 9,
                                      READ_OK__NEXT_OFFSET << 3,  9};
    LOCAL_BUF(page);
    const struct span meta = VIEW_WRITE(&page, read_ok, .base_offset = 1, .next_offset = 2,
                                        .end_offset = 2, .stream_id = uuid_span(&table_id));
    for (; step != NULL; step = self->next) {
        self->next = NULL;
        step(&self->open.call);
        for (struct list *node; (node = list_pop_front(&for_logd)) != NULL;) {
            struct request *request = LIST_ENTRY(node, struct request, of_queue);
            const struct bus_message reply = {.meta = meta, .body.bytes = buf_span(&row)};
            request->done(request, error == 0 ? BUS_OK : BUS_UNKNOWN, &reply);
            request_give(request->frontd->requests, request);
        }
        for (size_t at = 0; at < self->asks.size; at += sizeof(struct ask)) {
            struct ask ask;
            memcpy(&ask, self->asks.data + at, sizeof(ask));
            const struct gateway_answer answer = {
                .error = error, .body = span_make(offsets, ask.is_read ? sizeof(offsets) : 0)};
            const struct gateway_answer rows = {.body = meta, .batch = buf_span(&row)};
            if (ask.pulls != 0) {
                deliver(self->open.client->consumers, ask.pulls);
            }
            ask.answer(&self->open.call, ask.ud, ask.is_row && error == 0 ? &rows : &answer);
        }
        buf_release(&self->asks);
    }
}

static void call_end(struct fake_call *self)
{
    INVARIANT(self->replies == 1);
    if (self->open.call.on_end != NULL) {
        self->open.call.on_end(&self->open.call);
    }
    for (size_t at = 0; at < self->memory.size; at += sizeof(void *)) {
        void *memory = NULL;
        memcpy(&memory, self->memory.data + at, sizeof(memory));
        mem_free(memory);
    }
    buf_release(&self->memory);
    buf_release(&self->open.call.out.bytes);
}

static int64_t find_topic(void *ud, struct span name, struct uuid *ret_id)
{
    (void) ud;
    *ret_id = (struct uuid){{(uint8_t) name.size}};
    return (int64_t) name.size % 4;
}

static void waited(struct group_waiter *waiter, int error, const struct kafka_member *member)
{
    LOCAL_BUF(assignment);
    (void) waiter;
    if (error == 0) {
        mixed_put_assignment(member, &assignment);
    }
}

/* The input as the subscription and the assignment of a member whose group changes its protocol,
 * and as the note of a commit. */
static void check_embedded(struct span bytes)
{
    const struct topic_finder topics = {.find = find_topic};
    const struct group_join join = {.type = span_of("consumer"),
                                    .session_ms = 9000,
                                    .protocol_count = 1,
                                    .protocols = {{span_of("sticky"), bytes}}};
    struct coordinator *groups = coordinator_new();
    struct group_waiter waiter = {.done = waited, .topics = &topics};
    struct group_caller who = {.group = span_of("g"), .generation = 1};
    LOCAL_BUF(id);
    coordinator_join(groups, &who, &join, &waiter, 0);
    (void) coordinator_tick(groups, 1000);
    buf_append_text(&id, coordinator_leader(coordinator_find(groups, who.group))->id);
    who.member = buf_span(&id);
    coordinator_sync(groups, &who, &(struct named_bytes){who.member, bytes}, 1, &waiter, 1000);
    mixed_upgrade(groups, who.group, &topics, 1000);
    coordinator_join(groups, &who, &join, &waiter, 1000);
    (void) coordinator_tick(groups, 1000);
    coordinator_destroy(&groups);
    (void) note_read(&(struct group_info_view){.note = bytes, .note_holds = true}, 1);
    (void) note_read(&(struct group_info_view){.note = bytes, .has_note_floor = true}, 1);
}

/* Each group must load from its roster as it was. And the input is loaded as a saved state. */
static void group_move(const struct coordinator *from, struct span state)
{
    struct coordinator *to = coordinator_new();
    struct buf roster = {0};
    size_t cursor = 0;
    for (const struct kafka_group *each; (each = coordinator_walk(from, &cursor)) != NULL;) {
        struct span name = buf_span(&each->name);
        if (coordinator_save(from, name, &roster)) {
            coordinator_load(to, name, buf_span(&roster), 0);
            INVARIANT(coordinator_find(to, name)->generation == each->generation);
        }
        buf_release(&roster);
    }
    pb_append_bytes(&roster, CATALOG_ROSTER__STATE, state);
    coordinator_load(to, span_of(""), buf_span(&roster), 0);
    (void) coordinator_save(to, span_of(""), &roster); /* it reads the assignments */
    buf_release(&roster);
    coordinator_destroy(&to);
}

static const struct kafka_api *api_of(const struct kafka_part *part, uint8_t kind)
{
    static const struct kafka_api own[] = {
        {KEY_PRODUCE, 0, 11, 9, kafka_produce},
        {KEY_FETCH, 0, 17, 12, kafka_fetch},
        {KEY_LIST_OFFSETS, 0, 9, 6, kafka_list_offsets},
        {KEY_OFFSET_FOR_LEADER_EPOCH, 0, 4, 4, kafka_offset_for_epoch},
        {KEY_METADATA, 0, 12, 9, kafka_metadata},
        {22, 0, 5, 2, txn_init_producer_id},
    };
    static const struct kafka_api page = {KEY_DESCRIBE_PARTITIONS, 0, 0, 0,
                                          kafka_describe_partitions};
    if (kind == UINT8_MAX) {
        return &page;
    }
    const struct kafka_api *refused = kafka_refused_api(kind - 192);
    if (refused != NULL) {
        return refused;
    }
    return kind >= 128 ? &own[kind % (sizeof(own) / sizeof(own[0]))]
                       : &part->apis[kind % part->api_count];
}

/* A fuzzer would not guess a random producer ID, so the row begins with the ID 0. */
static void logd_reset(void)
{
    LOCAL_BUF(bytes);
    VIEW_WRITE(&bytes, kafka_txn, .producer = UINT64_C(1) << 63, .table_id = uuid_span(&table_id));
    buf_reset(&row);
    batch_append(&row, buf_span(&bytes), span_of(""), span_of("i"), span_of(""));
    list_init(&for_logd);
}

static void read_offset(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET(I8, &partition->offset));
}

/* The input as changes of a fetch session, whose ID a fuzzer would not guess. */
static void session_change(struct kafka_client *client, struct span input)
{
    enum { COUNT = 64 };
    struct kafka_partition first[COUNT];
    struct fetch fetch = {.partitions = {.all = first, .count = COUNT}};
    struct open_call open = {.call = {.in = {.rest = input, .is_flexible = true}, .state = &fetch},
                             .client = client};
    for (int i = 0; i < COUNT; i++) {
        first[i] = (struct kafka_partition){.topic = span_of("t"), .index = i};
    }
    INVARIANT(fetch_session_read(&open.call, 0, 0) == KAFKA_OK && fetch.session_id != 0);
    fetch.partitions = (struct kafka_partitions){0};
    kafka_partitions_read(&fetch.partitions, &open.call, read_offset);
    if (fetch_session_read(&open.call, fetch.session_id, 1) == KAFKA_OK) {
        for (size_t i = 0; i < fetch.partitions.count; i++) {
            INVARIANT(fetch_session_shows(&open.call, &fetch.partitions.all[i]));
        }
    }
    mem_free(fetch.partitions.all);
    kafka_fetch_session_free(client);
    INVARIANT(client->kafka->session_entries == 0);
}

static void client_release(struct kafka_client *client)
{
    if (client->consumers != NULL) {
        client->consumers->on_closed(client->consumers);
    }
    kafka_producers_free(client);
    kafka_fetched_free(client);
    hash64_destroy(&client->seen);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static char codecs[] = "*=lz4";
    static struct settings settings = {.kafka_partitions = 2,
                                       .kafka_creates_topics = true,
                                       .kafka_fetch_codecs = codecs,
                                       .kafka_transaction_ms_max = 1 << 30,
                                       .batch_bytes_max = 1 << 16,
                                       .inbound_total_bytes_max = 1 << 30,
                                       .outbound_bytes_max = 1 << 20};
    static struct peers peers;
    static struct frontd frontd = {.settings = &settings, .peers = &peers};
    if (frontd.loop == NULL) {
        frontd.loop = loop_new();
        frontd.requests = request_pool_new();
    }
    frontd.catalog = shared_catalog();
    struct session session = {.namespace_ = span_of("default"),
                              .who.verbs = ACCESS_CONSUME | ACCESS_PUB};
    struct fake_call calls[CALLS_MAX] = {0};
    session.who.verbs |= size > 1 && (data[1] & 64) != 0 ? ACCESS_ROOT : 0;
    INVARIANT(users_set(users_of(frontd.catalog), span_of("")) == 0);
    logd_reset();
    metrics = metrics_new();
    struct kafka_part *part = kafka_admin_new(&frontd);
    uint64_t counter = 0;
    frontd.counters.delivered_records = &counter;
    struct kafka kafka = {.frontd = &frontd,
                          .parts[1] = *part,
                          .produced = &counter,
                          .fetched = &counter,
                          .fetched_packed = &counter,
                          .refused = &counter};
    struct kafka_client client = {.kafka = &kafka,
                                  .login = LOGIN_ASKED,
                                  .producers = hash64_new(),
                                  .seen = hash64_new(),
                                  .fetched = hash64_new()};
    list_init(&kafka.fetches.queue);
    session.outlet_ud = &client.gateway;
    struct kafka_in input = {.rest = span_make(data, size)};
    size_t count = 0;
    for (; count < CALLS_MAX && input.rest.size >= 3; count++) {
        const uint8_t *head = kafka_take(&input, 3).data;
        const struct kafka_api *api = api_of(part, head[0]);
        int16_t version = (int16_t) (head[1] & 31);
        if (version < api->version_min || version > api->version_max) {
            version = api->version_max;
        }
        bool is_flexible = version >= api->flexible_since;
        struct kafka_call *call = &calls[count].open.call;
        calls[count].open.client = &client;
        client.calls.previous = &calls[count].open.of_client;
        *call = (struct kafka_call){
            .kafka = &kafka,
            .frontd = &frontd,
            .session = &session,
            .connection = 1U + (head[1] & 64),
            .rooms = &part->rooms,
            .in = {.version = version, .is_flexible = is_flexible},
            .out = {.version = version, .is_flexible = is_flexible},
        };
        size_t body = head[2] < input.rest.size ? head[2] : input.rest.size;
        call->in.rest = kafka_keep(call, kafka_take(&input, body));
        call_run(&calls[count], api->handle, head[1] >= 128 ? ERR_NO_QUORUM : 0);
        if (api->handle == share_fetch || api->handle == share_acknowledge) {
            share_end(&calls[count]);
        }
    }
    if (count != 0) {
        group_move(groups_coordinator(&calls[0].open.call), span_make(data, size));
    }
    session_change(&client, span_make(data, size));
    client_release(&client);
    buf_release(&kafka.scratch);
    metrics_destroy(&metrics);
    check_embedded(span_make(data, size));
    kafka_admin_free(part); /* answers the joins that wait */
    for (size_t i = 0; i < count; i++) {
        call_end(&calls[i]);
    }
    return 0;
}
