/* kinds: the table of all frames that clients send. A row says what a client must be allowed to do
 * to send the frame, whether the frame is logged, and who handles it. */
#ifndef FRONTD_RGP_KINDS_H
#define FRONTD_RGP_KINDS_H

#include "common/access/roles.h"

#include "frontd/rgp/handle.h"
#include "frontd/rgp/pass.h"

/* What a frame is about, in the client's namespace. The rules of the user must allow it. */
enum frame_about {
    ABOUT_NOTHING,      /* only the role counts */
    ABOUT_STREAM,       /* field 1 is the stream's name */
    ABOUT_STREAM_GROUP, /* field 1 is the stream's name, field 2 the group's */
    ABOUT_KIND,         /* field 1 is the kind, 2 the name, 3 the group */
    ABOUT_TOPICS,       /* the handler checks each topic */
};

struct frame_kind {
    enum access_verb verb; /* ACCESS_FREE: every client may send it, or the handler decides */
    enum frame_about about;
    /* A row has one of these four. */
    request_handler_fn *handle;   /* gets the decoded request */
    session_handler_fn *in_place; /* reads the bytes itself, as on the path of records */
    struct pass logd;             /* the frame is only passed to the leader of its stream */
    struct pass raftd;            /* the frame is only passed to raftd */
    /* Does the frame go to the audit log? NULL: only with the verbs `ensure` and `manage`. */
    bool (*is_logged)(struct span body);
    bool has_scope; /* it may cover a whole topic: see admin.h */
    bool has_quota; /* it counts as a publish, although its verb is not `pub` */
    bool writes;    /* a removed node refuses it, like the verbs `pub`, `ensure` and `manage` */
};

/* `field` is a field of Frame.body. Returns NULL if clients do not send such frames. */
const struct frame_kind *frame_kind(uint32_t field);
/* The same for this frame: some operations have a row of their own. */
const struct frame_kind *frame_kind_of(const struct frame_view *view);

#endif
