/* private: what the files of the relay share. */
#ifndef FRONTD_AMQP_RELAY_PRIVATE_H
#define FRONTD_AMQP_RELAY_PRIVATE_H

#include "frontd/amqp/routing/sender.h"
#include "frontd/gateway/walk.h"

/* --- letter.c --- */

struct letter {
    struct amqp_sending sending; /* the first member */
    struct list link;
    uint64_t offset;
    uint64_t bytes;    /* of credit */
    uint64_t since_ms; /* when it was sent */
    uint32_t failed;   /* so many attempts */
    enum { LETTER_UNKNOWN, LETTER_DEAD, LETTER_DELAYED, LETTER_PURGED } kind;
    struct span queue; /* in which it has died */
    bool has_source;   /* that queue still exists; a new queue of the same name does not count */
    bool is_put_off;   /* it may be purged, and its queue does not answer */
    bool has_skipped;  /* a stream that is away or stays full */
    bool lacks_route;  /* and waits for one */
    struct buf tried;  /* log groups, as in `served` */

    /* the message borrows from these */
    struct buf record;
    struct buf note;
    struct buf declared;
    struct buf table;
};

/* Copy the current record. Sets what it says, also the sending's message and exchange. */
struct letter *letter_new(const struct record_walk *walk, struct amqp_routes *routes,
                          struct span namespace_);
void letter_free(struct letter *self);
/* Would it go round for ever if this stream got it? */
bool letter_is_in_cycle(const struct letter *self, const struct catalog_stream *stream);
/* If it has no route, must it be tried again? Only as long as its queue exists. */
bool letter_awaits_route(const struct letter *self, struct amqp_routes *routes,
                         struct span namespace_);

/* --- retries.c --- */

struct retries {
    struct hash64 *waiting;  /* by offset: the streams that have the letter */
    struct hash64 *unrouted; /* the same for letters that lack a route, which may take for ever */
    struct hash64 *pauses;   /* by log group: when the stream may be tried again */
    uint64_t last_due_ms;
};

void retries_init(struct retries *self);
void retries_release(struct retries *self);
/* Fill the letter's `served`. */
void retries_recall(const struct retries *self, struct letter *letter);
/* Shall this attempt include the stream? The answer is noted in the letter. */
bool retries_admit(struct retries *self, struct letter *letter, uint64_t log_group,
                   uint64_t now_ms);
/* The attempt is over. Returns the delay before the next one; 0: it needs none. */
uint64_t retries_settle(struct retries *self, struct letter *letter, bool is_refused,
                        uint64_t now_ms);
/* Call it while no letter is here. Forget those that were purged, or went to another relay. */
void retries_expire(struct retries *self, uint64_t now_ms);

/* --- sources.c --- */

struct sources {
    struct gateway_call call; /* the first member */
    struct amqp_routes *routes;
    uint64_t relay; /* these two: as in WaitingLetters */
    uint64_t end;
    struct hash *by_name;     /* the queues whose letters wait */
    struct hash64 *by_offset; /* these letters */
    uint64_t expires_ms;
};

/* `stream_id` is that of the relay's stream. */
void sources_init(struct sources *self, struct gateway_client *client, struct amqp_routes *routes,
                  const struct uuid *stream_id);
void sources_release(struct sources *self);
/* Call it for each letter that is delivered to the relay. */
void sources_meet(struct sources *self, const struct letter *letter);
/* Call it before an attempt. Sets the kind LETTER_PURGED or `is_put_off`, or returns false if the
 * letter must wait for its queue's answer. */
bool sources_judge(struct sources *self, struct letter *letter);
/* The attempt is over. `delay_ms` comes from retries_settle. */
void sources_settle(struct sources *self, const struct letter *letter, uint64_t delay_ms);
/* Send the reports that are due. `sent` has the letters whose attempts are open. */
void sources_look(struct sources *self, const struct list *sent);
/* Call it while no letter is here. Forgets the letters that have not come again. */
void sources_expire(struct sources *self);

/* --- relay.c --- */

struct relay_shared {
    struct frontd *frontd;
    const struct amqp_routing *routing;
    uint64_t *relayed;
    uint64_t *dropped;
};

/* A relay's stream. It outlives the relay's connections. */
struct relay_post {
    const struct relay_shared *shared;
    uint64_t log_group;
    struct relay *relay; /* NULL: it has no connection */
    uint64_t opens_ms;   /* not before this time */
    struct retries retries;
};

/* Sets post->relay, unless that fails. */
void relay_open(struct relay_post *post, const struct catalog_stream *stream);
/* Call it regularly. */
void relay_look(struct relay *self, bool is_wanted);
bool relay_is_active(const struct relay *self); /* accepts NULL */
/* Try to delete it, unless it has changed since this frontd's catalogue. */
void relay_delete_exchange(struct relay *self, struct span native);

#endif
