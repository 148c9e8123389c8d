/* Every request, with each of its fields at each limit. The node may accept or refuse them, but it
 * must go on, and read its logs again. Requests and fields come from client.proto, so new ones join
 * by themselves. */
#include <stdio.h>

#include "common/base/str.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/message.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/raw.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

enum { DEPTH_MAX = 8, CHANNEL = 1, UNKNOWN_FIELD = 999, CORR = 1000, LONG = 60 };

static const uint64_t NUMBERS[] = {INT64_MAX, UINT64_MAX, 0};
static const uint64_t SIZES[] = {8192, 1024, 255, 128, 0, 600 << 10};
static const uint64_t ROOMS[] = {0, 3}; /* for the fields with which frontd wraps a request */

/* Operations that would stop the node, or make it use the network. */
static const char LEFT_OUT[] =
    " OP_NONE INVITE DRAIN_NODE REMOVE_NODE RECOVER SET_STORE ADD_AUTHORITY ";
static const char FROM_SERVER[] =
    " go_away error deliver es_deliver result group_event events peers ";

/* The fields of an ordinary request, as FIELD or Message.FIELD. Numbers are 1. */
static const char USUAL[] =
    " stream name group user namespace consumer roles paths matchers topic payload batch records"
    " ranges range first last to at floor producer number ts_us times base_offset outputs message"
    " messages quota streams begins sync Dedup.id Dedup.forget Transact.transaction Ensure.version"
    " Cluster.settings ";

enum limit { NO_LIMIT, VALUE, MOST_ITEMS, MOST_FIELDS };

struct trial {
    struct node *node;
    struct raw *client;
    const ProtobufCFieldDescriptor *request;
    const ProtobufCFieldDescriptor *choice; /* its `op` or `kind`; may be NULL */
    int chosen;
    const ProtobufCFieldDescriptor *path[DEPTH_MAX]; /* to the field that is at a limit */
    unsigned depth;
    enum limit limit;
    uint64_t value;  /* a number, a size, or how many fields are added */
    unsigned fields; /* written so far */
    unsigned serial;
    char stream[16];
};

static bool is_in(const char *words, const char *word)
{
    return strstr(words, STR_FORMAT(128, " %s ", word)) != NULL;
}

static const ProtobufCFieldDescriptor *field_named(const struct trial *self, const char *name)
{
    return protobuf_c_message_descriptor_get_field_by_name(self->request->descriptor, name);
}

/* --- writing a request --- */

static bool is_usual(const struct trial *self, const ProtobufCMessageDescriptor *type,
                     const ProtobufCFieldDescriptor *field)
{
    const char *full = STR_FORMAT(128, "%s.%s", type->short_name, field->name);
    if (is_in(" Ensure.group ", full)) {
        return self->chosen == RAILGUN__KIND__KIND_GROUP;
    }
    return !is_in(" Ensure.stream DlqSpec.stream Txn.stream Txn.group Publish.producer "
                  "Publish.number ",
                  full) &&
           (is_in(USUAL, field->name) || is_in(USUAL, full) || is_in(" op kind ", field->name));
}

static void put_usual_text(const struct trial *self, const char *field, struct buf *out)
{
    bool creates = is_in(" ensure ensure_all ", self->request->name);
    bool is_of_group = self->chosen == RAILGUN__KIND__KIND_GROUP;
    if (is_in(" user ", field) || (creates && is_in(is_of_group ? " group " : " name ", field))) {
        buf_printf(out, "n%u",
                   creates || self->chosen == RAILGUN__ACCESS__OP__ADD_USER ? self->serial : 0);
    } else {
        buf_append_text(out, is_in(" stream name ", field) ? self->stream
                             : is_in(" roles ", field)     ? "read"
                             : is_in(" paths ", field)     ? "description"
                                                           : "g");
    }
}

static void put_message(struct trial *self, const ProtobufCMessageDescriptor *type, unsigned depth,
                        struct buf *out);

/* `depth` is the field's place on the path, from 1 on; above DEPTH_MAX: it is not on the path. */
static void put_field(struct trial *self, const ProtobufCFieldDescriptor *field, unsigned depth,
                      struct buf *out)
{
    bool is_set = depth == self->depth && self->limit == VALUE;
    uint64_t number = is_set ? self->value : field == self->choice ? (uint64_t) self->chosen : 1;
    LOCAL_BUF(bytes);
    self->fields++;
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        put_message(self, field->descriptor, depth, &bytes);
    } else if (field->type == PROTOBUF_C_TYPE_FIXED64) {
        pb_append_fixed64(out, field->id, number);
        return;
    } else if (field->type != PROTOBUF_C_TYPE_STRING && field->type != PROTOBUF_C_TYPE_BYTES) {
        pb_append_varint(out, field->id, number);
        return;
    } else if (is_set) {
        memset(buf_reserve(&bytes, number + 1), 'a', number);
        buf_advance(&bytes, number);
        if (number > 256) { /* texts are often cut here, which must not split a character */
            span_copy(bytes.data + 254, span_of("€"));
        }
    } else {
        put_usual_text(self, field->name, &bytes);
    }
    pb_append_bytes(out, field->id, buf_span(&bytes));
}

static void put_message(struct trial *self, const ProtobufCMessageDescriptor *type, unsigned depth,
                        struct buf *out)
{
    static const uint8_t filling[40]; /* with less, the limit of memory comes first */
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++) {
        bool is_on_path = depth < self->depth && self->path[depth] == field;
        bool is_many = is_on_path && depth + 1 == self->depth && self->limit == MOST_ITEMS;
        uint64_t count = is_many ? self->value : is_on_path || is_usual(self, type, field);
        for (uint64_t i = 0; i < count; i++) {
            put_field(self, field, is_on_path ? depth + 1 : DEPTH_MAX + 1, out);
        }
    }
    for (uint64_t i = 0; depth == self->depth && self->limit == MOST_FIELDS && i < self->value;
         i++) {
        pb_append_bytes(out, UNKNOWN_FIELD, span_make(filling, sizeof(filling)));
    }
}

/* --- sending --- */

static bool needs_consumer(const struct trial *self)
{
    return is_in(" ack extend credit pull cancel txn ", self->request->name);
}

/* What a restore or a copier has stored must also do for the entries that follow. */
static void open_and_use(struct trial *self)
{
    struct raw *client CLOSED_BY(raw_close) = raw_open(self->node);
    Railgun__StreamSpec spec = {MESSAGE(stream_spec),
                                .has_restoring = self->request->id == FRAME__RESTORE,
                                .copy_of = self->request->id == FRAME__COPY ? borrowed("") : NULL};
    Railgun__Purge purge = {MESSAGE(purge), .stream = self->stream};
    struct raw_frame answer;
    int code = 0;
    raw_ensure_specs(client, self->stream, &spec, NULL, NULL);
    ck_assert(WAIT_FOR(raw_publish(client, self->stream, "x", &code) != 0, LONG));
    ck_assert(raw_send(client, 0, CORR, FRAME__PURGE, &purge.base));
    raw_expect(client, FRAME__PURGE_OK, &answer);
    raw_close(&self->client);
}

/* Connect, and make a new stream on which the request has an effect. */
static void prepare(struct trial *self)
{
    Railgun__DedupSpec dedup = {MESSAGE(dedup_spec),
                                WITH(mode, RAILGUN__DEDUP_SPEC__MODE__DEDUP_OPTIONAL)};
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .dedup = &dedup,
                                UNLESS_0(restoring, self->request->id == FRAME__RESTORE),
                                .copy_of = self->request->id == FRAME__COPY ? borrowed("m") : NULL};
    Railgun__DlqSpec dlq = {MESSAGE(dlq_spec), .stream = borrowed("dead")};
    Railgun__GroupSpec group = {MESSAGE(group_spec), .dlq = &dlq};
    struct raw_delivery delivery;
    int code = 0;
    raw_close(&self->client);
    self->client = raw_open(self->node);
    if (!needs_consumer(self) && field_named(self, "stream") == NULL &&
        field_named(self, "name") == NULL) {
        return;
    }
    (void) snprintf(self->stream, sizeof(self->stream), "s%u", ++self->serial);
    raw_ensure_specs(self->client, self->stream, &spec, "g", &group);
    if (!spec.restoring && spec.copy_of == NULL) {
        ck_assert_uint_eq(raw_publish(self->client, self->stream, "x", &code), 1);
    } else { /* a write to another stream returns after this one's first entry is applied */
        ck_assert_uint_ne(raw_publish(self->client, "dead", "x", &code), 0);
    }
    if (needs_consumer(self)) {
        raw_consume(self->client, CHANNEL, self->stream, "g", 1);
        ck_assert(raw_deliver(self->client, CHANNEL, LONG, &delivery));
    }
}

/* Some requests have no answer, or a late one. A Pong shows that frontd has taken the request. */
static void send_at(struct trial *self, enum limit limit, uint64_t value)
{
    LOCAL_BUF(body);
    LOCAL_BUF(frames);
    struct raw_frame answer = {0};
    if (self->client == NULL) {
        prepare(self);
    }
    self->serial++;
    self->limit = limit;
    self->value = value;
    put_message(self, self->request->descriptor, 0, &body);
    bool opens = is_in(" consume es_subscribe watch ", self->request->name);
    frame_append(&frames,
                 opens                  ? self->serial
                 : needs_consumer(self) ? CHANNEL
                                        : 0,
                 CORR + self->serial, self->request->id, buf_span(&body));
    frame_append(&frames, 0, CORR, FRAME__PING, span_of(""));
    enum raw_got got = raw_send_bytes(self->client, buf_span(&frames)) ? RAW_FRAME : RAW_CLOSED;
    while (got == RAW_FRAME && answer.corr != CORR) {
        got = raw_receive(self->client, LONG, &answer);
    }
    ck_assert(test_in_time(got != RAW_NOTHING));
    if (got == RAW_CLOSED) {
        raw_close(&self->client);
    }
    if (is_in(" restore copy ", self->request->name)) {
        open_and_use(self);
    }
    for (int daemon = 0, status; daemon < NODE_DAEMONS; daemon++) {
        ck_assert_msg(!node_wait_end(self->node, (enum node_daemon) daemon, 0, &status),
                      "%s has ended near %s (%d), field %s",
                      node_daemon_name((enum node_daemon) daemon), self->request->name,
                      self->chosen, self->depth != 0 ? self->path[self->depth - 1]->name : "-");
    }
}

static void send_values(struct trial *self, const ProtobufCFieldDescriptor *field)
{
    if (field->type == PROTOBUF_C_TYPE_ENUM) {
        const ProtobufCEnumDescriptor *type = field->descriptor;
        for (unsigned i = 0; i <= type->n_values; i++) {
            send_at(self, VALUE, i < type->n_values ? (uint64_t) type->values[i].value : INT32_MAX);
        }
    } else if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_BYTES) {
        for (size_t i = 0; i < COUNT(SIZES); i++) {
            send_at(self, VALUE, SIZES[i]);
        }
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        send_at(self, VALUE, 1);
    } else {
        for (size_t i = 0; i < COUNT(NUMBERS); i++) {
            send_at(self, VALUE, NUMBERS[i]);
        }
    }
}

/* Send all limits of the message at the end of the path, and of all that it contains. */
static void send_limits(struct trial *self, const ProtobufCMessageDescriptor *type)
{
    const struct scan_limits limits = scan_limits_default();
    LOCAL_BUF(plain);
    self->limit = NO_LIMIT;
    self->fields = 0;
    put_message(self, self->request->descriptor, 0, &plain);
    uint64_t room = limits.fields_max - self->fields;
    for (size_t i = 0; i < COUNT(ROOMS); i++) {
        send_at(self, MOST_FIELDS, room - ROOMS[i]);
    }
    for (const ProtobufCFieldDescriptor *field = type->fields;
         field < type->fields + type->n_fields; field++) {
        ck_assert_uint_lt(self->depth, DEPTH_MAX);
        self->path[self->depth++] = field;
        raw_close(&self->client);
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            send_limits(self, field->descriptor);
        } else if (field != self->choice) {
            send_values(self, field);
        }
        if (field->label == PROTOBUF_C_LABEL_REPEATED || field == type->fields) {
            send_at(self, MOST_ITEMS, limits.repeated_max); /* any field may appear again */
        }
        self->depth--;
    }
}

static void send_request(struct trial *self)
{
    self->choice = field_named(self, field_named(self, "op") != NULL ? "op" : "kind");
    const ProtobufCEnumDescriptor *type = self->choice != NULL ? self->choice->descriptor : NULL;
    for (unsigned i = 0; i < (type != NULL ? type->n_values : 1); i++) {
        self->chosen = type != NULL ? type->values[i].value : 0;
        if (type == NULL || !is_in(LEFT_OUT, type->values[i].name)) {
            send_limits(self, self->request->descriptor);
            raw_close(&self->client);
        }
    }
}

static void expect_service(const struct node *node)
{
    node_expect(node,
                "set -e; [ $($A read kept) = paid ]; $A stream ensure later-$$; $A pub later-$$ x;"
                "$A stream ls > /dev/null; $A user ls > /dev/null",
                OK);
}

TEST_WITHIN(a_node_starts_again_after_every_request_at_each_of_its_limits, 900)
{
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    struct trial trial = {.node = node};
    node_expect(node, "$A stream ensure kept && $A pub kept paid && $A user add n0 --role read",
                OK);
    for (unsigned i = 0; i < railgun__frame__descriptor.n_fields; i++) {
        trial.request = &railgun__frame__descriptor.fields[i];
        if (trial.request->type == PROTOBUF_C_TYPE_MESSAGE &&
            strstr(trial.request->name, "_ok") == NULL &&
            !is_in(FROM_SERVER, trial.request->name)) {
            send_request(&trial);
        }
    }
    expect_service(node);
    node_stop_all(node);
    node_start_all(node);
    expect_service(node);
    node_kill_all(node);
    node_expect(node, "rm -r $D/data/raftd/db $D/data/logd/db", OK); /* so all entries are read */
    node_start_all(node);
    expect_service(node);
}
