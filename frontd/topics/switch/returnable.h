/* returnable: which messages a client may give back to its group with EsReturn. Whoever could return
 * any message could publish. So for a client that may not publish everything, frontd keeps a keyed
 * hash of the last messages that the client got as a member. Each can be returned once. */
#ifndef FRONTD_TOPICS_SWITCH_RETURNABLE_H
#define FRONTD_TOPICS_SWITCH_RETURNABLE_H

#include "common/wire/es.h"

#include "frontd/topics/routes/exchange.h"
#include "frontd/session/session.h"

enum {
    RETURNABLE_MAX = 1 << 17,       /* messages of one connection */
    RETURNABLE_TOTAL_MAX = 1 << 22, /* with many connections, each gets an equal share of these */
    RETURNABLE_MIN = 256,           /* the smallest share */
};

/* The client gets these messages as a member of this group. */
void returnable_note(struct session *session, const struct exchange *exchange, struct span group,
                     struct span messages);
/* May the client return this message? If so, that uses up one delivery of the message. */
bool returnable_take(struct session *session, const struct exchange *exchange, struct span group,
                     const struct es_message *message);
/* The session ends. */
void returnable_forget(struct session *session);

#endif
