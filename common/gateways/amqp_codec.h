/* amqp_codec: the syntax of AMQP 0-9-1, with RabbitMQ's types of fields. No I/O. */
#ifndef COMMON_GATEWAYS_AMQP_CODEC_H
#define COMMON_GATEWAYS_AMQP_CODEC_H

#include "common/base/buf.h"

enum {
    AMQP_SHORT_MAX = 255,
    AMQP_FRAME_MIN = 4096,
    AMQP_FRAME_MAX = 128 << 10,
    AMQP_FRAME_HEAD = 7,
    AMQP_FRAME_OVERHEAD = AMQP_FRAME_HEAD + 1,
    AMQP_FRAME_END = 0xce,
    AMQP_NESTING_MAX = 64, /* of tables and arrays */
    AMQP_BODY_MAX = 16 << 20,
};

enum amqp_frame_type {
    AMQP_FRAME_METHOD = 1,
    AMQP_FRAME_HEADER = 2,
    AMQP_FRAME_BODY = 3,
    AMQP_FRAME_HEARTBEAT = 8,
};

enum amqp_code {
    AMQP_OK = 0,
    AMQP_NO_ROUTE = 312,
    AMQP_CONNECTION_FORCED = 320,
    AMQP_ACCESS_REFUSED = 403,
    AMQP_NOT_FOUND = 404,
    AMQP_RESOURCE_LOCKED = 405,
    AMQP_PRECONDITION_FAILED = 406,
    AMQP_FRAME_ERROR = 501,
    AMQP_SYNTAX_ERROR = 502,
    AMQP_COMMAND_INVALID = 503,
    AMQP_CHANNEL_ERROR = 504,
    AMQP_UNEXPECTED_FRAME = 505,
    AMQP_RESOURCE_ERROR = 506,
    AMQP_NOT_ALLOWED = 530,
    AMQP_NOT_IMPLEMENTED = 540,
    AMQP_INTERNAL_ERROR = 541,
};
/* "NOT_FOUND" */
const char *amqp_code_name(enum amqp_code code);

/* --- reading. After the end of the bytes, or a bad table, all values are 0 or empty. --- */

struct amqp_reader {
    struct span rest;
    bool has_failed;
};
struct span amqp_read_bytes(struct amqp_reader *self, size_t size);
/* An unsigned number of 1 to 8 bytes. */
uint64_t amqp_read_number(struct amqp_reader *self, size_t size);
struct span amqp_read_short(struct amqp_reader *self);
struct span amqp_read_long(struct amqp_reader *self);
/* Check a table, and return its fields. Everywhere, a table is its fields without their length. */
struct span amqp_read_table(struct amqp_reader *self);

struct amqp_value {
    uint8_t type;      /* such as 'S'; 0: there is no such field */
    struct span bytes; /* for 'S', 'x', 'F' and 'A': without their length */
};
bool amqp_table_is_valid(struct span table);
/* These two return false at the end, and at malformed bytes. */
bool amqp_table_next(struct span *rest, struct span *ret_name, struct amqp_value *ret_value);
bool amqp_array_next(struct span *rest, struct amqp_value *ret_value);
/* The first field of this name. */
struct amqp_value amqp_table_find(struct span table, struct span name);
/* Returns false if it has none of the integer types. */
bool amqp_value_integer(struct amqp_value value, int64_t *ret_number);

/* --- writing --- */

void amqp_put_number(struct buf *out, size_t size, uint64_t number);
void amqp_put_short(struct buf *out, struct span text); /* at most its first 255 bytes */
void amqp_put_long(struct buf *out, struct span bytes); /* also for a table */
void amqp_put_value(struct buf *array, struct amqp_value value);
void amqp_put_field(struct buf *table, struct span name, struct amqp_value value);
void amqp_put_text_field(struct buf *table, const char *name, struct span text);
void amqp_put_integer_field(struct buf *table, const char *name, int64_t number);
void amqp_put_bool_field(struct buf *table, const char *name, bool is_true);
/* Append the payload between these two. */
size_t amqp_frame_begin(struct buf *out, enum amqp_frame_type type, uint16_t channel);
void amqp_frame_end(struct buf *out, size_t begin);

#endif
