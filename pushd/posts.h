/* posts: HTTP requests to receivers, all at the same time on the daemon's loop. Each one is limited
 * in time and memory, uses no proxy, follows no redirect, and goes only to an allowed address. */
#ifndef PUSHD_POSTS_H
#define PUSHD_POSTS_H

#include "pushd/answer.h"
#include "pushd/batch.h"
#include "pushd/settings.h"

struct posts;
struct post;

/* Borrows the settings, which may change. */
struct posts *posts_new(struct loop *loop, const struct settings *settings);
/* No request may be open. */
void posts_destroy(struct posts **self);
void posts_allow_loopback(struct posts *self, bool is_allowed);
uint64_t posts_open_count(const struct posts *self);
/* Have the open requests reached push.bodies_total? */
bool posts_are_full(const struct posts *self);

/* Called once, in a later turn. The post no longer exists then. */
typedef void post_done_fn(void *ud, const struct answer *answer);
/* Borrows the finished batch until the request ends. */
struct post *post_start(struct posts *self, const char *url, const struct batch *batch,
                        post_done_fn *done, void *ud);
/* End a request without calling `done`. Accepts NULL. */
void post_cancel(struct post **self);

#endif
