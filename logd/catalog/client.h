/* catalog_client: follows the streams and groups in raftd's catalogue with a watch. logd creates
 * the streams that are new there, writes changed configurations to their logs, and deletes the
 * streams that are deleted there. Missing metadata never deletes anything. */
#ifndef LOGD_CATALOG_CLIENT_H
#define LOGD_CATALOG_CLIENT_H

#include "common/bus/bus.h"

struct catalog_client;
struct grace;
struct logd;
struct stream;

/* Connect to `peer` ("raftd-0") and watch it. */
struct catalog_client *catalog_client_new(struct logd *logd, const char *peer);

/* A session began or ended. Call it before anything is sent there. Accepts NULL. */
void catalog_client_on_up(struct catalog_client *self, struct bus_link *link);
void catalog_client_on_down(struct catalog_client *self, struct bus_link *link);
/* Handle BUS_CATALOG_CHANGES. */
void catalog_client_on_changes(struct catalog_client *self, struct bus_link *link,
                               struct span changes);

/* Returns the revision applied here, or 0 if there is none yet. Accepts NULL. */
uint64_t catalog_client_revision(const struct catalog_client *self);
/* A frontd has seen this revision. An older snapshot may lack streams because they are newer than
 * the snapshot: such a snapshot must not delete streams. */
void catalog_client_note_revision(struct catalog_client *self, uint64_t revision);

/* Accepts NULL, and then returns NULL. */
struct grace *catalog_client_grace(const struct catalog_client *self);

/* Does the stream wait for the rest of the change that creates it? Accepts NULL. */
bool catalog_client_is_creating(const struct catalog_client *self, uint64_t log_group);

/* See logd_expire_group. */
bool catalog_client_expire_group(struct logd *logd, struct stream *stream, uint64_t group_id,
                                 const char *name);

#endif
