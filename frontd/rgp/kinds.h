/* kinds: the table of all frames of the protocol: who handles a frame, and what a client must be
 * allowed to do to send it. */
#ifndef FRONTD_RGP_KINDS_H
#define FRONTD_RGP_KINDS_H

#include "common/access/roles.h"

#include "frontd/session/session.h"

/* What a frame is about. The rules of the user must allow it. */
enum frame_about {
    ABOUT_NOTHING,      /* only the role counts */
    ABOUT_STREAM,       /* field 1 is the stream's name */
    ABOUT_STREAM_GROUP, /* field 1 is the stream's name, field 2 the group's */
    ABOUT_KIND,         /* field 1 is the kind, 2 the name, 3 the group */
    ABOUT_TOPICS,       /* the handler checks each topic */
};

struct frame_kind {
    session_handler_fn *handle;
    enum access_verb verb; /* ACCESS_FREE: every client may send it, or the handler decides */
    enum frame_about about;
};

/* `field` is a field of Frame.body. Returns NULL if clients do not send such frames. */
const struct frame_kind *frame_kind(uint32_t field);
/* The same for this frame: some operations have a row of their own. */
const struct frame_kind *frame_kind_of(const struct frame_view *view);

#endif
