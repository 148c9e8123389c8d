/* drain: how a frontd stops without disturbing its clients.
 *
 * 1. Accept no new connections, but let those in progress finish. Other frontds send no more
 *    requests (neighbours.h).
 * 2. Each client gets GoAway when it has answered its requests. Until then, it works as usual.
 * 3. For drain_grace it can finish other work, and leave. Then its consumers are detached, and keep
 *    their messages (comeback.h).
 * 4. Its connection is closed when all that it has asked for has an outcome.
 *
 * Steps 2 and 4 wait for replies only until ten times drain_grace have passed since step 1.
 * For so long, step 3 also waits for publishes that only a gateway has (outlet.h). */
#ifndef FRONTD_DRAIN_H
#define FRONTD_DRAIN_H

struct frontd;

void drain_start(struct frontd *frontd);

#endif
