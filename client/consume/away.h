/* away: a consumer that has lost its attachment while its program works on messages. It returns to
 * its member (Comeback in client.proto), and the program notices nothing. RG_EVENT_DOWN tells a
 * program that its messages come again, so that event waits until the return has failed. All
 * functions need the client's lock. */
#ifndef CLIENT_CONSUME_AWAY_H
#define CLIENT_CONSUME_AWAY_H

#include "common/base/buf.h"
#include "common/base/ranges.h"

struct rg_client;
struct rg_consumer;

/* Part of struct rg_consumer. */
struct away {
    uint64_t token;    /* of its member; 0: it cannot return */
    uint64_t until_us; /* when it gives up; 0: it is not away */
    int code;          /* why the attachment has ended */
    bool is_flushed;   /* consumers_flush has dealt with it */
    struct buf detail;
    struct buf held; /* these two are fields of the next Comeback */
    struct buf done;
    /* The program may never report on these: they were not shown, or a newer copy has come. */
    struct ranges *doubtful;
};

void away_release(struct away *self);
/* The attachment has ended: go away if that is of use. */
void away_begin(struct rg_consumer *self);
/* The server has answered a Consume. */
void away_end(struct rg_consumer *self, bool is_kept);
/* The messages that the program has are no longer its own. */
void away_lose_all(struct rg_consumer *self);
/* If it is away: the same, and tell the program. */
void away_give_up(struct rg_consumer *self);
/* Give up for the consumers whose time is over. */
void consumers_check_away(struct rg_client *client, uint64_t now_us);

#endif
