/* kafka: see the header. Owns the table of requests, and answers ApiVersions from it. */
#include "frontd/kafka/core/private.h"

#include "common/base/str.h"

#include "frontd/kafka/core/refused.h"
#include "frontd/kafka/core/room.h"

enum { NEVER = INT16_MAX, PARTS = 2, TICK_MS = 1000 };

static void api_versions(struct kafka_call *call);

/* Each request has at least the versions of Kafka 3.9. */
static const struct kafka_api apis[] = {
    {KEY_PRODUCE, 0, 11, 9, kafka_produce},
    {KEY_FETCH, 0, 18, 12, kafka_fetch},
    {KEY_LIST_OFFSETS, 0, 11, 6, kafka_list_offsets},
    {KEY_METADATA, 0, 12, 9, kafka_metadata},
    {KEY_SASL_HANDSHAKE, 0, 1, NEVER, kafka_sasl_handshake},
    {KEY_API_VERSIONS, 0, 4, 3, api_versions},
    {KEY_OFFSET_FOR_LEADER_EPOCH, 0, 4, 4, kafka_offset_for_epoch},
    {KEY_SASL_AUTHENTICATE, 0, 2, 2, kafka_sasl_authenticate},
    {KEY_DESCRIBE_PARTITIONS, 0, 0, 0, kafka_describe_partitions},
};

/* The tagged fields with the features that are supported and enabled. All have the level 1. */
static void features_write(struct kafka_out *out)
{
    enum { SUPPORTED, EPOCH, ENABLED, MIGRATES, TAGS, FEATURES = 3 };
    static const char *const names[FEATURES] = {"group.version", "share.version",
                                                "transaction.version"};
    struct kafka_out list = {.is_flexible = true};
    KAFKA_WRITE(&list, PUT(ARRAY, FEATURES));
    for (size_t i = 0; i < FEATURES; i++) {
        KAFKA_WRITE(&list, PUT_BYTES(STRING, span_of(names[i])), PUT(I16, 1), PUT(I16, 1),
                    PUT_TAGS());
    }
    int64_t size = (int64_t) list.bytes.size; /* below 128, so its varint is one byte */
    KAFKA_WRITE(out, PUT(I8, TAGS), PUT(I8, SUPPORTED), PUT(I8, size));
    buf_append(&out->bytes, buf_span(&list.bytes));
    KAFKA_WRITE(out, PUT(I8, EPOCH), PUT(I8, sizeof(int64_t)), PUT(I64, 0), PUT(I8, ENABLED),
                PUT(I8, size));
    buf_append(&out->bytes, buf_span(&list.bytes));
    KAFKA_WRITE(out, PUT(I8, MIGRATES), PUT(I8, 1)); /* false: the 0 with which kafka_reply ends */
    buf_release(&list.bytes);
}

/* A missing or invalid name of the library is not an error. */
static void note_library(const struct kafka_call *call)
{
    struct kafka_client *client = open_call_of(call)->client;
    struct kafka_in in = call->in;
    struct span name = {0};
    KAFKA_READ(&in, GET_BYTES(STRING, &name));
    if (name.size != 0) {
        (void) str_copy(client->library, sizeof(client->library), name); /* or it stays unknown */
    }
}

/* A client that asks in a newer version gets an error and the list, in version 0. */
static void api_versions(struct kafka_call *call)
{
    struct kafka_out *out = &call->out;
    const struct kafka_part *parts = call->kafka->parts;
    bool is_known = call->in.version == out->version;
    KAFKA_WRITE(out, PUT(I16, is_known ? KAFKA_OK : KAFKA_UNSUPPORTED_VERSION),
                PUT(ARRAY, (int64_t) (parts[0].api_count + parts[1].api_count)));
    for (const struct kafka_part *part = parts; part < parts + PARTS; part++) {
        for (size_t i = 0; i < part->api_count; i++) {
            const struct kafka_api *api = &part->apis[i];
            KAFKA_WRITE(out, PUT(I16, api->key), PUT(I16, api->version_min),
                        PUT(I16, api->version_max), PUT_TAGS());
        }
    }
    KAFKA_WRITE(out, PUT(I32, 0, .since = 1));
    if (out->version >= 3) {
        note_library(call);
        features_write(out);
    }
    kafka_reply(call);
}

static const struct kafka_api *find_api(struct kafka_call *call, int64_t key)
{
    const struct kafka_part *parts = call->kafka->parts;
    for (const struct kafka_part *part = parts; part < parts + PARTS; part++) {
        for (size_t i = 0; i < part->api_count; i++) {
            if (part->apis[i].key == key) {
                call->rooms = &part->rooms;
                return &part->apis[i];
            }
        }
    }
    return kafka_refused_api(key);
}

void kafka_dispatch(struct kafka_call *call)
{
    int64_t key = 0;
    int64_t version = 0;
    int64_t correlation = 0;
    KAFKA_READ(&call->in, GET(I16, &key), GET(I16, &version), GET(I32, &correlation),
               GET_BYTES(NULLABLE, &call->client_id));
    const struct kafka_api *api = find_api(call, key);
    bool is_known = api != NULL && version >= api->version_min && version <= api->version_max;
    ++*call->kafka->requests;
    if (api == NULL || (!is_known && key != KEY_API_VERSIONS)) {
        /* The form of the reply is not known. Clients learn from ApiVersions what they may send. */
        uint64_t suppressed = 0;
        if (log_limit_pass(&call->kafka->unknown_log, loop_now_ms(call->frontd->loop), 1,
                           &suppressed)) {
            log_warn("a Kafka request is not supported",
                     "client=%s key=%d version=%d suppressed=%" PRIu64 " action=\"closed\"",
                     call->session->address_text, (int) key, (int) version, suppressed);
        }
        call->in.is_bad = true;
        kafka_reply(call);
        return;
    }
    call->in.version = (int16_t) version;
    call->out.version = (int16_t) (is_known ? version : 0);
    call->in.is_flexible = is_known && version >= api->flexible_since;
    call->out.is_flexible = call->in.is_flexible;
    KAFKA_READ(&call->in, SKIP(TAGS));
    KAFKA_WRITE(&call->out, PUT(I32, correlation));
    if (key != KEY_API_VERSIONS) {
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    api->handle(call);
}

uint64_t kafka_count_pauses(struct kafka *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    self->pauses += now_ms > self->awake_ms + TICK_MS + self->frontd->settings->request_timeout_ms;
    self->awake_ms = now_ms;
    if (self->connections != 0 && !wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->frontd->loop, &self->timer, TICK_MS);
    }
    return self->pauses;
}

static void tick(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) kafka_count_pauses(ud); /* connections compare the count when they produce */
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct kafka *self = ud;
    metrics_put(out, "railgun_kafka_connections", self->connections, "Connected Kafka clients.");
}

static void end_workers(void *ud)
{
    struct kafka *self = ud;
    workers_destroy(&self->workers);
}

struct kafka *kafka_new(struct frontd *frontd, struct owner *owner, const struct kafka_part *more)
{
    struct kafka *self = OWNER_NEW(owner, struct kafka);
    owner_buf(owner, &self->scratch);
    self->workers =
        workers_new(&(struct workers_options){.name = "convert",
                                              .count = workers_count(frontd->settings->workers),
                                              .loop = frontd->loop});
    owner_on_end(owner, end_workers, self);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->frontd = frontd;
    self->parts[0] = (struct kafka_part){.apis = apis, .api_count = sizeof(apis) / sizeof(apis[0])};
    self->parts[1] = *more;
    list_init(&self->fetches.queue);
    self->missed = owner_hash64(owner, mem_free);
    self->turns = owner_hash64(owner, NULL);
    kafka_room_start(frontd, owner);
    owner_timer(owner, &self->timer, tick, self);
    self->requests =
        metrics_counter(metrics, "railgun_kafka_requests_total", "Requests of Kafka clients.");
    self->produced = metrics_counter(metrics, "railgun_kafka_produced_records_total",
                                     "Records of Kafka clients that were acknowledged.");
    self->fetched = metrics_counter(metrics, "railgun_kafka_fetched_records_total",
                                    "Records sent to Kafka clients.");
    self->fetched_packed =
        metrics_counter(metrics, "railgun_kafka_fetched_compressed_records_total",
                        "Records sent to Kafka clients as their producer compressed them.");
    self->pages_ahead =
        metrics_counter(metrics, "railgun_kafka_pages_read_ahead_total",
                        "Pages of partitions that were read before a Kafka client fetched them.");
    self->pages_in_vain =
        metrics_counter(metrics, "railgun_kafka_pages_read_in_vain_total",
                        "Pages of partitions that were read ahead, and then dropped.");
    self->refused = metrics_counter(metrics, "railgun_kafka_refused_batches_total",
                                    "Batches of Kafka clients that got an error.");
    metrics_source(metrics, put_metrics, self);
    return self;
}
