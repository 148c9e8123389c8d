/* event_loop: lets a program that must not block, such as the Python library, use a client. Not
 * part of the public API. For consumers, see client/consume/wakeup.h. */
#ifndef CLIENT_BASE_EVENT_LOOP_H
#define CLIENT_BASE_EVENT_LOOP_H

#include <stdbool.h>

#include "common/base/span.h"

#include "client/railgun.h"

/* From now on, a call that finds the window or the send buffer full returns RG_ERR_AGAIN at once
 * and has no effect. Call it before other threads use the client. */
void client_never_wait_for_room(struct rg_client *client);

/* For a program that may never flush: call it after publishing to a topic. Does not wait. Returns
 * 0, or a refusal of an earlier message, which rg_es_flush then does not report. */
int client_poll_refusal(struct rg_client *client);

/* Inside an rg_published_fn: did the stream have the record's message ID already? */
bool publish_was_duplicate(void);

/* `wake` is called whenever rg_..._next may have a new result. It runs on any thread, with the
 * client's lock held: it must not call the library. A reader with `wake` renews its Read at the
 * end of the stream by itself, so pass no timeout to rg_reader_next. */
void reader_set_wakeup(struct rg_reader *reader, void (*wake)(void *ud), void *ud);
void subscription_set_wakeup(struct rg_subscription *subscription, void (*wake)(void *ud),
                             void *ud);

/* --- calls that do not wait ---
 *
 * Each function begins the blocking call that its comment names. It returns an error, noted for
 * rg_last_error. Or it returns 0, and then its callback is called once, perhaps before the function
 * returns. Inside the callback, rg_last_error has the cause of a failure. */

/* Runs on the I/O thread. `last_offset` is the highest offset of the records. Unlike the failure of
 * a background publish, a failure concerns neither rg_flush nor acknowledgements. */
struct on_written {
    void (*call)(void *ud, int result, const struct rg_published *published, uint64_t last_offset);
    void *ud;
};

/* rg_publish_batch. */
int publish_batch_begin(struct rg_client *client, const char *stream,
                        const struct rg_message *messages, size_t count,
                        const struct rg_expect *expect, struct on_written on_written);
/* rg_put and rg_append. After RG_ERR_OVERLOADED, the caller must try again itself. */
int put_begin(struct rg_client *client, const char *stream, const struct rg_message *message,
              const struct rg_put_options *options, struct on_written on_written);
int append_begin(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                 struct rg_bytes key, uint64_t if_offset, const struct rg_message *messages,
                 size_t count, struct on_written on_written);

/* Runs on any thread, with the client's lock held: it must not call the library. `answer` is the
 * server's message, and is valid until the callback returns. */
struct on_answer {
    void (*call)(void *ud, int result, struct span answer);
    void *ud;
};

/* rg_get, and the first page of rg_history. client/consume/key_read.h decodes their answers. */
int get_begin(struct rg_client *client, const char *stream, struct rg_bytes key,
              struct on_answer on_answer);
int history_begin(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                  struct rg_bytes key, uint64_t count, struct on_answer on_answer);

/* rg_schedule_all. Returns RG_ERR_AGAIN, and has no effect, if the timers need several requests. */
int schedule_begin(struct rg_client *client, const char *stream, const struct rg_message *messages,
                   const struct rg_when *whens, size_t count, struct on_answer on_answer);
/* rg_timer_cancel and rg_timer_get. */
int timer_cancel_begin(struct rg_client *client, const char *stream, const char *name,
                       struct on_answer on_answer);
int timer_get_begin(struct rg_client *client, const char *stream, const char *name,
                    struct on_answer on_answer);
/* Decode the answer to one of these three, which must have `count` timers unless that is 0.
 * `ret_run_on_its_way` is about the last timer, and may be NULL. */
int timers_decode(struct span answer, size_t count, struct rg_timers *ret_timers,
                  bool *ret_run_on_its_way);

/* rg_ack_sync and rg_consumer_pull. The consumer must stay open until the callback. */
int ack_sync_begin(struct rg_consumer *consumer, uint64_t offset, struct on_answer on_answer);
int pull_begin(struct rg_consumer *consumer, uint32_t count, uint32_t wait_ms,
               struct on_answer on_answer);

/* Like rg_reply, for a message with headers. It has no callback. */
int reply_queue_message(struct rg_client *client, struct rg_bytes reply_to,
                        const struct rg_es_message *message);

#endif
