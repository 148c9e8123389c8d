/* health: watches a local member of a group after it has got messages. The sockets of a frozen
 * program take megabytes, so its queue shows nothing for a long time. A quiet member is therefore
 * pinged. One that gets no messages costs nothing. @thread loop */
#ifndef FRONTD_TOPICS_SWITCH_HEALTH_H
#define FRONTD_TOPICS_SWITCH_HEALTH_H

#include "frontd/topics/switch/subscription.h"

/* Other frontds get these numbers in EsLoad. */
enum member_state {
    MEMBER_READY = 0,
    MEMBER_BUSY = 1,   /* it has had open requests for some time */
    MEMBER_SILENT = 2, /* it does not answer a ping */
};

void health_init(struct subscription *member);
void health_release(struct subscription *member);
/* The member has got messages. */
void health_watch(struct subscription *member);
enum member_state health_state(const struct subscription *member);

#endif
