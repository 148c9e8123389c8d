/* es: reads and writes frames of ephemeral messages in place. EsPublish and EsDeliver have the same
 * `messages` fields, so whole messages pass from one to the other as bytes.
 *
 * The readers are as strict as a view's _check, with these differences:
 * - in EsPublish the exchange must come before the messages;
 * - in EsMessage only headers may appear more than once;
 * - the ids of an EsBlock must be packed and appear once;
 * - topics are not checked: until topic_check has accepted a topic, it may be any bytes.
 *
 * All readers return 0 or ERR_PROTOCOL unless stated. */
#ifndef COMMON_WIRE_ES_H
#define COMMON_WIRE_ES_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/wire/client.view.h"
#include "common/wire/router.view.h"

struct es_limits {
    uint64_t message_bytes_max; /* default 1 MiB: size of the encoded EsMessage */
    /* default 65,536 per frame; the caller must count them, because es_next does not */
    uint32_t messages_max;
    uint32_t key_bytes_max;    /* default 128 */
    uint32_t headers_max;      /* default 32 */
    uint32_t header_bytes_max; /* default 16 KiB, counted as in batch.h */
};
struct es_limits es_limits_default(void);
/* For messages that a frontd has accepted: they have any size, and any number of headers. */
struct es_limits es_limits_accepted(void);

struct es_publish {
    struct span exchange;
    /* the fields `messages`: walk with es_next, which skips unknown fields */
    struct span messages;
};
int es_publish_read(struct span body, struct es_publish *ret_publish);

struct es_message {
    struct span topic;
    struct span payload;
    struct span key;
    struct span reply_to;
    uint32_t headers;  /* number of headers; read them with batch_header_next */
    struct span raw;   /* the EsMessage's bytes */
    struct span field; /* the same message with tag and length */
};

/* Read the next message, check form and limits, and advance *rest. Returns 1 if *ret_message is
 * set; 0 at the end; or ERR_PROTOCOL for a malformed message: then *rest is unchanged.
 * ERR_TOO_LARGE (over a limit) and ERR_BAD_REQUEST (the topic is longer than TOPIC_SIZE_MAX) skip
 * the message, and the walk may continue. */
int es_next(struct span *rest, const struct es_limits *limits, struct es_message *ret_message);
/* Like es_next, for the bytes of a single EsMessage (in Request, Reply, Result). Returns 0 or the
 * same errors. `field` stays empty. */
int es_message_read(struct span raw, const struct es_limits *limits,
                    struct es_message *ret_message);

/* Append one message as a `messages` field. `headers` are encoded fields (es_header_append). Absent
 * parts have size 0. */
void es_append(struct buf *out, struct span topic, struct span payload, struct span key,
               struct span headers, struct span reply_to);
static inline size_t es_part_size(struct span part)
{
    return part.size != 0 ? 1 + pb_varint_size(part.size) + part.size : 0;
}
/* The size of an EsMessage, without tag and length. Inline, because callers usually pass constants
 * for absent parts. */
static inline size_t es_append_raw_size(struct span topic, struct span payload, struct span key,
                                        struct span headers, struct span reply_to)
{
    return es_part_size(topic) + es_part_size(payload) + es_part_size(key) + headers.size +
           es_part_size(reply_to);
}
/* How many bytes es_append will add. */
static inline size_t es_append_size(struct span topic, struct span payload, struct span key,
                                    struct span headers, struct span reply_to)
{
    size_t size = es_append_raw_size(topic, payload, key, headers, reply_to);
    return 1 + pb_varint_size(size) + size;
}
void es_header_append(struct buf *headers, struct span name, struct span value);

/* A block of EsForward. Start with *rest = the body. es_block_next returns 1 for a block, 0 at the
 * end, or ERR_PROTOCOL. It does not check `messages`: use es_next. */
int es_block_next(struct span *rest, struct es_block_view *ret_block);
uint64_t es_block_id(const struct es_block_view *block, uint32_t index);
/* Append one block. `ids` replace those of `block`, and are in the machine's byte order.
 * Its `messages` are fields written by es_append. */
void es_block_append(struct buf *out, const uint64_t *ids, uint32_t id_count,
                     const struct es_block_view *block);

#endif
