/* router_private: what the files of the router share. */
#ifndef ROUTERD_ROUTER_PRIVATE_H
#define ROUTERD_ROUTER_PRIVATE_H

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/router.view.h"

#include "routerd/changes.h"
#include "routerd/exchange.h"
#include "routerd/frontds.h"
#include "routerd/names.h"
#include "routerd/route.h"
#include "routerd/router.h"
#include "routerd/table.h"

struct router {
    struct router_options options;
    struct router_out out;
    struct numbers numbers;
    uint64_t routerds; /* routerds on this node, one bit each; 0: not known */
    struct exchanges_limits limits;
    uint64_t now_ms;
    uint64_t work; /* work done in this turn, in units of about a microsecond */
    bool is_started;
    bool is_ready;
    /* while not ready: the frontd that on_ready named as missing; TABLE_FRONTDS_MAX: none */
    unsigned waiting_for;
    struct table *table;
    struct exchanges *exchanges;
    struct names *names;
    struct route_maker *maker;
    struct changes changes;
    struct buf answer; /* scratch */
    struct buf set;
    struct log_limit close_limit;
    struct router_counts counts;
    /* By the frontd's number. The memory behind the first `frontd_count` is never touched. */
    unsigned frontd_count;
    uint32_t floors[TABLE_FRONTDS_MAX];
    struct frontd frontds[TABLE_FRONTDS_MAX];
};

/* Is it a frontd of another node? */
static inline bool router_is_remote(const struct router *self, const struct frontd *frontd)
{
    return numbers_is_remote(&self->numbers, frontd->instance);
}

static inline bool router_has_worked_enough(const struct router *self)
{
    return self->work >= self->options.work_max;
}

/* --- readiness.c --- */
/* Become ready if possible. */
void readiness_check(struct router *self);
/* The process was suspended: all frontds must register again. */
void readiness_pause(struct router *self, uint64_t stood_still_ms);
/* Check for frontds that do not come back. */
void readiness_check_leases(struct router *self);

/* --- reaper.c --- */
/* Remove one dead subscription or name. Returns false if there is none. */
bool reap_one(struct router *self);
/* Treat everything as dead that this frontd registered in a generation below `generation`. */
void router_set_floor(struct router *self, struct frontd *frontd, uint32_t generation);
void router_unsubscribe(struct router *self, struct subscription *subscription);

/* --- handle_*.c: each returns 0, or ERR_PROTOCOL if the session must be closed --- */
int handle_subscribe(struct router *self, struct frontd *frontd, struct span meta);
int handle_unsubscribe(struct router *self, struct frontd *frontd, struct span meta);
int handle_synced(struct router *self, struct frontd *frontd, struct span meta);
int handle_applied(struct frontd *frontd, struct span meta);
/* Answer the next topics of a lookup. *done counts the topics that have been answered.
 * *ret_is_whole is false if some are left, because there was too much work or no space. */
int handle_lookup(struct router *self, struct frontd *frontd, struct span meta, uint32_t *done,
                  bool *ret_is_whole);
int handle_name(struct router *self, struct frontd *frontd, const struct router_message *message);
int handle_info(struct router *self, const struct router_message *message);

/* Read namespace and name. Returns 0 or ERR_PROTOCOL. */
int handle_read_exchange(struct span bytes, struct route_exchange_view *ret_exchange);

#endif
