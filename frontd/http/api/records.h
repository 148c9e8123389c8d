/* records: the HTTP routes that publish (publish.c), read (read.c) and remove (remove.c) the
 * records of a stream, and that get and write a key (keys.c, key_write.c). */
#ifndef FRONTD_HTTP_API_RECORDS_H
#define FRONTD_HTTP_API_RECORDS_H

#include "common/show/position.h"
#include "common/wire/batch.h"

#include "frontd/http/web/web.h"

extern const struct web_part api_publish;
extern const struct web_part api_read;
extern const struct web_part api_keys;
extern const struct web_part api_remove;
extern const struct web_part api_erasures;

/* Does the request say that its body is JSON Lines? */
bool api_is_json_lines(const struct web_call *call);
/* The size of a batch: `bytes_max`, or what the quota allows this client in a second. So the quota
 * slows a large body down, and no batch waits so long that it is refused. */
uint64_t api_batch_bytes(const struct web_call *call, uint64_t bytes_max);
/* Find the key (Railgun-Key, or the parameter `key`), and append each Railgun-Header-NAME as the
 * field `headers` of a Record or EsMessage. Returns false after web_fail. */
bool api_key_and_headers(struct web_call *call, struct span *ret_key, struct buf *headers);
/* Append the request's headers that describe its body or its trace, such as traceparent, in the
 * same way. A Railgun-Header-NAME of the same name replaces each. */
void api_keep_headers(const struct web_call *call, struct span body, struct buf *headers);
/* These two are for a body with several messages. The first appends the request's traceparent and
 * tracestate, unless the encoded headers in `own` have a trace. `own` may be part of `headers`. */
void api_keep_trace(const struct web_call *call, struct span own, struct buf *headers);
/* Do that for each record that stays within the limits of the stream, which may be NULL. */
void api_trace_batch(const struct web_call *call, const struct catalog_stream *stream,
                     struct buf *batch);
/* Check the parameters `key` and `filter`. Returns false after web_fail. */
bool api_check_keys(struct web_call *call);
/* Append a list such as 7,10-12 as a field of OffsetRanges. Returns false if it is malformed. */
bool api_put_ranges(struct buf *out, uint32_t field, struct span list);

/* A record. As a text, STREAM_ID:OFFSET, it is the ID of an event; in quotes, an entity tag. */
struct api_tag {
    struct uuid stream_id;
    uint64_t offset; /* 0: the key has no value */
};
bool api_id_parse(struct span text, struct api_tag *ret_tag);
bool api_tag_parse(struct span text, struct api_tag *ret_tag);
void api_add_etag(struct web_call *call, const struct api_tag *tag);
/* Send the Read for the key in the path. api_key_of_answer takes its ReadOk. */
void api_ask_key(struct web_call *call);
void api_key_of_answer(const struct gateway_answer *answer, struct api_tag *ret_tag,
                       struct batch_record *ret_record);
/* Do If-Match and If-None-Match hold for a key with this tag? If not, responds with 412 or 304. */
bool api_conditions_hold(struct web_call *call, const struct api_tag *tag, bool is_get);

/* --- Kafka topics (read_topic.c) --- */

/* The stream in the path, where NAME._p0 is NAME. NULL: there is none. */
const struct catalog_stream *api_stream_of(const struct web_call *call);
/* Does the path name a topic with several partitions? */
bool api_names_topic(const struct web_call *call);
/* Add the member `partition` to the JSON object in the last line. */
void api_add_partition(struct buf *line, uint32_t partition);
/* The same for the field "amqp", if the record is an AMQP message. */
struct batch_record;
void api_add_amqp(struct buf *line, const struct batch_record *record);

struct api_topic_reader {
    bool shows_amqp;
    /* set by read.c */
    struct position from;
    struct uuid stream_id; /* nil: any */
    struct buf cursor;     /* it replaces `from` */
    uint64_t left;         /* how many records it may still get */
    uint64_t until_ms;     /* JSON Lines: it waits so long for a first record */
    bool has_limit;
    bool is_events;
    bool last_per_key;

    bool has_records;
    bool has_caught_up;
    struct buf text; /* not written yet */
};
/* Set `stream_id` and `cursor` from the ID of an event, or from Railgun-Next-Cursor. */
bool api_topic_cursor_parse(struct span text, struct api_topic_reader *self);
/* Send a Read. Pass its ReadOk to api_topic_take, which asks again while the response has room. */
void api_topic_ask(struct web_call *call, struct api_topic_reader *self);
void api_topic_take(struct web_call *call, struct api_topic_reader *self,
                    const struct gateway_answer *answer);
void api_topic_release(struct api_topic_reader *self);

#endif
