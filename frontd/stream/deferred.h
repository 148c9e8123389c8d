/* deferred: the frames that a consumer sends while it returns to its member (comeback.h). They are
 * handled in their order afterwards. The other channels of the connection go on meanwhile. */
#ifndef FRONTD_STREAM_DEFERRED_H
#define FRONTD_STREAM_DEFERRED_H

#include "common/wire/frame.h"
#include "frontd/session/session.h"

struct channel;

/* Part of struct channel. */
struct deferred {
    struct list frames;
    struct wheel_timer timer;
    bool is_handling;
};

typedef int deferred_fn(struct session *session, const struct frame_view *view,
                        struct payload *owner);

void deferred_init(struct channel *channel);
/* The channel ends: answer the frames that still wait. */
void deferred_release(struct channel *channel);

/* Must a frame of this channel wait? Accepts NULL. */
bool deferred_is_needed(const struct channel *channel);
/* Copy the frame, and call `handle` for it later. If a request waits too long, the consumer loses
 * its messages. Returns 0 or ERR_AGAIN. */
int deferred_add(struct channel *channel, const struct frame_view *view, deferred_fn *handle);
/* The same for a request that the lost member has not answered. `keep` has the frame's body. */
int deferred_repeat(struct channel *channel, const struct request *request, uint32_t field,
                    deferred_fn *handle);
/* The consumer has returned, or has given that up. */
void deferred_resume(struct channel *channel);

#endif
