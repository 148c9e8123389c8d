/* leads: tells frontds which streams with several replicas this logd leads, and which of their
 * replicas are in sync. Frontds send requests about such a stream only to its leader, so changes
 * that cannot be sent now are sent later. */
#ifndef LOGD_CLUSTER_LEADS_H
#define LOGD_CLUSTER_LEADS_H

#include <stdbool.h>
#include <stdint.h>

struct bus_link;
struct leads;
struct logd;
struct stream;

struct leads *leads_new(struct logd *logd);

/* This logd begins to lead the stream, or stops. Frontds are told at the end of the turn. */
void leads_put(struct leads *self, const struct stream *stream, bool leads);
void leads_turn(struct leads *self);

/* A session has begun or ended, or has credit again. */
void leads_on_up(struct leads *self, struct bus_link *link);
void leads_on_down(struct leads *self, const struct bus_link *link);
void leads_on_credit(struct leads *self, struct bus_link *link);

#endif
