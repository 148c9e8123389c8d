/* sieve: keeps from a subscription what its user must not read. A message is judged by its topic,
 * and by the stream that stores that subject. A push consumer's copy is also judged by the record's
 * own subject and stream. Only the subscriptions of users with a deny have a sieve, and those to an
 * inbox for which the user has no right.
 *
 * Other frontds must not choose a member of a group for a message that it may not get. So routerds
 * get the sieve's exclusions. These cannot express every rule, and arrive a moment after a change.
 * A message that still reaches a denied member is passed on (reroute.h). */
#ifndef FRONTD_TOPICS_SWITCH_SIEVE_H
#define FRONTD_TOPICS_SWITCH_SIEVE_H

#include "frontd/session/session.h"

struct sieve {
    struct buf exclusions; /* empty without a group; must be first, for subscription_sieve */
    struct buf queue;      /* as a NATS client has named the group */
    bool judges_topics;
    bool judges_subjects;
    bool judges_streams;
    bool has_open_inbox; /* whoever sees a consumer knows its inbox, so that is no secret */
    bool has_group;
};

/* `matchers`: the fields of a RouteSubscription. Returns NULL if the subscription needs no sieve
 * with the rules that the session has now. */
struct sieve *sieve_new(const struct session *session, uint32_t channel, struct span matchers,
                        struct span group);
void sieve_destroy(struct sieve **self); /* accepts NULL */
/* May the client get the first of these messages? */
bool sieve_passes(const struct sieve *self, const struct session *session, struct span exchange,
                  struct span messages);

/* AMQP's direct replies have this topic and a UUID. No rule can tell whose they are, so a sieve
 * passes them only to that gateway. */
#define SIEVE_AMQP_REPLIES "_INBOX.amqp-"

#endif
