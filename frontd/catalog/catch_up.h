/* catch_up: a change of the catalogue is answered without a frontd that stands still, does not
 * run, or cannot get the change (frontd/rgp/effect.h). In each of these cases, the frontd then
 * takes no input of clients until it has passed the read barrier (barrier.h).
 *
 * Streams have to work without that leader. So the wait is short, and after one in vain there is no
 * other until the leader has answered. A frontd whose turns are all slow stops waiting, too.
 *
 * A node that was down may have missed a revocation. So logins need more: since the node's start,
 * its catalogue must have reached a revision that the leader has confirmed. raftd remembers that
 * for a frontd that restarts. */
#ifndef FRONTD_CATALOG_CATCH_UP_H
#define FRONTD_CATALOG_CATCH_UP_H

#include <stdbool.h>

struct catch_up;
struct frontd;

/* Has the node caught up since its start? */
enum catch_up_start {
    CATCH_UP_CONFIRMED,   /* yes; or it is alone; or there is no catalogue yet that could be old */
    CATCH_UP_WAITING,     /* not yet, and input waits */
    CATCH_UP_UNCONFIRMED, /* not yet, and that wait was in vain */
};

/* `on_change` is called when CATCH_UP_UNCONFIRMED begins or ends. */
struct catch_up *catch_up_new(struct frontd *frontd, void (*on_change)(struct frontd *frontd));
enum catch_up_start catch_up_start(const struct catch_up *self);
/* raftd has answered a watch, and has said whether it has caught up since its own start. */
void catch_up_watched(struct catch_up *self, bool has_caught_up);
/* This frontd has failed to get a change in time, so that change is answered without it. */
void catch_up_lacks_change(struct catch_up *self);
/* Call it whenever the catalogue has changed, or has become known. */
void catch_up_look(struct catch_up *self);

#endif
