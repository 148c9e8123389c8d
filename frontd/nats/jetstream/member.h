/* member: a NATS connection as a member of a group. NATS clients neither join nor leave: they send
 * pull requests, subscribe to a deliver_subject, or acknowledge. So a member is made for the first
 * of these, or for the request that creates the group, and ends when it has been idle for a while.
 * Meanwhile it may use several native channels, one after the other:
 *
 *           a pull or an             ConsumeOk, and          the subscription
 *           acknowledgement waits    perhaps a scan          has ended
 *   CLOSED ----------------> OPENING --------------> OPEN ----------------> DRAINING
 *     ^                         |                     |                        |
 *     '-------------------------+---------------------+------------------------'
 *        Cancel, CancelOk or an error; the leader is lost; a new subscription
 *
 * CLOSED    There is no channel. Pulls stay. After an error, the next attempt waits for `retry_ms`.
 * OPENING   A call has sent Consume. With last_per_subject, it also scans for `lasts`. An
 *           acknowledgement holds up the connection's input until `ack_by_ms`, and is then refused.
 * OPEN      One native Pull is open at a time, for the first of `pulls`. It is ended with the
 *           request that it serves, so that a client that has stopped asking takes no messages from
 *           others. No Pull is sent during a pause, while flow control stalls, or while another
 *           subscriber has the turn (copies.c). Messages that no pull takes are given back when the
 *           Pull has ended.
 * DRAINING  Only for a push consumer. It takes no messages, but the client may still acknowledge.
 *
 * Pulls outlast a leader. nats-server ends them with a 409, which makes a client's fetch fail.
 *
 * In every state, the member is freed if its group is deleted or replaced, if the session refuses
 * it for good, or if the connection closes. While `is_new`, the creating request alone moves it on.
 *
 * Most events only change fields and wake the member. jet_member_run then does all that is due, in
 * this order: follow the catalogue, end pulls and send heartbeats, follow the subscription, leave
 * if idle, open the channel or send a Pull, and set the timer. A call never keeps a pointer to a
 * member. It finds the member by the channel's number, so that a late answer finds none. */
#ifndef FRONTD_NATS_JETSTREAM_MEMBER_H
#define FRONTD_NATS_JETSTREAM_MEMBER_H

#include "common/base/ranges.h"

#include "frontd/nats/jetstream/private.h"

#define JET_DRY "404 No Messages"

enum { JET_RETRY_MS = 250 };

/* What waits for messages: a pull request, or the subscription of a push consumer. */
struct jet_pull {
    struct list link;
    struct buf to;
    uint64_t messages;   /* that are left */
    uint64_t bytes;      /* that are left; 0: no limit */
    uint64_t expires_ms; /* 0: never */
    uint64_t grace_ms;   /* until then, even an expired one waits for the answer to its Pull */
    uint64_t heartbeat_ms;
    uint64_t sent_ms;
    bool is_push;
    bool is_no_wait;
    bool needs_first; /* no_wait with `expires` waits for one message */
    bool has_got;
};

/* This connection as a member of a group. */
struct jet_member {
    struct gateway_consumer consumer; /* the first member */
    struct jet *jet;
    struct buf key;
    struct buf stream;
    struct buf group;
    struct buf spec;
    struct group_spec_view settings; /* of `spec` */
    uint64_t group_id;               /* 0: in memory, or new */
    uint64_t since_us;               /* older records were in a deleted stream of this name */
    uint64_t attach_serial;          /* of the channel */
    enum { MEMBER_CLOSED, MEMBER_OPENING, MEMBER_OPEN, MEMBER_DRAINING } state;
    bool is_new;      /* a request is creating the group */
    uint8_t renewals; /* how often that request has made it again */
    bool is_in_memory;
    bool is_download;  /* in memory, because it fetches one small object */
    bool has_guest;    /* a second request has asked to create the same group */
    bool is_unnamed;   /* in memory, because a freeze has closed its stored group */
    bool is_successor; /* of a lost ordered consumer; until its first pull request */
    bool is_pushing;   /* the channel was opened for a subscription */
    bool takes_turns;  /* with the other subscribers: see copies.c */
    bool copies;       /* its messages for them */
    enum { TURN_UNKNOWN, TURN_ASKED, TURN_OURS } turn;
    struct wheel_timer timer;
    uint64_t dead_check_ms; /* until then, NAME-dead is not created again */
    uint64_t created_us;
    uint64_t used_ms;
    uint64_t retry_ms;
    uint64_t ack_by_ms; /* until then, acknowledgements wait for the channel; 0: none has come */
    /* from the settings */
    enum { ACK_EXPLICIT, ACK_ALL, ACK_NONE } policy;
    struct buf deliver_subject;
    struct buf deliver_group;
    struct buf backoff; /* JSON */
    uint64_t paused_until_us;
    uint64_t heartbeat_ms;
    uint64_t max_deliver;
    uint64_t max_waiting;
    uint64_t max_batch;
    uint64_t max_expires_ms;
    uint64_t max_bytes;
    bool has_flow_control;
    bool is_headers_only;
    bool starts_at_last;
    bool is_last_per_subject;
    uint64_t until;   /* see JET_SETTING_UNTIL */
    struct buf lasts; /* uint64_t: the offsets below it that are delivered */
    /* A watcher is an ordered push consumer of a table. Its client ends a list or a download at the
     * pending count 0, but logd's count is only an upper bound. So its matches are counted. */
    uint64_t counted_end; /* up to this offset; 0: they were not */
    uint64_t counted;     /* at most so many messages of the list are not delivered yet */
    uint64_t empty_pulls; /* that the leader has ended since the last delivery */
    uint64_t pulled_ms;   /* when the last Pull was sent */
    /* deliveries */
    struct list pulls;
    uint64_t pull_count;
    struct jet_pull *served; /* for which the open Pull was sent; NULL: that has ended */
    bool is_last_pull;       /* `served` ends with it */
    uint64_t pull_bytes;     /* that the open Pull has got */
    bool is_narrow;          /* it is limited by the client's max_bytes */
    bool may_not_fit;        /* the last delivery may have stopped at that limit */
    bool may_have_more;      /* the open Pull may end short although there are messages */
    bool is_giving_back;     /* the rest of the open Pull */
    bool has_backlog;        /* new messages remained after the last delivery */
    bool is_numbered;        /* the group numbers its deliveries: see GroupCounts */
    uint64_t unsent;         /* of those, for the next Ack.unsent */
    uint64_t queued_pulls;   /* as the group knows them */
    uint64_t sequence;
    uint64_t last_offset;
    uint64_t held_upto;   /* the client may have unacknowledged messages up to here; 0: none */
    uint64_t attached_at; /* the offset at which the last channel began */
    uint64_t flow_bytes;  /* sent since the last flow control request */
    uint64_t flow_number; /* of the request that has no answer; 0: none */
    struct jet_pace {
        uint64_t bits_per_second; /* 0: no limit */
        bool is_original;         /* replay_policy */
        uint64_t replay_end;      /* the stream's next offset when the member first attached */
        uint64_t ts_us;           /* of the newest record that was sent */
        uint64_t sent_us;         /* loop time at which that was due */
        uint64_t paid_us;         /* loop time at which the rate has caught up with what was sent */
    } pace;
    uint64_t sample_percent;
    struct ranges *samples; /* value: when the message was sent; NULL: none */
    struct list acking;     /* linked while it has acknowledgements that are not sent yet */
};

/* NULL if the channel is closed. */
static inline struct jet_member *jet_member_at(const struct jet *jet, uint32_t channel)
{
    return (struct jet_member *) gateway_consumers_find(&jet->consumers, channel);
}

static inline uint64_t jet_now(const struct jet_member *self)
{
    return loop_now_ms(self->jet->frontd->loop);
}

static inline struct jet_pull *jet_first_pull(const struct jet_member *self)
{
    return LIST_ENTRY(self->pulls.next, struct jet_pull, link);
}

static inline void jet_member_wake(struct jet_member *self)
{
    loop_timer_start(self->jet->frontd->loop, &self->timer, 0);
}

/* Does this connection subscribe to the member's deliver_subject? */
static inline bool jet_member_is_bound(const struct jet_member *self)
{
    return self->jet->host->is_bound(self->jet->client, buf_span(&self->deliver_subject),
                                     buf_span(&self->deliver_group));
}

/* Its client takes a gap in the consumer sequences for a loss, so the member counts by itself. */
static inline bool jet_may_be_ordered(const struct jet_member *self)
{
    return self->policy == ACK_NONE && self->settings.inactive_ttl_ms != 0;
}

static inline bool jet_is_paced(const struct jet_member *self)
{
    return self->pace.bits_per_second != 0 ||
           (self->pace.is_original && self->last_offset + 1 < self->pace.replay_end);
}

/* --- settings.c --- */
void jet_member_set_spec(struct jet_member *self, struct span spec);
/* Is its group the one that has this name now? Then it also takes the newest settings. */
bool jet_member_is_current(struct jet_member *self);
/* How long its pause still lasts. */
uint64_t jet_member_pause_ms(const struct jet_member *self);

/* --- info.c --- */
struct jet_member *jet_member_of(struct jet_call *call);
const struct catalog_group *jet_group_of(const struct jet_call *call);
/* Does a subscription get the messages of the push consumer with this GroupInfo? */
bool jet_is_bound(struct span info, const struct jet_member *member);
/* The group's counts, or else an estimate. `member` may be NULL. */
struct group_counts_view jet_counts_of(const struct group_info_view *info,
                                       const struct jet_member *member);
/* Write the members that tell of a pause. */
void jet_pause_put(struct json_writer *out, struct span spec, bool is_group_paused);
void jet_consumer_info(struct jet_call *call, struct span json);
void jet_consumer_info_of_reset(struct jet_call *call, uint64_t sequence);
/* The same, from the answer to jet_consumer_describe on. */
void jet_consumer_described(struct jet_call *call, const struct gateway_answer *answer);

/* --- copies.c --- */
/* Should the member copy its messages, with the rights that its user has now? */
bool jet_copies_are_allowed(const struct jet_member *self);
/* Decide whether the member takes turns and copies, and append its name in the group. */
void jet_copies_name(struct jet_member *self, struct buf *name);
/* May it take messages? If not, it is woken later. */
bool jet_copies_has_turn(struct jet_member *self);
void jet_copies_add(struct jet_member *self, const struct nats_message *message);
void jet_copies_flush(struct jet *jet);

/* --- pace.c --- */
/* May this record be sent now? If not, it sets retry_ms. */
bool jet_pace_allows(struct jet_member *member, const struct record_walk *walk);

/* --- deliver.c --- */
/* The numbers in the subject of an acknowledgement. Clients compare NUMBER_SEQUENCE as a text. */
enum { NUMBER_ATTEMPT, NUMBER_OFFSET, NUMBER_SEQUENCE, NUMBER_NS, NUMBER_PENDING, NUMBER_COUNT };
void jet_pull_end(struct jet_member *member, struct jet_pull *pull, const char *status);
bool jet_is_stalled(const struct jet_member *self);
void jet_deliver(struct jet_member *self, const struct deliver_view *deliver, struct span batch);
/* Announce and terminate a message that has reached max_deliver. */
void jet_give_up(struct jet_member *self, uint64_t offset, uint64_t deliveries);
/* Tell the group how many requests wait, if that has changed. */
void jet_pulls_report(struct jet_member *self);
/* The Pull has ended: give back the messages that nobody has taken. */
void jet_returns_flush(struct jet_member *self);
/* The connection has ended: give them back at once, with what may be on its way from logd. */
void jet_returns_end(struct jet_member *self);
void jet_acks_flush(struct jet_member *self);
/* Send a flow control request if one is due. */
void jet_flow_check(struct jet_member *self);
/* Send the flow control request that has no answer, also again. */
void jet_flow_ask(struct jet_member *self);
/* Read the numbers of an acknowledgement's subject, and return its tag. */
uint64_t jet_numbers_read(struct span subject, uint64_t ret_numbers[NUMBER_COUNT]);
/* Do what the payload "WORD MORE" asks for. Returns true if `more` is a pull request. */
bool jet_ack_apply(struct jet_member *self, const uint64_t numbers[NUMBER_COUNT], struct span word,
                   struct span more, struct span reply);

/* --- samples.c: call them when a message was sent, and when it is acknowledged --- */
void jet_sample_begin(struct jet_member *self, uint64_t offset);
void jet_sample_end(struct jet_member *self, const uint64_t numbers[NUMBER_COUNT]);

/* --- channel.c --- */
void jet_channel_open(struct jet_member *self, struct jet_call *call);
/* `is_open`: the session still has the channel. */
void jet_channel_close(struct jet_member *self, bool is_open);
/* This may free the member. */
void jet_channel_lost(struct jet_member *self, int error, struct span detail, bool is_open);
/* Has it a channel to the stream's leader? */
bool jet_member_is_attached(struct jet_member *self);
/* Answer a second request to create the group of this new member, with this GroupSpec. */
void jet_member_create_too(struct jet_call *call, struct jet_member *member, struct span spec);
/* Close the channel, end all pulls with this status (NULL: none), and free the member. */
void jet_member_end(struct jet_member *self, const char *status);

/* --- member.c --- */
/* Find the member or make one. Returns NULL if the group does not exist. */
struct jet_member *jet_member_join(struct jet *jet, struct span stream, struct span group);
/* The same for "STREAM.CONSUMER", as shown. */
struct jet_member *jet_member_join_key(struct jet *jet, struct span key);
/* Clients number the consumers of one ordered consumer: NAME_1, NAME_2. Returns "NAME_", or
 * nothing for another kind of name. */
struct span jet_ordered_stem(struct span name);
/* Create the call's group, and answer with its information. */
void jet_member_create(struct jet_call *call, struct span spec, bool is_in_memory);
/* Is this its deliver_subject, or the inbox of its first pull? */
bool jet_member_sends_to(const struct jet_member *self, struct span subject);
/* Do what is due. This may free the member. */
void jet_member_run(struct jet_member *self);
void jet_member_output(struct jet_member *self, const struct gateway_answer *answer);
void jet_pull_request(struct jet *jet, struct span key, struct span to, struct span json);

/* --- member_invariant.c --- */
/* Abort unless the state, the pulls and the acknowledgements fit together. Call it between two
 * events, through INVARIANT_SLOW. `self` may be NULL. Returns true. */
bool jet_member_invariant(const struct jet_member *self);

/* --- acks.c --- */
/* `subject` is what follows "$JS.ACK." or "$JS.FC.". Returns false if the input must wait. */
bool jet_ack(struct jet *jet, struct span subject, const struct nats_message *message);
void jet_flow_answer(struct jet *jet, struct span subject);

#endif
