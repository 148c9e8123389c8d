/* reporter: see the header. A collection owns itself until its last request has ended. The locks in
 * the run directory say which daemons the node has. */
#include "raftd/health/reporter.h"

#include "common/base/mem.h"
#include "common/bus/dir.h"
#include "common/bus/nodes.h"
#include "common/bus/presence.h"
#include "common/daemon/report.h"
#include "common/daemon/waiting.h"
#include "common/replica/replica.h"
#include "common/store/fs_list.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/report.view.h"
#include "raftd/store/claim.h"
#include "raftd/base/to_leader.h"
#include "raftd/store/object_store.h"
#include "raftd/cluster/belonging.h"
#include "raftd/cluster/generation.h"
#include "raftd/cluster/quorum.h"
#include "raftd/base/raftd.h"
#include "raftd/health/resign.h"

enum { NAME_SIZE = 16 };

struct collection {
    struct bus *bus;
    struct bus_dir dir;
    struct buf own;    /* DaemonReport of this raftd */
    struct buf others; /* fields of the NodeReport */
    unsigned open;
    reporter_fn *done;
    void *ud;
};

struct question {
    struct collection *collection;
    uint32_t node; /* 0: this one */
    char daemon[NAME_SIZE];
};

static void collection_step(struct collection *self)
{
    if (--self->open != 0) {
        return;
    }
    pb_append_bytes(&self->others, NODE_REPORT__DAEMONS, buf_span(&self->own));
    self->done(self->ud, buf_span(&self->others));
    bus_dir_close(&self->dir);
    buf_release(&self->own);
    buf_release(&self->others);
    mem_free(self);
}

/* Write the report for a daemon that gave none. */
static void put_substitute(struct collection *self, const char *daemon)
{
    LOCAL_BUF(reason);
    const char *state = !bus_dir_is_locked(&self->dir, daemon, true)    ? "down"
                        : waiting_read(self->dir.path, daemon, &reason) ? "waiting"
                                                                        : "hung";
    VIEW_WRITE(&self->others, node_report,
               WITH_MESSAGE(daemons, daemon_report, WITH(daemon, span_of(daemon)),
                            WITH(state, span_of(state)), WITH(detail, buf_span(&reason))));
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct question *question = ud;
    struct collection *self = question->collection;
    if (question->node != 0) {
        if (outcome != BUS_OK) {
            daemon_report_unreachable(&self->own, question->node, question->daemon);
        }
    } else if (outcome == BUS_OK && reply->status == 0) {
        pb_append_bytes(&self->others, NODE_REPORT__DAEMONS, reply->meta);
    } else {
        put_substitute(self, question->daemon);
    }
    mem_free(question);
    collection_step(self);
}

static void ask_link(struct collection *self, struct bus_link *link, uint32_t node,
                     const char *daemon, struct span ask)
{
    struct question *question = MEM_NEW(struct question);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_HEALTH_DAEMON, .meta = ask};
    question->collection = self;
    question->node = node;
    (void) snprintf(question->daemon, NAME_SIZE, "%s", daemon); /* all names fit */
    self->open++;
    if (bus_request(link, &out, REPORTER_WAIT_MS, on_answer, question, NULL) != 0) {
        on_answer(question, BUS_FAILED, NULL);
    }
}

static void ask_daemon(struct collection *self, const char *daemon, struct span ask)
{
    struct bus_link *link;
    /* the others connect to raftd */
    if (presence_instance("routerd", daemon) >= 0 || strcmp(daemon, "pushd-0") == 0) {
        link = bus_peer_link(bus_connect(self->bus, daemon));
    } else {
        size_t at = 0;
        do {
            link = bus_link_next(self->bus, &at);
        } while (link != NULL &&
                 (bus_link_node(link) != 0 || strcmp(bus_link_name(link), daemon) != 0));
    }
    ask_link(self, link, 0, daemon, ask);
}

/* Ask the daemons that a node may have or not. Further instances that do not run may have been
 * removed for good. A tierd or pushd counts if it has run since the machine started, and a gateway
 * until it is stopped. */
static void ask_optional(struct collection *self, struct span ask, bool needs_tierd)
{
    struct fs_list files = fs_list_open(AT_FDCWD, self->dir.path);
    while (fs_list_next(&files)) {
        char name[NAME_SIZE];
        size_t size = strcspn(files.name, ".");
        if (size >= NAME_SIZE || strcmp(files.name + size, ".lock") != 0) {
            continue;
        }
        memcpy(name, files.name, size);
        name[size] = '\0';
        needs_tierd = needs_tierd || strcmp(name, "tierd-0") == 0;
        bool is_further =
            presence_instance("frontd", name) > 0 || presence_instance("routerd", name) > 0;
        if (strcmp(name, "pushd-0") == 0 ||
            (is_further && (bus_dir_is_locked(&self->dir, name, false) ||
                            presence_is_gateway(self->dir.path, name)))) {
            ask_daemon(self, name, ask);
        }
    }
    (void) fs_list_close(&files); /* daemons that were missed are asked in the next round */
    if (needs_tierd) {
        ask_daemon(self, "tierd-0", ask);
    }
}

/* A session outlives a cut link by some seconds, so ask over each one. */
static void ask_other_nodes(struct collection *self, const struct raftd *raftd)
{
    const struct catalog *catalog = raftd_catalog(raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        uint32_t node = table->nodes[i].node;
        bool is_needed =
            !cluster_is_large(catalog_mode(catalog), table->node_count) || raftd_votes(raftd, node);
        struct bus_link *link = is_needed ? leader_link_to(self->bus, node) : NULL;
        if (link != NULL) {
            ask_link(self, link, node, "raftd-0", (struct span){0});
        }
    }
}

void reporter_collect(struct raftd *raftd, struct daemon_context *context, struct span ask,
                      reporter_fn *done, void *ud)
{
    struct collection *self = MEM_NEW(struct collection);
    *self = (struct collection){.bus = raftd_bus(raftd), .open = 1, .done = done, .ud = ud};
    daemon_report(context, ask, &self->own);
    if (bus_dir_open(&self->dir, bus_run_dir(self->bus)) != 0) {
        /* without the directory, each daemon that does not answer counts as hung */
        self->dir = (struct bus_dir){.path = mem_strdup(bus_run_dir(self->bus)), .fd = -1};
    }
    ask_daemon(self, "logd-0", ask);
    ask_daemon(self, "frontd-0", ask);
    ask_daemon(self, "routerd-0", ask);
    ask_optional(self, ask, object_store_is_set(claim_store(raftd_claim(raftd))));
    ask_other_nodes(self, raftd);
    collection_step(self);
}

void reporter_write_own(void *ud, struct span ask, struct buf *out)
{
    const struct raftd *raftd = ud;
    (void) ask;
    if (raftd_claim(raftd) == NULL) {
        return; /* the node still looks for its cluster */
    }
    enum witness_verdict verdict = quorum_old_copy(raftd_quorum(raftd));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__OLD_COPY, verdict == WITNESS_OLD);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__CONFLICT,
                          verdict == WITNESS_CONFLICT);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__STORE,
                          claim_has_problem(raftd_claim(raftd)));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL,
                          journal_is_full(replica_journal(raftd_replica(raftd))));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW,
                          resign_disk_is_slow(raftd_resign(raftd)));
    daemon_report_cause(out, RAILGUN__DAEMON_PROBLEM__KIND__OTHER_CLUSTER,
                        belonging_problem(raftd_belonging(raftd)));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__RECOVERING,
                          generation_awaited(raftd_generation(raftd)) != 0);
}
