/* amqp_method: see the header. Owns the table of methods, which serves both directions. */
#include "common/gateways/amqp_method.h"

#include <stdlib.h>

#include "common/base/invariant.h"

/* The kind of a number is its size. */
enum kind { END = 0, U8 = 1, U16 = 2, U32 = 4, U64 = 8, BIT, SHORT, LONG, TABLE };
enum { UNUSED = 0, FIELDS_MAX = 9 };

struct field {
    uint8_t kind;
    uint8_t offset; /* in struct amqp_method, or UNUSED */
};
#define F(kind, name)                                                                              \
    {                                                                                              \
        (kind), offsetof(struct amqp_method, name)                                                 \
    }

/* In the order of their numbers. */
static const struct row {
    uint32_t id;
    const char *name;
    struct field fields[FIELDS_MAX + 1];
} rows[] = {
    {AMQP_CONNECTION_START,
     "connection.start",
     {F(U16, version), F(TABLE, arguments), F(LONG, mechanisms), F(LONG, locales)}},
    {AMQP_CONNECTION_START_OK,
     "connection.start-ok",
     {F(TABLE, arguments), F(SHORT, mechanism), F(LONG, response), {SHORT, UNUSED}}},
    {AMQP_CONNECTION_TUNE,
     "connection.tune",
     {F(U16, channel_max), F(U32, frame_max), F(U16, heartbeat)}},
    {AMQP_CONNECTION_TUNE_OK,
     "connection.tune-ok",
     {F(U16, channel_max), F(U32, frame_max), F(U16, heartbeat)}},
    {AMQP_CONNECTION_OPEN, "connection.open", {F(SHORT, vhost), {SHORT, UNUSED}, {U8, UNUSED}}},
    {AMQP_CONNECTION_OPEN_OK, "connection.open-ok", {{SHORT, UNUSED}}},
    {AMQP_CONNECTION_CLOSE, "connection.close", {F(U16, code), F(SHORT, text), F(U32, cause)}},
    {AMQP_CONNECTION_CLOSE_OK, "connection.close-ok", {{0}}},
    {AMQP_CONNECTION_BLOCKED, "connection.blocked", {F(SHORT, text)}},
    {AMQP_CONNECTION_UNBLOCKED, "connection.unblocked", {{0}}},
    {AMQP_CONNECTION_UPDATE_SECRET,
     "connection.update-secret",
     {F(LONG, response), F(SHORT, text)}},
    {AMQP_CONNECTION_UPDATE_SECRET_OK, "connection.update-secret-ok", {{0}}},
    {AMQP_CHANNEL_OPEN, "channel.open", {{SHORT, UNUSED}}},
    {AMQP_CHANNEL_OPEN_OK, "channel.open-ok", {{LONG, UNUSED}}},
    {AMQP_CHANNEL_FLOW, "channel.flow", {F(BIT, active)}},
    {AMQP_CHANNEL_FLOW_OK, "channel.flow-ok", {F(BIT, active)}},
    {AMQP_CHANNEL_CLOSE, "channel.close", {F(U16, code), F(SHORT, text), F(U32, cause)}},
    {AMQP_CHANNEL_CLOSE_OK, "channel.close-ok", {{0}}},
    {AMQP_ACCESS_REQUEST, "access.request", {{SHORT, UNUSED}, {U8, UNUSED}}},
    {AMQP_ACCESS_REQUEST_OK, "access.request-ok", {F(U16, count)}},
    {AMQP_EXCHANGE_DECLARE,
     "exchange.declare",
     {{U16, UNUSED},
      F(SHORT, exchange),
      F(SHORT, type),
      F(BIT, passive),
      F(BIT, durable),
      F(BIT, auto_delete),
      F(BIT, internal),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_EXCHANGE_DECLARE_OK, "exchange.declare-ok", {{0}}},
    {AMQP_EXCHANGE_DELETE,
     "exchange.delete",
     {{U16, UNUSED}, F(SHORT, exchange), F(BIT, if_unused), F(BIT, no_wait)}},
    {AMQP_EXCHANGE_DELETE_OK, "exchange.delete-ok", {{0}}},
    {AMQP_EXCHANGE_BIND,
     "exchange.bind",
     {{U16, UNUSED},
      F(SHORT, destination),
      F(SHORT, exchange),
      F(SHORT, key),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_EXCHANGE_BIND_OK, "exchange.bind-ok", {{0}}},
    {AMQP_EXCHANGE_UNBIND,
     "exchange.unbind",
     {{U16, UNUSED},
      F(SHORT, destination),
      F(SHORT, exchange),
      F(SHORT, key),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_EXCHANGE_UNBIND_OK, "exchange.unbind-ok", {{0}}},
    {AMQP_QUEUE_DECLARE,
     "queue.declare",
     {{U16, UNUSED},
      F(SHORT, queue),
      F(BIT, passive),
      F(BIT, durable),
      F(BIT, exclusive),
      F(BIT, auto_delete),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_QUEUE_DECLARE_OK,
     "queue.declare-ok",
     {F(SHORT, queue), F(U32, count), F(U32, consumers)}},
    {AMQP_QUEUE_BIND,
     "queue.bind",
     {{U16, UNUSED},
      F(SHORT, queue),
      F(SHORT, exchange),
      F(SHORT, key),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_QUEUE_BIND_OK, "queue.bind-ok", {{0}}},
    {AMQP_QUEUE_PURGE, "queue.purge", {{U16, UNUSED}, F(SHORT, queue), F(BIT, no_wait)}},
    {AMQP_QUEUE_PURGE_OK, "queue.purge-ok", {F(U32, count)}},
    {AMQP_QUEUE_DELETE,
     "queue.delete",
     {{U16, UNUSED}, F(SHORT, queue), F(BIT, if_unused), F(BIT, if_empty), F(BIT, no_wait)}},
    {AMQP_QUEUE_DELETE_OK, "queue.delete-ok", {F(U32, count)}},
    {AMQP_QUEUE_UNBIND,
     "queue.unbind",
     {{U16, UNUSED}, F(SHORT, queue), F(SHORT, exchange), F(SHORT, key), F(TABLE, arguments)}},
    {AMQP_QUEUE_UNBIND_OK, "queue.unbind-ok", {{0}}},
    {AMQP_BASIC_QOS, "basic.qos", {F(U32, prefetch_size), F(U16, count), F(BIT, global)}},
    {AMQP_BASIC_QOS_OK, "basic.qos-ok", {{0}}},
    {AMQP_BASIC_CONSUME,
     "basic.consume",
     {{U16, UNUSED},
      F(SHORT, queue),
      F(SHORT, consumer),
      F(BIT, no_local),
      F(BIT, no_ack),
      F(BIT, exclusive),
      F(BIT, no_wait),
      F(TABLE, arguments)}},
    {AMQP_BASIC_CONSUME_OK, "basic.consume-ok", {F(SHORT, consumer)}},
    {AMQP_BASIC_CANCEL, "basic.cancel", {F(SHORT, consumer), F(BIT, no_wait)}},
    {AMQP_BASIC_CANCEL_OK, "basic.cancel-ok", {F(SHORT, consumer)}},
    {AMQP_BASIC_PUBLISH,
     "basic.publish",
     {{U16, UNUSED}, F(SHORT, exchange), F(SHORT, key), F(BIT, mandatory), F(BIT, immediate)}},
    {AMQP_BASIC_RETURN,
     "basic.return",
     {F(U16, code), F(SHORT, text), F(SHORT, exchange), F(SHORT, key)}},
    {AMQP_BASIC_DELIVER,
     "basic.deliver",
     {F(SHORT, consumer), F(U64, tag), F(BIT, redelivered), F(SHORT, exchange), F(SHORT, key)}},
    {AMQP_BASIC_GET, "basic.get", {{U16, UNUSED}, F(SHORT, queue), F(BIT, no_ack)}},
    {AMQP_BASIC_GET_OK,
     "basic.get-ok",
     {F(U64, tag), F(BIT, redelivered), F(SHORT, exchange), F(SHORT, key), F(U32, count)}},
    {AMQP_BASIC_GET_EMPTY, "basic.get-empty", {{SHORT, UNUSED}}},
    {AMQP_BASIC_ACK, "basic.ack", {F(U64, tag), F(BIT, multiple)}},
    {AMQP_BASIC_REJECT, "basic.reject", {F(U64, tag), F(BIT, requeue)}},
    {AMQP_BASIC_RECOVER_ASYNC, "basic.recover-async", {F(BIT, requeue)}},
    {AMQP_BASIC_RECOVER, "basic.recover", {F(BIT, requeue)}},
    {AMQP_BASIC_RECOVER_OK, "basic.recover-ok", {{0}}},
    {AMQP_BASIC_NACK, "basic.nack", {F(U64, tag), F(BIT, multiple), F(BIT, requeue)}},
    {AMQP_CONFIRM_SELECT, "confirm.select", {F(BIT, no_wait)}},
    {AMQP_CONFIRM_SELECT_OK, "confirm.select-ok", {{0}}},
    {AMQP_TX_SELECT, "tx.select", {{0}}},
    {AMQP_TX_SELECT_OK, "tx.select-ok", {{0}}},
    {AMQP_TX_COMMIT, "tx.commit", {{0}}},
    {AMQP_TX_COMMIT_OK, "tx.commit-ok", {{0}}},
    {AMQP_TX_ROLLBACK, "tx.rollback", {{0}}},
    {AMQP_TX_ROLLBACK_OK, "tx.rollback-ok", {{0}}},
};

static int row_compare(const void *key, const void *row)
{
    uint32_t wanted = *(const uint32_t *) key;
    uint32_t id = ((const struct row *) row)->id;
    return (wanted > id) - (wanted < id);
}

static const struct row *row_of(uint32_t id)
{
    return bsearch(&id, rows, sizeof(rows) / sizeof(rows[0]), sizeof(rows[0]), row_compare);
}

const char *amqp_method_name(uint32_t id)
{
    const struct row *row = row_of(id);
    return row != NULL ? row->name : NULL;
}

bool amqp_method_read(struct span payload, struct amqp_method *method)
{
    struct amqp_reader reader = {.rest = payload};
    *method = (struct amqp_method){.id = (uint32_t) amqp_read_number(&reader, U32)};
    const struct row *row = row_of(method->id);
    uint64_t bits = 0;
    if (row == NULL) {
        return false;
    }
    for (const struct field *field = row->fields; field->kind != END; field++) {
        union {
            struct span bytes;
            uint64_t number;
        } unused;
        void *to = field->offset != UNUSED ? (char *) method + field->offset : (char *) &unused;
        if (field->kind == BIT) {
            bool is_first = field == row->fields || field[-1].kind != BIT;
            bits = is_first ? amqp_read_number(&reader, U8) : bits >> 1;
            *(bool *) to = (bits & 1) != 0;
        } else if (field->kind <= U64) {
            *(uint64_t *) to = amqp_read_number(&reader, field->kind);
        } else {
            *(struct span *) to = field->kind == SHORT  ? amqp_read_short(&reader)
                                  : field->kind == LONG ? amqp_read_long(&reader)
                                                        : amqp_read_table(&reader);
        }
    }
    return !reader.has_failed && reader.rest.size == 0;
}

void amqp_method_write(struct buf *out, uint16_t channel, const struct amqp_method *method)
{
    const struct row *row = row_of(method->id);
    size_t begin = amqp_frame_begin(out, AMQP_FRAME_METHOD, channel);
    unsigned bit = 0; /* a method has only one run of bits */
    INVARIANT(row != NULL);
    amqp_put_number(out, U32, method->id);
    for (const struct field *field = row->fields; field->kind != END; field++) {
        const void *from = (const char *) method + field->offset;
        if (field->offset == UNUSED) {
            amqp_put_number(out,
                            field->kind == SHORT  ? U8
                            : field->kind == LONG ? U32
                                                  : field->kind,
                            0);
        } else if (field->kind == BIT) {
            if (bit == 0) {
                buf_append_byte(out, 0);
            }
            out->data[out->size - 1] |= (uint8_t) (*(const bool *) from << bit++);
        } else if (field->kind <= U64) {
            amqp_put_number(out, field->kind, *(const uint64_t *) from);
        } else if (field->kind == SHORT) {
            amqp_put_short(out, *(const struct span *) from);
        } else {
            amqp_put_long(out, *(const struct span *) from);
        }
    }
    amqp_frame_end(out, begin);
}
