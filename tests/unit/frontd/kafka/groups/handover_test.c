/* handover: a model of one group with three gateways. The handlers are real; the clients, raftd,
 * logd and the clock are fakes. A seed decides what is delayed or lost, and when gateways die or
 * disagree about who is live. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/run/loop.h"
#include "common/run/metrics.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/to_raftd.h"
#include "frontd/kafka/core/brokers.h"
#include "frontd/kafka/admin/kafka_admin.h"
#include "frontd/session/auth.h"
#include "frontd/stream/to_logd.h"

#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

enum { GATEWAYS = 3, CLIENTS = 4, EVENTS_MAX = 256, LOG_MAX = 4096, SESSION_MS = 10000 };
enum key { COMMIT = 8, FETCH = 9, JOIN = 11, HEARTBEAT = 12, SYNC = 14, DESCRIBE = 15 };

struct gateway {
    struct frontd frontd; /* must come first */
    struct kafka_part *part;
    struct kafka_broker brokers[GATEWAYS]; /* those that it takes for live */
    size_t broker_count;
    struct wheel *wheel;
    size_t applied; /* entries of the catalogue's log */
};

struct client {
    struct kafka_call call; /* must come first */
    bool is_calling;
    bool has_reply;
    enum key key;
    struct buf request;
    struct buf memory;
    kafka_step_fn *next;
    unsigned awaited; /* events */
    struct gateway *gateway;
    const char *instance;
    char id[128];
    int64_t generation;
    struct buf others; /* the leader's assignments */
    int64_t other_count;
    /* All assignments have the number of their round; the leader also gets the partition. */
    int64_t round;
    bool is_owner;
    bool is_silent;
};

/* Each happens in two steps: it is done, and then it is answered. */
struct event {
    enum { ASK, CONFIRM, WRITE } kind;
    bool is_done;
    struct client *client;   /* NULL: nobody waits */
    struct request *request; /* of a WRITE; NULL: nobody waits */
    uint32_t type;
    struct buf bytes; /* the request, and then the answer */
    kafka_answer_fn *answer;
    void *ud;
    size_t revision;
};

static struct {
    struct prng prng;
    uint64_t seed;
    uint64_t now_ms;
    const struct gateway *lags;   /* it gets the catalogue only when it asks */
    const struct gateway *frozen; /* its timers stand still, and no client turns to it */
    struct metrics *metrics;
    struct session session;
    struct request_pool *requests;
    struct gateway gateways[GATEWAYS];
    struct client clients[CLIENTS];
    struct event events[EVENTS_MAX];
    size_t event_count;
    struct rosters rosters;
    struct buf log[LOG_MAX];
    size_t log_size;
    uint64_t floor;
    bool is_sought; /* no commit has set the floor */
    uint64_t floor_round;
    int64_t rounds;
    int64_t offsets;
    uint64_t commits;
    bool is_lossy;
    bool is_stable; /* members may only get errors that they retry */
} world;

static uint64_t below(uint64_t bound)
{
    return prng_below(&world.prng, bound);
}

/* --- fakes --- */

#define CLIENT(call) ((struct client *) (call))

static struct event *event_add(struct event event)
{
    ck_assert_uint_lt(world.event_count, EVENTS_MAX);
    if (event.client != NULL) {
        event.client->awaited++;
    }
    world.events[world.event_count] = event;
    return &world.events[world.event_count++];
}

uint64_t loop_now_ms(const struct loop *self)
{
    (void) self;
    return world.now_ms;
}

struct wheel *loop_wheel(struct loop *self)
{
    return ((struct gateway *) self)->wheel;
}

void loop_timer_start(struct loop *self, struct wheel_timer *timer, uint64_t in_ms)
{
    wheel_add(loop_wheel(self), timer, world.now_ms + in_ms);
}

struct metrics *daemon_metrics(struct daemon_context *context)
{
    (void) context;
    if (world.metrics != NULL) {
        metrics_destroy(&world.metrics);
    }
    return world.metrics = metrics_new();
}

void kafka_ask(struct kafka_call *call, uint32_t type, struct span body, kafka_answer_fn *answer,
               void *ud)
{
    const struct event ask = {ASK, .client = CLIENT(call), .type = type, .answer = answer,
                              .ud = ud};
    buf_append(&event_add(ask)->bytes, body);
}

void kafka_ask_as_server(struct kafka_call *call, uint32_t type, struct span body,
                         kafka_answer_fn *answer, void *ud)
{
    kafka_ask(call, type, body, answer, ud);
}

void kafka_then(struct kafka_call *call, kafka_step_fn *next)
{
    CLIENT(call)->next = next;
}

void kafka_prepare_change(struct kafka_call *call, kafka_step_fn *next)
{
    next(call);
}

void kafka_refresh_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    next(call);
}

void kafka_confirm_catalog(struct kafka_call *call, kafka_step_fn *next)
{
    (void) event_add((struct event){CONFIRM, .client = CLIENT(call)});
    kafka_then(call, next);
}

void kafka_reply(struct kafka_call *call)
{
    ck_assert(!CLIENT(call)->has_reply && !call->in.is_bad);
    CLIENT(call)->has_reply = true;
}

void *kafka_new_array(struct kafka_call *call, int64_t count, size_t size)
{
    void *memory = mem_new_array(count > 0 ? (size_t) count : 1, size);
    buf_append(&CLIENT(call)->memory, span_make(&memory, sizeof(memory)));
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
    *ret_count = CLIENT(call)->gateway->broker_count;
    return CLIENT(call)->gateway->brokers;
}

bool kafka_is_live(const struct frontd *frontd, uint32_t node)
{
    const struct gateway *self = (const struct gateway *) frontd;
    bool is_live = false;
    for (size_t i = 0; i < self->broker_count; i++) {
        is_live |= self->brokers[i].id == node;
    }
    return is_live;
}

bool kafka_is_in_cluster(const struct frontd *frontd)
{
    return frontd != NULL;
}

bool to_logd_is_cut_off(const struct to_logd *self)
{
    return self != NULL;
}

enum conn_state conn_state(const struct conn *self)
{
    (void) self;
    return CONN_DRAINING; /* any state after the login */
}

bool auth_sees(const struct session *session, struct span stream)
{
    return session != NULL && stream.size != 0;
}

bool auth_may(const struct session *session, const struct rules_wish *wish)
{
    return auth_sees(session, wish->name);
}

bool to_raftd_has_room(struct to_raftd *self)
{
    return self != NULL;
}

void to_raftd_ask(struct to_raftd *self, struct request *request, uint16_t type, struct span meta)
{
    (void) self;
    buf_append(&event_add((struct event){WRITE, .request = request, .type = type})->bytes, meta);
}

static void gateway_catch_up(struct gateway *self, size_t revision)
{
    while (self->applied < revision) {
        ck_assert_int_eq(catalog_apply(self->frontd.catalog, buf_span(&world.log[self->applied++])),
                         0);
    }
}

void to_raftd_when(struct to_raftd *self, struct request *request, uint64_t revision)
{
    if (!world.is_lossy || below(8) != 0) {
        gateway_catch_up((struct gateway *) self, revision);
    }
    request->resume(request);
}

/* --- raftd and logd --- */

static struct buf *log_add(void)
{
    ck_assert_uint_lt(world.log_size, LOG_MAX);
    struct buf *entry = &world.log[world.log_size++];
    pb_append_varint(entry, CATALOG_CHANGES__REVISION, world.log_size);
    return entry;
}

/* The note of a commit is the round of its member. */
static void floor_set(struct span control, struct buf *out)
{
    struct span range = pb_find_bytes(control, GROUP_CONTROL__RANGE);
    uint64_t round =
        strtoull((const char *) pb_find_bytes(control, GROUP_CONTROL__NOTE).data, 0, 10);
    if (world.floor == 0) {
        world.floor = pb_find_varint(control, GROUP_CONTROL__FLOOR); /* a new group begins there */
    }
    bool changes = world.floor + 1 >= pb_find_varint(range, OFFSET_RANGE__FIRST) &&
                   world.floor < pb_find_varint(range, OFFSET_RANGE__LAST);
    if (changes) {
        ck_assert_msg(round >= world.floor_round, "seed %" PRIu64 ": an old member has committed",
                      world.seed);
        world.floor = pb_find_varint(control, GROUP_CONTROL__FLOOR);
        world.floor_round = round;
        world.is_sought = false;
        world.commits++;
    }
    pb_append_varint(out, GROUP_CONTROL_OK__FLOOR, world.floor);
    pb_append_varint(out, GROUP_CONTROL_OK__CHANGED, changes);
}

static void event_do(struct event *self)
{
    struct buf out = {0};
    if (self->kind == WRITE && rosters_accept(&world.rosters, buf_span(&self->bytes))) {
        rosters_put(&world.rosters, buf_span(&self->bytes), 0);
        pb_append_bytes(log_add(), CATALOG_CHANGES__ROSTERS, buf_span(&self->bytes));
    } else if (self->kind == ASK && self->type == RAILGUN__FRAME__BODY_GROUP_CONTROL) {
        floor_set(buf_span(&self->bytes), &out);
    } else if (self->kind == ASK) {
        size_t info = pb_begin(&out, DESCRIBE_OK__GROUP);
        pb_append_varint(&out, GROUP_INFO__FLOOR, world.floor);
        pb_append_varint(&out, GROUP_INFO__NOTE_HOLDS, world.floor != 0 && !world.is_sought);
        pb_end(&out, info);
    }
    buf_release(&self->bytes);
    self->bytes = out;
    self->revision = world.log_size;
    self->is_done = true;
}

static void write_answer(struct event *self, bool is_lost)
{
    struct buf meta = {0};
    pb_append_varint(&meta, CATALOG_WATCH_OK__REVISION, self->revision);
    self->request->done(self->request, is_lost ? BUS_UNKNOWN : BUS_OK,
                        &(struct bus_message){.meta = buf_span(&meta)});
    request_give(world.requests, self->request);
    self->request = NULL;
    buf_release(&meta);
}

static void event_step(size_t index)
{
    struct event *at = &world.events[index];
    bool is_lost = world.is_lossy && below(10) == 0;
    if (!at->is_done && at->request != NULL && is_lost) {
        write_answer(at, true); /* it is stored later */
        return;
    }
    if (!at->is_done) {
        event_do(at);
        return;
    }
    struct event event = *at;
    *at = world.events[--world.event_count];
    if (event.request != NULL) {
        write_answer(&event, is_lost);
    } else if (event.client != NULL && event.kind == CONFIRM) {
        gateway_catch_up(event.client->gateway, is_lost ? 0 : event.revision);
        event.client->call.is_catalog_confirmed = !is_lost;
    } else if (event.client != NULL) {
        event.answer(&event.client->call, event.ud,
                     &(struct gateway_answer){.body = buf_span(&event.bytes)});
    }
    if (event.client != NULL) {
        event.client->awaited--;
    }
    buf_release(&event.bytes);
}

/* --- clients --- */

static void request_write(struct client *self, struct kafka_out *out)
{
    struct span instance = self->instance != NULL ? span_of(self->instance) : (struct span){0};
    char note[32];
    KAFKA_WRITE(out, PUT(ARRAY, 1, .since = self->key == DESCRIBE ? 0 : INT16_MAX),
                PUT_BYTES(STRING, span_of("a group")));
    if (self->key == JOIN) {
        KAFKA_WRITE(out, PUT(I32, SESSION_MS), PUT(I32, SESSION_MS));
    } else if (self->key != FETCH) {
        KAFKA_WRITE(out, PUT(I32, self->generation));
    }
    if (self->key != FETCH) {
        KAFKA_WRITE(out, PUT_BYTES(STRING, span_of(self->id)),
                    PUT_BYTES(NULLABLE, instance, .since = 3));
    }
    if (self->key == JOIN) {
        KAFKA_WRITE(out, PUT_BYTES(STRING, span_of("consumer")), PUT(ARRAY, 1),
                    PUT_BYTES(STRING, span_of("range")), PUT_BYTES(BYTES, span_of("topics")));
    } else if (self->key == SYNC) {
        KAFKA_WRITE(out, PUT(ARRAY, self->other_count));
        buf_append(&out->bytes, buf_span(&self->others));
    } else if (self->key == FETCH || self->key == COMMIT) {
        KAFKA_WRITE(out, PUT(ARRAY, 1), PUT_BYTES(STRING, span_of("t")), PUT(ARRAY, 1),
                    PUT(I32, 0));
    }
    if (self->key == COMMIT) { /* all offsets differ, and they do not only rise */
        (void) snprintf(note, sizeof(note), "%" PRId64 " ", self->round);
        KAFKA_WRITE(out, PUT(I64, ++world.offsets * 7919 % 1000003), PUT(I32, -1),
                    PUT_BYTES(STRING, span_of(note)));
    }
}

static void call_begin(struct client *self)
{
    static const int16_t versions[] = {
        [COMMIT] = 7, [FETCH] = 2, [JOIN] = 5, [HEARTBEAT] = 3, [SYNC] = 3, [DESCRIBE] = 0};
    struct kafka_out out = {.version = versions[self->key]};
    const struct kafka_api *api = self->gateway->part->apis;
    request_write(self, &out);
    self->request = out.bytes;
    self->call = (struct kafka_call){.frontd = &self->gateway->frontd,
                                     .session = &world.session,
                                     .rooms = &self->gateway->part->rooms,
                                     .client_id = span_of("c"),
                                     .in = {buf_span(&self->request), out.version},
                                     .out.version = out.version};
    self->is_calling = true;
    while (api->key != (int16_t) self->key) {
        api++;
    }
    api->handle(&self->call);
}

/* Also without a reply. */
static void call_end(struct client *self)
{
    if (self->call.on_end != NULL) {
        self->call.on_end(&self->call);
    }
    for (size_t i = 0; i < world.event_count; i++) {
        world.events[i].client = world.events[i].client == self ? NULL : world.events[i].client;
    }
    for (size_t at = 0; at < self->memory.size; at += sizeof(void *)) {
        void *memory = NULL;
        memcpy(&memory, self->memory.data + at, sizeof(memory));
        mem_free(memory);
    }
    buf_release(&self->memory);
    buf_release(&self->request);
    buf_release(&self->call.out.bytes);
    self->call.on_end = self->next = NULL;
    self->is_calling = self->has_reply = false;
    self->awaited = 0;
}

static void join_read(struct client *self, struct kafka_in *in, int64_t error)
{
    struct kafka_out out = {0};
    struct span id = {0};
    int64_t generation = 0;
    KAFKA_READ(in, GET(I32, &generation), SKIP(STRING), SKIP(STRING), GET_BYTES(STRING, &id),
               GET(ARRAY, &self->other_count));
    if (error == 0 || error == KAFKA_MEMBER_ID_REQUIRED) {
        (void) snprintf(self->id, sizeof(self->id), "%.*s", (int) id.size, (const char *) id.data);
        self->generation = generation;
    }
    world.rounds += self->other_count != 0;
    for (int64_t i = 0; i < self->other_count; i++) {
        uint8_t assignment[8];
        kafka_put_number(assignment, sizeof(assignment), i == 0 ? world.rounds : -world.rounds);
        KAFKA_READ(in, GET_BYTES(STRING, &id), SKIP(NULLABLE), SKIP(BYTES));
        KAFKA_WRITE(&out, PUT_BYTES(STRING, id), PUT_BYTES(BYTES, span_make(assignment, 8)));
    }
    buf_release(&self->others);
    self->others = out.bytes;
}

static int64_t reply_read(struct client *self)
{
    struct kafka_in in = {.rest = buf_span(&self->call.out.bytes)};
    int64_t error = 0;
    if (self->key == COMMIT || self->key == FETCH) { /* the error comes last */
        (void) kafka_take(&in, in.rest.size - 2);
    } else {
        KAFKA_READ(&in, SKIP(I32));
    }
    KAFKA_READ(&in, GET(I16, &error));
    if (self->key == JOIN) {
        join_read(self, &in, error);
    } else if (self->key == SYNC && error == 0) {
        KAFKA_READ(&in, SKIP(I32), GET(I64, &self->round));
        self->is_owner = self->round > 0;
        self->round = self->is_owner ? self->round : -self->round;
    }
    ck_assert(!in.is_bad && in.rest.size == (self->key == SYNC && error != 0 ? 4U : 0U));
    return error;
}

static void reply_take(struct client *self)
{
    int64_t error = reply_read(self);
    call_end(self);
    if (error == KAFKA_NOT_COORDINATOR || error == KAFKA_COORDINATOR_NOT_AVAILABLE ||
        (error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS && self->key <= FETCH)) {
        do {
            self->gateway = &world.gateways[below(GATEWAYS)];
        } while (self->gateway == world.frozen);
        self->key = self->key == SYNC ? JOIN : self->key;
        return;
    }
    ck_assert_msg(error == 0 || !world.is_stable, "seed %" PRIu64 ": request %d gets error %d",
                  world.seed, self->key, (int) error);
    if (error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID) {
        self->id[0] = '\0';
    }
    self->key = error != 0                   ? JOIN
                : self->key == JOIN          ? SYNC
                : self->key == SYNC          ? FETCH
                : self->is_owner && below(2) ? COMMIT
                                             : HEARTBEAT;
}

static void client_step(struct client *self)
{
    if (self->has_reply) {
        reply_take(self);
    } else if (!self->is_calling && !self->is_silent) {
        call_begin(self);
    } else if (self->next != NULL && self->awaited == 0) {
        kafka_step_fn *next = self->next;
        self->next = NULL;
        next(&self->call);
    }
}

/* --- the world --- */

/* `live` has a bit for each gateway. */
static void gateway_see(struct gateway *self, uint64_t live)
{
    self->broker_count = 0;
    for (int64_t id = 1; id <= GATEWAYS; id++) {
        bool is_self = id == (int64_t) self->frontd.node;
        if (is_self || (live >> (id - 1) & 1) != 0) {
            self->brokers[self->broker_count++] = (struct kafka_broker){id, .is_self = is_self};
        }
    }
}

static void gateway_stop(struct gateway *self)
{
    for (struct client *each = world.clients; each < world.clients + CLIENTS; each++) {
        if (each->gateway == self) {
            call_end(each);
            each->key = each->key == SYNC ? JOIN : each->key;
        }
    }
    kafka_admin_free(self->part);
}

static void world_begin(uint64_t seed)
{
    memset(&world, 0, sizeof(world));
    prng_init(&world.prng, world.seed = seed);
    world.now_ms = 1;
    world.lags = &world.gateways[seed % GATEWAYS];
    world.requests = request_pool_new();
    world.rosters.by_key = hash_new();
    world.session.namespace_ = span_of(seed % 2 == 0 ? "default" : "games");
    world.session.who.verbs = ACCESS_CONSUME;
    struct buf *first = log_add();
    size_t item = pb_begin(first, CATALOG_CHANGES__MODE);
    pb_append_varint(first, CATALOG_MODE__LEVEL, CLUSTER_LEVEL_SIX);
    pb_end(first, item);
    item = pb_begin(first, CATALOG_CHANGES__STREAMS);
    pb_append_bytes(first, CATALOG_STREAM__NAMESPACE, world.session.namespace_);
    pb_append_bytes(first, CATALOG_STREAM__NAME, span_of("t"));
    pb_append_varint(first, CATALOG_STREAM__LOG_GROUP, 1024);
    pb_end(first, item);
    for (size_t i = 0; i < GATEWAYS; i++) {
        struct gateway *each = &world.gateways[i];
        static struct settings settings;
        each->frontd = (struct frontd){.catalog = catalog_new(),
                                       .settings = &settings,
                                       .loop = (struct loop *) each,
                                       .node = i + 1,
                                       .requests = world.requests,
                                       .raftd = (struct to_raftd *) each};
        each->wheel = wheel_new(world.now_ms);
        catalog_watched(each->frontd.catalog, 1);
        gateway_catch_up(each, 1);
        gateway_see(each, 7);
        each->part = kafka_admin_new(&each->frontd);
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        world.clients[i] = (struct client){
            .key = JOIN, .gateway = world.gateways, .instance = i == seed % 8 ? "static" : NULL};
    }
}

static void world_end(void)
{
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_stop(&world.gateways[i]);
    }
    while (world.event_count != 0) {
        event_step(0);
    }
    for (size_t i = 0; i < GATEWAYS; i++) {
        catalog_destroy(&world.gateways[i].frontd.catalog);
        wheel_destroy(&world.gateways[i].wheel);
    }
    for (size_t i = 0; i < CLIENTS; i++) {
        buf_release(&world.clients[i].others);
    }
    while (world.log_size != 0) {
        buf_release(&world.log[--world.log_size]);
    }
    rosters_release(&world.rosters);
    request_pool_destroy(&world.requests);
    metrics_destroy(&world.metrics);
}

static void world_step(void)
{
    struct gateway *gateway = &world.gateways[below(GATEWAYS)];
    uint64_t what = below(20);
    if (what < 10) {
        client_step(&world.clients[below(CLIENTS)]);
    } else if (what < 18 && world.event_count != 0) {
        event_step(below(world.event_count));
    } else if (what == 18 && gateway != world.lags) {
        gateway_catch_up(gateway, world.log_size);
    } else if (what == 19) {
        world.now_ms += 50;
        for (gateway = world.gateways; gateway < world.gateways + GATEWAYS; gateway++) {
            if (gateway != world.frozen) {
                (void) wheel_run(gateway->wheel, world.now_ms);
            }
        }
    }
}

/* Restart a gateway, or change whom one or all take for live. */
static void world_move(bool all_agree)
{
    struct gateway *gateway = &world.gateways[below(GATEWAYS)];
    uint64_t live = 1 + below(7);
    if (below(3) == 0) {
        gateway_stop(gateway);
        gateway->part = kafka_admin_new(&gateway->frontd);
    }
    for (struct gateway *each = world.gateways; each < world.gateways + GATEWAYS; each++) {
        if (all_agree || each == gateway) {
            gateway_see(each, live);
        }
    }
}

/* Without faults, all members must come to the same round, and commit. */
static void world_settle(void)
{
    world.is_lossy = false;
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_see(&world.gateways[i], 7);
    }
    for (unsigned steps = 0, calm = 0; calm < 1000; steps++, calm++) {
        ck_assert_msg(steps < 50000, "seed %" PRIu64 ": the group does not settle", world.seed);
        world_step();
        for (const struct client *each = world.clients; each < world.clients + CLIENTS; each++) {
            bool works = each->key == HEARTBEAT || each->key == COMMIT;
            calm = works && (uint64_t) each->round == world.floor_round ? calm : 0;
        }
    }
}

static void client_restart(struct client *self)
{
    call_end(self);
    self->id[0] = '\0';
    self->key = JOIN;
}

TEST(moves_of_a_stable_group_refuse_no_commit_and_cause_no_rebalance)
{
    for (uint64_t seed = 1; seed <= 16; seed++) {
        world_begin(seed);
        world_settle();
        uint64_t commits = world.commits;
        world.is_stable = world.is_lossy = true;
        for (unsigned step = 0; step < 6000; step++) {
            if (below(200) == 0) {
                world_move(below(2));
            }
            world_step();
        }
        world_settle();
        ck_assert_uint_gt(world.commits, commits);
        world_end();
    }
}

TEST(moves_during_rebalances_end_well_and_no_old_member_overwrites_a_commit)
{
    for (uint64_t seed = 1; seed <= 40; seed++) {
        world_begin(seed);
        world.is_lossy = true;
        for (unsigned step = 0; step < 15000; step++) {
            struct client *client = &world.clients[below(CLIENTS)];
            if (below(400) == 0) {
                world_move(false);
            } else if (below(1500) == 0) {
                client_restart(client);
            } else if (below(150) == 0 && !client->is_calling) {
                client->gateway = &world.gateways[below(GATEWAYS)];
            }
            world_step();
        }
        world_settle();
        world_end();
    }
}

TEST(a_coordinator_that_misses_its_successor_overwrites_no_commit)
{
    for (uint64_t seed = 1; seed <= 8; seed++) {
        world_begin(seed);
        world_settle();
        uint64_t round = world.floor_round;
        struct gateway *old = world.clients[0].gateway;
        size_t index = (size_t) (old - world.gateways);
        world.lags = world.frozen = old;
        for (size_t i = 0; i < GATEWAYS; i++) {
            gateway_see(&world.gateways[i], i == index ? 0 : 7 & ~(1U << index));
        }
        for (struct client *each = world.clients; each < world.clients + CLIENTS; each++) {
            if (!each->is_owner) {
                call_end(each);
                each->gateway = &world.gateways[(index + 1) % GATEWAYS];
            }
        }
        for (unsigned step = 0; step < 10000; step++) {
            world_step();
        }
        world.frozen = NULL;
        world_settle();
        ck_assert_uint_gt(world.floor_round, round);
        world_end();
    }
}

TEST(a_new_coordinator_notices_a_seek)
{
    world_begin(1);
    world_settle();
    int64_t rounds = world.rounds;
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_stop(&world.gateways[i]);
        world.gateways[i].part = kafka_admin_new(&world.gateways[i].frontd);
    }
    while (world.event_count != 0) {
        event_step(0);
    }
    world.floor = 1;
    world.is_sought = true;
    while (world.is_sought) {
        world_step();
    }
    ck_assert_uint_gt(world.floor_round, (uint64_t) rounds);
    world_end();
}

TEST(silent_members_leave_the_roster_even_if_its_gateway_has_died)
{
    world_begin(2);
    world.lags = NULL;
    world_settle();
    for (size_t i = 0; i < CLIENTS; i++) {
        call_end(&world.clients[i]);
        world.clients[i].is_silent = true;
    }
    const struct roster *roster = hash_next(world.rosters.by_key, &(size_t){0});
    struct gateway *dead = &world.gateways[roster->node - 1];
    gateway_stop(dead);
    dead->frontd.is_draining = true;
    dead->part = kafka_admin_new(&dead->frontd);
    for (size_t i = 0; i < GATEWAYS; i++) {
        gateway_see(&world.gateways[i], 7 & ~(1U << (dead->frontd.node - 1)));
    }
    for (uint64_t end_ms = world.now_ms + 3 * (uint64_t) SESSION_MS; world.now_ms < end_ms;) {
        world_step();
    }
    ck_assert_uint_eq(hash_count(world.rosters.by_key), 1);
    ck_assert(!roster_has_members(hash_next(world.rosters.by_key, &(size_t){0})));
    world_end();
}

TEST(a_group_begins_above_the_generations_of_those_that_are_forgotten)
{
    const struct span key = span_of("default/old");
    LOCAL_BUF(old);
    world_begin(4);
    world.lags = NULL;
    VIEW_WRITE(&old, catalog_roster, .key = key, .version = 1, .kind = 1, .generation = 700);
    rosters_put(&world.rosters, buf_span(&old), 0);
    pb_append_bytes(log_add(), CATALOG_CHANGES__ROSTERS, buf_span(&old));
    for (size_t i = 0; i < CLIENTS; i++) {
        world.clients[i].is_silent = true;
    }
    while (world.now_ms < 5 * (uint64_t) SESSION_MS) {
        world_step();
    }
    ck_assert_ptr_null(hash_get(world.rosters.by_key, key));
    for (size_t i = 0; i < CLIENTS; i++) {
        world.clients[i].is_silent = false;
    }
    world_settle();
    ck_assert_int_gt(world.clients[0].generation, 700);
    world_end();
}

TEST(a_group_that_has_just_ended_on_another_gateway_is_described_as_dead)
{
    world_begin(2);
    world_settle();
    struct client *client = world.clients;
    const struct roster *roster = hash_next(world.rosters.by_key, &(size_t){0});
    struct buf *entry = log_add();
    size_t item = pb_begin(entry, CATALOG_CHANGES__ROSTERS);
    pb_append_bytes(entry, CATALOG_ROSTER__KEY, roster->key);
    pb_end(entry, item);
    gateway_catch_up(client->gateway, world.log_size);
    call_end(client);
    client->key = DESCRIBE;
    call_begin(client);
    ck_assert(memmem(client->call.out.bytes.data, client->call.out.bytes.size, "Dead", 4) != NULL);
    world_end();
}

TEST(without_the_catalogue_a_member_gets_only_errors_that_java_retries)
{
    world_begin(1);
    struct client *client = world.clients;
    catalog_destroy(&client->gateway->frontd.catalog);
    client->gateway->frontd.catalog = catalog_new();
    gateway_see(client->gateway, 0);
    for (client->key = HEARTBEAT; client->key <= SYNC; client->key += SYNC - HEARTBEAT) {
        call_begin(client);
        ck_assert_int_eq(reply_read(client), KAFKA_COORDINATOR_NOT_AVAILABLE);
        call_end(client);
    }
    world_end();
}
