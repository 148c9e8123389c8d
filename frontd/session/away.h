/* away: while this node must not serve some clients, it refuses their Hello with GOING_AWAY and a
 * reason, and may send away those that are connected. Libraries then try the other nodes, and this
 * one again. Clients of the operator's Unix socket are always served. */
#ifndef FRONTD_SESSION_AWAY_H
#define FRONTD_SESSION_AWAY_H

#include <stdbool.h>

struct frontd;
struct session;

/* Several causes may hold at once; a client is told the first one that concerns it. */
enum away_cause {
    AWAY_REMOVED,       /* all clients; the connected ones are sent away */
    AWAY_OLD_LEVEL,     /* all but operators at the native port; they are sent away, too */
    AWAY_OLD_CATALOGUE, /* clients with a token or on other machines; they are sent away, too */
    AWAY_ON_HOLD,       /* those of them that the hold refuses; connected ones stay */
    AWAY_CAUSE_COUNT,
};

struct away;
struct away *away_new(struct frontd *frontd);

/* The cause holds from now on, for this reason (copied; a sentence for people); or it does not hold
 * any more, if `reason` is NULL. Logs changes; may be called again and again.
 *
 * Clients that are sent away get GoAway, and may finish their work for timeouts.drain_grace. Then
 * their connections are closed, even if the cause has ended. */
void away_set(struct away *self, enum away_cause cause, const char *reason);
/* Why this client, which has logged in, is not served; NULL: it is. */
const char *away_refusal(const struct away *self, const struct session *session);

#endif
