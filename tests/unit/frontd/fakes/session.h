/* session: a session of a client, for tests that have no real connection. */
#ifndef TESTS_UNIT_FRONTD_FAKES_SESSION_H
#define TESTS_UNIT_FRONTD_FAKES_SESSION_H

#include "frontd/base/frontd.h"
#include "frontd/catalog/peers.h"
#include "frontd/session/session.h"

/* Begin a session in the default namespace. `verbs`: what its user may do. Its frontd counts as
 * the only one of a lone node, so the session never waits at the read barrier. */
static inline void fake_session_begin(struct session *self, struct frontd *frontd, uint32_t verbs)
{
    static struct peers no_peers;
    frontd->peers = &no_peers;
    frontd->frontds_live = 1;
    self->frontd = frontd;
    self->namespace_ = span_of("default");
    self->publisher = ++frontd->last_publisher;
    self->who.verbs = verbs;
    list_init(&self->requests);
    list_init(&self->channels);
    list_init(&self->subscriptions);
    list_init(&self->asked);
    list_init(&self->unsent);
    list_init(&self->awaiting);
}

#endif
