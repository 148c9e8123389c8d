/* frontd: the struct with pointers to all parts of the daemon. Each part is opaque here. */
#ifndef FRONTD_BASE_FRONTD_H
#define FRONTD_BASE_FRONTD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/uuid.h"
#include "common/bus/numbers.h"
#include "common/daemon/daemon.h"
#include "common/run/owner.h"

#include "frontd/base/request.h"
#include "frontd/base/settings.h"

/* Counters that belong to the daemon's metrics. */
struct frontd_counters {
    uint64_t *accepted;
    uint64_t *refused;
    uint64_t *publishes;
    uint64_t *publish_bytes;
    uint64_t *deliveries;
    uint64_t *delivered_records;
    uint64_t *errors; /* number of Error frames that answered requests */
};

struct frontd {
    struct daemon_context *context;
    const struct settings *settings;
    struct loop *loop;
    struct owner *owner; /* ends the parts that have no destroy function */
    struct bus *bus;
    const char *name; /* "frontd-0" */
    struct frontd_counters counters;
    struct conn_set *conns;
    struct certificates *certificates;
    struct limits *limits;
    struct listener *listener;   /* for native clients; NULL in a gateway */
    struct ports *ports;         /* for other protocols */
    struct listener *socket;     /* the Unix socket for the operator */
    struct dashboard *dashboard; /* NULL: HTTP is off */
    struct web *web;             /* HTTP on the client port */
    struct tickets *tickets;     /* belongs to `web` */
    struct request_pool *requests;
    struct lines *lines; /* repeat requests to logd and raftd */
    struct catalog *catalog;
    struct freshness *freshness; /* is the catalogue outdated? */
    /* All nodes have confirmed this revision of the raftd at this link (frontd/rgp/effect.c). */
    uint64_t confirmed_revision;
    uint64_t confirmed_link_id;
    struct barrier *barrier;
    struct catch_up *catch_up;
    struct channels *channels;
    struct crowd *crowd;
    struct watchers *watchers;
    struct open_requests *open_requests;
    struct to_logd *logd;
    struct peers *peers;
    struct stored *stored;
    struct hash64 *ends;     /* by log group: see stream/ends.h */
    struct leaders *leaders; /* of streams */
    struct to_raftd *raftd;
    struct kafka_room *kafka_room; /* NULL without the Kafka gateway */
    struct nats *nats;             /* NULL without the NATS gateway */
    /* ephemeral messages */
    struct exchanges *exchanges;
    struct routers *routers;
    struct owner *topics_owner; /* ends the parts for topics, before those for streams */
    struct routes *routes;
    struct neighbours *neighbours;
    struct subscriptions *subscriptions;
    struct switch_state *switching;
    struct inlets *inlets;
    struct responses *responses;
    const struct request_events *request_events; /* see subscription.h */
    uint64_t last_publisher;                     /* the last number given to a session */
    struct buf scratch; /* for encoding small messages; empty between uses */
    uint64_t started_ms;
    struct uuid cluster; /* the cluster's ID; nil until it is known */
    uint64_t node;
    struct numbers frontds; /* the numbers of all frontds of the cluster */
    uint64_t frontds_live;  /* frontds that run on this node: a bit for each instance */
    bool has_new_nodes;     /* the nodes have changed, and frontd.c has not processed that yet */
    struct buf gateways;    /* the fields of CatalogWatch with the addresses of `ports` */
    struct buf nodes;       /* CatalogChanges with only the nodes; empty: no other nodes */
    struct wheel_timer catalog_timer; /* fires when the first catalogue is late */
    struct wheel_timer hourly_timer;  /* repeats the warning about insecure_listen */
    struct audit_log *audit;
    struct auth *auth;
    struct passwords *passwords;
    void (*rights_changed)(struct session *session); /* see rgp/rights_changed.h */
    struct inboxes *inboxes;
    struct issuer *issuer; /* NULL without oidc.issuer */
    struct away *away;
    struct removal *removal;
    struct shares *shares;
    struct cut_off *cut_off;
    struct quotas *quotas;
    uint64_t ready_ms;     /* loop time at which the catalogue became known */
    uint64_t mirror_users; /* those that the catalogue had at that time */
    bool is_ready;
    bool is_draining;
    bool is_grace_over; /* draining, and the grace period is over: nothing new is accepted */
    struct wheel_timer drain_timer;
    uint64_t drain_since_ms;
};

/* The program that main runs; tests run it in a process of its own. */
extern const struct daemon_program frontd_program;

/* May the first catalogue still come in time? Until then, frames wait for it. */
static inline bool frontd_is_starting(const struct frontd *self)
{
    return loop_now_ms(self->loop) < self->started_ms + self->settings->catalog_wait_ms;
}

/* Create a request for which no client waits. */
static inline struct request *frontd_request_new(struct frontd *self, request_done_fn *done)
{
    struct request *request = request_take(self->requests);
    request->frontd = self;
    request->done = done;
    return request;
}

/* The request has its outcome: release what it held. */
void frontd_request_end(void *self, struct request *request);
/* Process again the frames whose handlers returned ERR_AGAIN. */
void frontd_retry(void *self);

#endif
