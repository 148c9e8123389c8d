/* private: what the pages of the monitoring port share. An *account* is a namespace. */
#ifndef FRONTD_NATS_MONITOR_PRIVATE_H
#define FRONTD_NATS_MONITOR_PRIVATE_H

#include "common/gateways/jet_cluster.h"
#include "common/gateways/jet_config.h"
#include "common/wire/client.view.h"

#include "frontd/http/api/shared_status.h"
#include "frontd/nats/core/figures.h"
#include "frontd/http/web/web.h"

/* The `part` of all calls. */
struct monitor {
    struct frontd *frontd;
    uint64_t start_us;
    uint64_t sampled_us; /* when `busy_us` was read */
    uint64_t busy_us;    /* processor time of this process */
    uint64_t busy_percent;
    struct shared_status *status;
};

/* --- page.c: parameters and JSON --- */

/* After a wrong value the call has failed, so that page_send does nothing. */
bool page_flag(struct web_call *call, const char *name);
uint64_t page_count(struct web_call *call, const char *name);
/* Empty if the parameter is absent. */
struct span page_param(const struct web_call *call, const char *name);
/* The namespace of the account that a parameter names, and the reverse. */
struct span page_namespace(const struct web_call *call, const char *name);
struct span page_account(struct span namespace_);

/* The parameters `offset` and `limit`. */
struct page_range {
    uint64_t offset;
    uint64_t limit;
};
struct page_range page_range_of(struct web_call *call);
bool page_range_has(struct page_range self, uint64_t index);

/* Declare a writer for a part of a page. Scripts search the pages line by line. */
#define LOCAL_PAGE(name)                                                                           \
    LOCAL_JSON(name);                                                                              \
    (name).has_lines = true
/* Writes nothing if the text is empty. */
void page_text(struct json_writer *out, const char *name, struct span text);
void page_period(struct json_writer *out, const char *name, uint64_t from_us, uint64_t to_us);
void page_traffic(struct json_writer *out, const struct nats_traffic *traffic);
/* Send an object with the members that all pages have, and these. */
void page_send(struct web_call *call, const struct json_writer *members);

/* --- nodes.c --- */

/* Ask raftd for the state of the nodes, unless that has just been done. */
void monitor_nodes_ask(struct monitor *self);
/* Is it still worth waiting for the answer? */
bool monitor_nodes_are_due(const struct monitor *self);
/* The node that leads the catalogue; 0: none is known. */
uint64_t monitor_leader(const struct monitor *self);
/* These write members: the state of the catalogue's replicas; the addresses of all gateways; and
 * items for the other nodes that are up, whose number is returned. */
void monitor_put_meta(const struct monitor *self, struct json_writer *out, const char *name);
void monitor_put_urls(const struct monitor *self, struct json_writer *out);
uint64_t monitor_put_routes(const struct monitor *self, struct json_writer *out);

/* --- census.c: the streams with a replica on this node that the caller may see --- */

struct census_sums {
    uint64_t accounts;
    uint64_t streams;
    uint64_t unavailable; /* streams and consumers whose details are missing */
    uint64_t consumers;
    uint64_t replicated; /* streams and consumers */
    uint64_t messages;
    struct census_space {
        uint64_t used;
        uint64_t reserved;
    } file, memory; /* by the streams' setting `storage` */
    uint64_t requests;
    uint64_t errors;
};

struct census_wish {
    bool only_nodes;      /* count nothing */
    uint64_t patience_ms; /* then `done` gets no sums; 0: no limit */
    /* the details: */
    struct span namespace_; /* empty: the accounts in `range` */
    struct page_range range;
    bool streams;
    bool consumers;
    bool configs;
    bool raft_groups;
    bool only_led;
    /* `details` are the items of "account_details". Both are NULL if the patience has ended. */
    void (*done)(struct web_call *call, const struct census_sums *sums,
                 const struct json_writer *details);
};
/* Also learns the state of the nodes. Uses `events` and `ud` of the call. */
void census_begin(struct web_call *call, const struct census_wish *wish);
void census_put_stats(struct json_writer *out, const struct census_sums *sums);

/* --- the pages: health.c, server.c, clients.c --- */

void monitor_healthz(struct web_call *call);
void monitor_healthz_of_stream(struct web_call *call);
void monitor_varz(struct web_call *call);
void monitor_jsz(struct web_call *call);
void monitor_routez(struct web_call *call);
void monitor_connz(struct web_call *call);
void monitor_subsz(struct web_call *call);
void monitor_accountz(struct web_call *call);
void monitor_accstatz(struct web_call *call);

#endif
