/* commit: transactions of a consumer. commit.c joins calls into frames; commit_send.c sends them,
 * and gives the messages back if one fails. The client's lock is held in all functions. */
#ifndef CLIENT_CONSUME_COMMIT_H
#define CLIENT_CONSUME_COMMIT_H

#include "common/wire/hot.h"
#include "common/wire/txn.h"

#include "client/base/client.h"

/* Part of struct rg_consumer. */
struct commits {
    struct list of_client; /* member of committing.senders while `queue` is not empty */
    struct list queue;     /* struct commit_frame, not sent yet; calls may join the last one */
    size_t sent;           /* frames without an answer */
    size_t live;           /* frames that are not reported yet */
    uint64_t bytes;        /* of those in `queue` and of those sent */
    bool is_single;        /* joined calls have reached too many partitions: none is joined again */
    /* Nacks that wait for the other frames: those of calls at fault, and all others. */
    struct buf blamed;
    struct buf returned;
    uint64_t lowest_nacked;
    unsigned nack_generation;
};

/* What one call has added to a frame. */
struct commit_call {
    rg_committed_fn *done;
    void *ud;
    uint32_t ranges_end; /* its ranges and shares end here, and begin after the call before it */
    uint32_t shares_end;
};
struct commit_share {
    uint32_t output;
    uint32_t first_record;
    uint32_t count;
};

struct commit_output {
    char stream[NAME_SIZE_MAX + 1];
    struct buf records;
    uint32_t count;
    bool is_append;
    uint64_t if_offset;
};

/* One Txn. */
struct commit_frame {
    struct commit_life life;
    struct list of_queue; /* member of commits.queue or committing.done */
    struct rg_consumer *consumer;
    unsigned generation; /* of the attachment that delivered its messages */
    uint64_t epoch;
    struct buf calls;  /* struct commit_call */
    struct buf ranges; /* struct hot_range, in the order of the calls */
    struct buf shares; /* struct commit_share */
    struct commit_output outputs[TXN_OUTPUTS_MAX];
    uint32_t output_count;
    uint64_t records;
    uint64_t bytes;         /* the most that it takes */
    uint64_t counted_bytes; /* in commits.bytes: about its size */
    bool is_sealed;         /* no call may join it */
    bool is_waited;         /* its caller waits for the result, and frees it */
    uint64_t begun_us;
    uint64_t window_bytes; /* counted in the publish window */
    struct call call;      /* has the result */
};

#define COMMIT_ITEMS(buf, type) ((type *) (void *) (buf).data)
#define COMMIT_COUNT(buf, type) ((uint32_t) ((buf).size / sizeof(type)))

void commits_init(struct commits *self);
/* Wait until all transactions of the consumer are reported. Not on the I/O thread. */
void commits_close(struct rg_consumer *consumer);

/* Send what is due. Returns when to call again; UINT64_MAX: after the next event. */
uint64_t commits_turn(struct rg_client *client, uint64_t now_us);
/* The consumer has no more messages, perhaps because it holds as many as it may: a large frame does
 * not wait for further calls. */
void commits_hurry(struct rg_consumer *consumer);
/* Call completions. Releases the lock while they run. */
void commits_call_back(struct rg_client *client);

/* --- between the two files --- */

/* The same as commits_turn, for one consumer. */
uint64_t commits_send(struct rg_consumer *consumer, uint64_t now_us);
/* A call has failed before it was sent: give its messages back. */
void commits_refuse(struct rg_consumer *consumer, const struct hot_range *ranges, size_t count,
                    int error);
/* Returns the frame's result, and notes an error for rg_last_error. */
int commit_frame_result(const struct commit_frame *frame);
void commit_frame_free(struct commit_frame *frame);

#endif
