/* The parts of the AMQP gateway.
 *
 *   input --> commands of a channel, in order --> handler --> frames for the session
 *
 * A command is a method with its content. A channel runs one command at a time, and other channels
 * go on meanwhile. A handler ends its command, or names the next step: with gateway_then on the
 * channel's call, amqp_when_fresh or amqp_repeat. */
#ifndef FRONTD_AMQP_CORE_PRIVATE_H
#define FRONTD_AMQP_CORE_PRIVATE_H

#include "common/gateways/amqp_method.h"
#include "common/gateways/amqp_names.h"
#include "common/run/log.h"

#include "frontd/amqp/core/input.h"
#include "frontd/gateway/consumer.h"

/* For "%.*s". */
#define AMQP_TEXT(span) (int) (span).size, (span).size != 0 ? (const char *) (span).data : ""

struct amqp {
    struct frontd *frontd;
    struct amqp_routing routing;
    struct amqp_policies *policies;
    struct buf out;      /* these are empty between uses */
    struct buf rooms[2]; /* for a message that is being delivered */
    uint64_t lots;       /* the last amqp_sending.lot */
    uint64_t connections;
    uint64_t blocked_connections;
    uint64_t lingering_connections;
    struct log_limit blocked_log;
    uint64_t *received;
    uint64_t *sent;
    uint64_t *refused;
    uint64_t *dropped;
    uint64_t *unroutable;
};

/* A connection only goes forward in this list. */
enum amqp_stage {
    AMQP_AWAITS_HEADER,
    AMQP_AWAITS_START_OK,
    AMQP_LOGS_IN,
    AMQP_AWAITS_TUNE_OK,
    AMQP_AWAITS_OPEN,
    AMQP_SERVES,
    AMQP_IS_MUTE,       /* from here on, its channels send nothing */
    AMQP_ENDS_CHANNELS, /* they take no more commands, and close after their last one */
    AMQP_HAS_ENDED,
};

struct amqp_client {
    struct gateway_client gateway; /* the first member */
    struct amqp *amqp;
    char *login; /* these two as the client has sent them */
    char *vhost;
    struct gateway_consumers members; /* of consumers and gets */
    struct amqp_owned *owned;

    /* client.c and handshake.c */
    enum amqp_stage stage;
    uint64_t stage_ms; /* when it has connected, or stopped serving */
    struct gateway_call call;
    struct amqp_input input;
    struct wheel_timer timer;
    uint64_t heartbeat_ms;
    uint64_t linger_ms; /* when it last had publishes, if it lingers */
    bool takes_cancel;
    bool takes_blocked;
    bool is_blocked;
    bool lingers;             /* it has long gone, and only its publishes are left */
    bool has_global_prefetch; /* whatever its flag says */
    bool awaits_close_ok;
    bool owes_close_ok;
    bool is_closed_by_server;
    struct buf farewell;        /* connection.close, until the client's queues have ended */
    uint64_t farewell_ms;       /* when the last one was sent */
    struct gateway_call ending; /* of the exclusive queues */
    bool has_ended_owned;       /* before the farewell */
    /* output.c */
    uint64_t queued_total; /* bytes of output since the start */
    /* channel.c */
    struct hash64 *channels;
    struct list busy;       /* channels that may have something to do */
    uint64_t command_bytes; /* the cost of all complete commands */
    uint64_t last_serial;
    struct list unstored; /* publishes without an outcome, by serial; not those of transactions */
    /* publish.c */
    struct amqp_sender *sender;
    uint64_t tx_bytes; /* the part of command_bytes that awaits a commit */
    uint64_t tx_count; /* these publishes */
    /* Verdicts with a serial above the first, up to the second, have followed a failed publish. */
    uint64_t failed_serial;
    uint64_t failed_until_serial;
    unsigned dropping_count; /* channels with drops_publishes */
    bool blames_next_job; /* that publish can never be stored, and no job has failed for it yet */
    /* consumer.c */
    struct list touched;   /* consumers that may have something to send */
    struct list unwritten; /* those with no_ack whose deliveries are in the output queue */
};

enum amqp_channel_state {
    AMQP_CHANNEL_IS_CLOSED,
    AMQP_CHANNEL_IS_OPEN,
    AMQP_CHANNEL_IS_CLOSING, /* it ends its consumers, and awaits its publishes */
    AMQP_CHANNEL_AWAITS_CLOSE_OK,
};

struct amqp_channel;
typedef bool amqp_condition_fn(struct amqp_channel *channel);

struct amqp_channel {
    struct gateway_call call; /* of the running command; the first member */
    struct amqp_client *client;
    uint16_t number;
    struct amqp_method method; /* of the running command; its handler may change it */
    void *work;                /* for that handler; NULL at first */
    /* The first Error since the last step, or else the last answer. A handler that needs more sets
     * call.on_answer, which lasts until its command ends. */
    int error;
    struct buf answer;
    struct buf last_queue; /* the last one that was declared */

    /* channel.c */
    enum amqp_channel_state state;
    struct list of_busy;
    struct list commands; /* those that have not begun */
    struct amqp_command *running;
    amqp_condition_fn *until; /* of the next step; may be NULL */
    uint64_t mark;
    uint64_t pause_ms;
    uint64_t repeats_since_ms;
    struct buf farewell; /* channel.close or close-ok; not empty: the channel is to close */
    /* publish.c and tx.c */
    enum { AMQP_PLAIN, AMQP_CONFIRMS, AMQP_TRANSACTS } mode;
    struct list publishes; /* commands without an outcome, in order */
    struct list uncommitted;
    bool has_refusal;     /* during this commit */
    bool drops_publishes; /* it is closed, which the client has not yet answered */
    uint64_t last_sequence;
    uint64_t confirm_up_to; /* of the next basic.ack */
    uint64_t confirm_count;
    /* consumer.c and prefetch.c */
    struct list consumers;
    struct hash *consumer_by_key; /* those that have not left */
    struct list asking;           /* those that await an answer or a step */
    uint32_t prefetch;            /* of later consumers */
    uint32_t global_prefetch;
    uint64_t prefetched;
    bool may_share; /* the global prefetch may have room that no consumer knows of */
    /* acks.c */
    uint64_t last_tag;
    struct amqp_deliveries {
        struct amqp_delivery *items;
        size_t first, count, capacity;
        size_t settled_count;
    } unacked;
    struct amqp_deliveries judged;    /* until the commit */
    struct amqp_deliveries postponed; /* until earlier publishes are stored */
    /* exchanges.c */
    struct buf promised; /* declares of exchanges that may go, while the client sets up */
    /* reply_to.c */
    struct amqp_replies *replies;
};

static inline struct amqp_channel *amqp_channel_of(struct gateway_call *call)
{
    return (struct amqp_channel *) call;
}

static inline uint64_t amqp_now_ms(const struct amqp_client *client)
{
    return loop_now_ms(client->gateway.frontd->loop);
}

/* --- client.c and handshake.c --- */

/* Close the connection with an exception; `cause` is a method, or 0. What was read is still done.
 * The client is told when its exclusive and auto-delete queues have ended. Allowed everywhere. */
void amqp_close(struct amqp_client *self, enum amqp_code code, uint32_t cause, const char *text);
/* Take the protocol header. Returns false if there is no input. */
bool amqp_handshake_begin(struct amqp_client *self, struct span *input);
/* Any method of channel 0 but those that close. */
void amqp_handshake_take(struct amqp_client *self, const struct amqp_method *method);

/* --- output.c --- */

void amqp_write(struct amqp_client *self, struct span bytes);
void amqp_send_on_zero(struct amqp_client *self, const struct amqp_method *method);
/* Unless the connection is mute. `content` may be NULL. */
void amqp_send(const struct amqp_channel *channel, const struct amqp_method *method,
               const struct amqp_message *content);
/* Append connection.close for channel 0, else channel.close. */
void amqp_put_close(struct buf *out, uint16_t channel, enum amqp_code code, uint32_t cause,
                    const char *text);

/* --- channel.c: for the connection --- */

void amqp_channels_take(struct amqp_client *client, struct amqp_command *command);
/* Returns false if no channel could do anything. */
bool amqp_channels_work(struct amqp_client *client);
/* Was a publish read that has no outcome yet? Open transactions do not count. */
bool amqp_channels_have_publishes(const struct session *session);
void amqp_channels_free(struct amqp_client *client);
/* It may have something to do. */
void amqp_channel_touch(struct amqp_channel *self);
/* Close it with an exception, after its running command. Allowed everywhere. */
void amqp_channel_close(struct amqp_channel *self, enum amqp_code code, uint32_t cause,
                        const char *text);
/* Free a command that a channel has taken. */
void amqp_command_end(struct amqp_command *command);

/* --- channel.c: for the steps of a command --- */

/* End the command. The client gets `reply`, unless that is NULL or the method has no_wait. */
void amqp_done(struct amqp_channel *self, const struct amqp_method *reply);
/* End the command with an exception. 403 to 406 close the channel, other codes the connection. The
 * code's name is put before the text. */
__attribute__((format(printf, 3, 4))) void amqp_fail(struct amqp_channel *self, enum amqp_code code,
                                                     const char *format, ...);
/* Like gateway_then, but the condition must hold, too. It is checked after each wake. */
void amqp_when(struct amqp_channel *self, amqp_condition_fn *until, gateway_step_fn *next);
/* Go on when the catalogue has all changes that were made until now. */
void amqp_when_fresh(struct amqp_channel *self, gateway_step_fn *next);
/* The same after a pause, which grows with each call. After a minute, the connection is closed. */
void amqp_repeat(struct amqp_channel *self, gateway_step_fn *next);
/* Handle `error`; returns false if there is none. Run the step `again` if the method did nothing
 * because of a limit of the server, a conflict, or a deleted stream. Otherwise fail the method with
 * the error's text, because frontd has already repeated the request as far as that is safe. */
bool amqp_has_failed(struct amqp_channel *self, gateway_step_fn *again);

/* --- publish.c and tx.c --- */

extern const struct amqp_sender_events amqp_publish_events;
/* Take the channel's first command. Returns false if it has to wait. */
bool amqp_publish(struct amqp_channel *self, struct amqp_command *command);
/* The same for a publish that is being committed. */
bool amqp_publish_committed(struct amqp_channel *self, struct amqp_command *command);
amqp_condition_fn amqp_publishes_are_done;
void amqp_publish_end(struct amqp_command *command, enum amqp_outcome outcome);
/* A closed channel drops this publish. The client cannot know that before it answers the close, so
 * the verdicts of all its channels give their jobs back until amqp_publish_end_drops. */
void amqp_publish_drop(const struct amqp_command *command);
void amqp_publish_end_drops(struct amqp_channel *self);
/* How many publishes have no outcome yet, and no confirm whose absence the client could notice. */
uint64_t amqp_publishes_count_unconfirmed(const struct amqp_client *client);
void amqp_confirms_flush(struct amqp_channel *self);
/* When the oldest publish without an outcome was read; UINT64_MAX if there is none. */
uint64_t amqp_publishes_oldest_ms(const struct amqp_channel *self);
gateway_step_fn amqp_confirm_select;

gateway_step_fn amqp_tx_select;
gateway_step_fn amqp_tx_end; /* commit and rollback */
void amqp_tx_add(struct amqp_channel *self, struct amqp_command *publish);
void amqp_tx_drop_publishes(struct amqp_channel *self);

/* --- reply_to.c --- */

/* Their channels of the session are this number plus that of the AMQP channel. */
enum { AMQP_REPLY_CHANNELS_ABOVE = 1 << 29 };

gateway_step_fn amqp_replies_consume;
bool amqp_replies_have_tag(const struct amqp_channel *channel, struct span tag);
/* Empty if the channel has no such consumer. */
struct span amqp_replies_address(const struct amqp_channel *channel);
void amqp_replies_frame(struct amqp_channel *channel, const struct gateway_answer *frame);
void amqp_replies_cancel(struct amqp_channel *channel);
/* Publish to an address; amqp_publish_end follows. */
void amqp_replies_send(struct amqp_command *publish);
void amqp_replies_free(struct amqp_channel *channel);
/* Is it AMQP_REPLY_QUEUE, or an address below that? */
bool amqp_is_reply_queue(struct span name);

#endif
