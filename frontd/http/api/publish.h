/* publish: the state of a request that stores records. publish.c and key_write.c share it. */
#ifndef FRONTD_HTTP_API_PUBLISH_H
#define FRONTD_HTTP_API_PUBLISH_H

#include "common/show/timers.h"
#include "common/wire/client.view.h"

#include "frontd/http/api/lines.h"
#include "frontd/http/api/records.h"

struct publish {
    struct web_call *call;
    struct span id;
    struct span key;
    struct buf headers;
    uint64_t expected;  /* the offset of the next record; 0: any */
    struct buf message; /* the Publish that is being filled, without its last fields */
    struct wheel_timer timer;
    bool is_of_topic; /* with several partitions */

    /* a write to a key */
    bool is_append; /* of JSON Lines, which must all have the key */
    bool has_condition;
    uint64_t key_offset;
    bool reads_first;  /* the condition is no single offset: look at the key, and expect that */
    struct buf record; /* kept until then */

    /* a timer */
    bool sets_timer;
    struct span timer_name;
    struct when when;
    struct batch_record run; /* only its TTL */

    /* JSON Lines */
    bool is_traced; /* the request has a traceparent */
    bool has_length;
    bool is_due;  /* the batch has waited long enough */
    bool is_open; /* a batch waits for its answer */
    bool is_answered;
    struct api_lines lines;
    struct uuid stream_id; /* of the stream that got the first batch */
    struct buf scratch;
    struct buf next;         /* a record that did not fit into the batch */
    struct buf numbers;      /* uint64_t: the line of each record in `message` */
    struct buf open_numbers; /* the same for the open batch */
    uint64_t sent_lines;
    uint64_t stored_lines;
    uint64_t records;
    uint64_t duplicates;
    uint64_t first_offset;
    uint64_t last_offset;
};

/* Begin a call: read its headers and parameters. Returns NULL after web_fail. */
struct publish *publish_new(struct web_call *call, const struct web_events *events);
/* The call's on_end. */
void publish_end(struct web_call *call);
/* Send all later batches to the stream that has the name now, and never to a successor. */
void publish_pin_stream(struct publish *self);

/* Put the body into `message` as one record. */
void publish_add_body(struct publish *self, struct span body);
/* Put the records of all lines of the body into `message`. Returns false after web_fail. */
bool publish_add_lines(struct publish *self, struct span body);
/* Complete the Publish, whose batch is in `message`, and send it. */
void publish_send(struct publish *self);
/* Return the offset and the time of the batch's newest record as `base_offset` and `ts_us`. If all
 * records were duplicates, these are the values of the newest original. */
struct publish_ok_view publish_newest(struct span publish_ok);
/* Respond with the result of publish_newest. */
void publish_respond(struct publish *self, struct publish_ok_view newest);

/* The routes of key_write.c. */
void api_put_key(struct web_call *call);
void api_delete_key(struct web_call *call);
void api_append_to_key(struct web_call *call);

#endif
