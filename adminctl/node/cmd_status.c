/* status: the daemons of a node, as frontd sees them, and the health of its cluster. */
#include <string.h>

#include "common/base/search.h"
#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"
#include "common/store/fs.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/node/locate.h"
#include "adminctl/node/removed.h"

enum { NODES_SHOWN_MAX = 12 }; /* of more nodes, a person sees only what is not ready */

static bool given_counters;
static bool given_all;

struct table {
    const struct ctl *ctl;
    struct output *out;
    bool has_nodes; /* it has the daemons of other nodes, too */
};

static void put_daemon(const struct table *table, uint64_t node, const char *name,
                       const Railgun__DaemonInfo *daemon)
{
    struct output *out = table->out;
    bool is_for_person = ctl_is_for_person(table->ctl);
    output_object(out, NULL);
    if (table->has_nodes && is_for_person) {
        output_number(out, "node", node);
    }
    output_text(out, "daemon", span_of(name));
    output_text(out, "state", span_of(daemon->state != NULL ? daemon->state : "unknown"));
    if (table->has_nodes && !daemon->has_rss_bytes) { /* the daemon is down */
        report_number_if(out, "pid", daemon->pid != 0, daemon->pid);
        report_text(out, "version", daemon->version);
        output_unknown(out, "uptime_ms");
        output_unknown(out, "rss_bytes");
    } else {
        report_columns(out, &daemon->base, "pid version uptime_ms:duration rss_bytes:bytes");
    }
    report_columns(out, &daemon->base, "http detail");
    if (table->has_nodes && !is_for_person) {
        output_number(out, "node", node);
    }
    if (given_counters && table->ctl->format == OUTPUT_JSON) {
        output_object(out, "counters");
        for (size_t i = 0; i < daemon->n_counters; i++) {
            output_number(out, daemon->counters[i]->name, daemon->counters[i]->value);
        }
        output_end(out);
    }
    output_end(out);
}

static void put_counters(const struct ctl *ctl, struct output *out, const Railgun__NodeInfo *node)
{
    output_list(out, "counters");
    for (size_t d = 0; d < node->n_daemons; d++) {
        for (size_t i = 0; i < node->daemons[d]->n_counters; i++) {
            output_object(out, NULL);
            output_text(out, "daemon",
                        span_of(health_daemon_name(ctl, node->daemons, node->n_daemons, d)));
            output_text(out, "counter", span_of(node->daemons[d]->counters[i]->name));
            output_number(out, "value", node->daemons[d]->counters[i]->value);
            output_end(out);
        }
    }
    output_end(out);
}

/* How many damaged records are lost, and when all records of this node were last checked. */
static void put_damage(struct output *out, const Railgun__NodeInfo *node)
{
    uint64_t value = 0;
    bool is_known = ask_find_counter(node, "railgun_lost_records", &value);
    report_number_if(out, "lost_records", is_known, value);
    is_known = ask_find_counter(node, "railgun_reread_ended_seconds", &value);
    report_time(out, "records_checked", is_known ? value * 1000000 : 0);
}

static int compare_names(const void *a, const void *b)
{
    const Railgun__DaemonInfo *const *one = a;
    const Railgun__DaemonInfo *const *other = b;
    return strcmp((*one)->daemon != NULL ? (*one)->daemon : "",
                  (*other)->daemon != NULL ? (*other)->daemon : "");
}

/* Is it no child of the node's supervisor, like a tierd that an earlier one has left behind? */
static bool is_stray(const char *dir, const char *daemon)
{
    LOCAL_BUF(state);
    return dir != NULL && fs_load(dir, "state", 64 << 10, &state) == 0 &&
           strstr(buf_text(&state), daemon) == NULL;
}

bool ctl_node_is_up(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    access_connect_owner(ctl);
    ctl->is_quiet = true;
    bool is_up = ask_describe(ctl, NULL, NULL, NULL, &answer) == 0;
    ctl->is_quiet = false;
    for (size_t i = 0; is_up && i < answer->node->n_daemons; i++) {
        const Railgun__DaemonInfo *daemon = answer->node->daemons[i];
        is_up = strcmp(or_empty(daemon->state), "ready") == 0 ||
                is_stray(ctl->dir, or_empty(daemon->daemon));
    }
    return is_up;
}

static void put_daemons(const struct table *table, uint64_t node, Railgun__DaemonInfo **daemons,
                        size_t count, bool with_ready)
{
    sort_items(daemons, count, sizeof(daemons[0]), compare_names);
    for (size_t i = 0; i < count; i++) {
        if (with_ready || strcmp(or_empty(daemons[i]->state), "ready") != 0) {
            put_daemon(table, node, health_daemon_name(table->ctl, daemons, count, i), daemons[i]);
        }
    }
}

static void put_others(const struct table *table, uint64_t own, const Railgun__ClusterOk *status)
{
    bool with_ready = given_all || status->n_nodes <= NODES_SHOWN_MAX;
    for (size_t i = 0; i < status->n_nodes; i++) {
        Railgun__ClusterNodeInfo *node = status->nodes[i];
        if (node->node == own) {
            continue;
        }
        put_daemons(table, node->node, node->daemons, node->n_daemons, with_ready);
        if (node->n_daemons == 0 && (with_ready || strcmp(or_empty(node->state), "up") != 0)) {
            const Railgun__DaemonInfo whole = {MESSAGE(daemon_info), .state = node->state,
                                               .version = node->version};
            put_daemon(table, node->node, "", &whole);
        }
    }
    if (!with_ready) {
        ctl_note("--all also shows the daemons of other nodes that are ready");
    }
}

static bool are_up(Railgun__DaemonInfo *const *daemons, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *state = daemons[i]->state;
        if (state == NULL || strcmp(state, "down") == 0 || strcmp(state, "waiting") == 0) {
            return false;
        }
    }
    return true;
}

/* Is it the node of this machine that has answered? */
static bool is_here(const struct place *place, const Railgun__NodeInfo *node)
{
    for (size_t i = 0; place->pid != 0 && i < node->n_daemons; i++) {
        if (node->daemons[i]->pid == (uint64_t) place->pid) {
            return true;
        }
    }
    return false;
}

/* frontd does not know of a daemon that has never started. Returns whether there is one. */
static bool tell_failing(const struct ctl *ctl, const struct place *place)
{
    LOCAL_BUF(why);
    bool is_failing = place_put_failing(place, &why);
    if (is_failing) {
        health_name_gateway(ctl, &why);
        ctl_note("%s", buf_text(&why));
    }
    return is_failing;
}

/* Say which disks have failed. Returns whether all their nodes run. */
static bool tell_disks(const struct ctl *ctl, const struct disks *disks)
{
    bool all_run = true;
    for (size_t i = 0; i < disks->count; i++) {
        const struct disk *disk = &disks->items[i];
        struct place place;
        LOCAL_BUF(fault);
        if (disk->state.is_hidden) {
            continue;
        }
        if (disk->state.fault[0] != '\0') {
            disks_put_fault(disks, disk, &fault);
            ctl_note("%s", buf_text(&fault));
        } else if (i != disks->own) {
            place_of_disk(disks, disk, &place);
            all_run = !tell_failing(ctl, &place) && all_run;
        }
        all_run = all_run && disk->state.is_running;
    }
    return all_run;
}

static const struct option_spec status_specs[] = {
    {"counters", 'c', OPTION_FLAG, &given_counters, NULL, "show all counters, too"},
    {"all", 0, OPTION_FLAG, &given_all, NULL, "show the daemons of all nodes, as on a terminal"},
};

static int cmd_status(struct ctl *ctl)
{
    char text[UUID_TEXT_SIZE] = "";
    struct uuid cluster;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    static struct disks disks; /* ctl->dir may point into it */
    struct place place;
    bool wants_all = given_all || ctl_is_for_person(ctl);

    const char *given_dir = ctl->dir;
    place_find_disks(ctl, false, &disks);
    /* a further node that runs answers only for itself */
    bool is_first = disks.own == 0 || ctl->dir != given_dir;
    int result = ask_describe(ctl, NULL, NULL, "get the node's state", &answer);
    if (result != 0) {
        (void) tell_disks(ctl, &disks); /* they may be the reason */
        return result;
    }
    LOCAL_MESSAGE(Railgun__ClusterOk, cluster_state);
    ctl->is_quiet = true;
    /* without an answer, the health is unknown */
    (void) (wants_all ? health_ask_daemons : health_ask)(ctl, NULL, &cluster_state);
    ctl->is_quiet = false;
    const Railgun__NodeInfo *node = answer->node;
    if (uuid_from_bytes(bytes_of(node->cluster), &cluster) == 0) {
        uuid_format(&cluster, text);
    }
    bool is_local = place_find(ctl, &place) == 0 && is_here(&place, node);
    disks.count = is_local ? disks.count : 0;
    struct output *out = report_object(ctl);
    output_text(out, "cluster", span_of(text));
    output_number(out, "node", node->node);
    output_text(out, "address", span_of(rg_server_address(ctl->client)));
    namespaces_put_totals(ctl, out, node);
    report_columns(out, &node->base, "connections revision");
    put_damage(out, node);
    report_text(out, "health", cluster_state != NULL ? health_word(cluster_state) : NULL);
    if (disks.count != 0) {
        output_text(out, "machine", span_of(disks.machine));
    }
    const struct table table = {
        ctl, out, wants_all && cluster_state != NULL && (given_all || cluster_state->n_nodes > 1)};
    output_list(out, "daemons");
    put_daemons(&table, node->node, node->daemons, node->n_daemons, true);
    if (table.has_nodes) {
        put_others(&table, node->node, cluster_state);
    }
    output_end(out);
    if (given_counters && ctl->format == OUTPUT_TABLE) {
        put_counters(ctl, out, node);
    }
    if (disks.count != 0) {
        disks_put(&disks, out);
    }
    result = health_finish(ctl, &out, cluster_state);
    bool all_up =
        !(is_local && tell_failing(ctl, &place)) && are_up(node->daemons, node->n_daemons);
    bool all_run = tell_disks(ctl, &disks) || !is_first;
    uint32_t refusing = all_up ? removed_by(cluster_state) : 0;
    if (result != 0) {
        return result;
    }
    if (refusing != 0) {
        ctl_note("node %u refuses this node, which was removed from the cluster; %s",
                 (unsigned) refusing, removed_remedy(is_local ? place.dir : NULL));
    }
    return all_up && all_run && refusing == 0 ? CTL_OK : CTL_UNAVAILABLE;
}

const struct command status_commands[] = {
    {.usage = "adminctl status [--counters] [--all]",
     .summary = "show the daemons of a node: state, pid, memory, counters",
     .help = "Show the daemons of the node: state, pid, uptime, memory. A terminal also shows "
             "those of the other nodes. `health` is the state of "
             "the cluster, as in `cluster status`. `lost_records` are damaged, and no other copy "
             "exists. `records_checked` says when all records on this disk were last read "
             "completely. Exit code 5 if a daemon of this node is down or waits for other nodes, "
             "if a node on another of its disks does not run, or if the node "
             "was removed from its cluster.",
     OPTIONS(status_specs),
     .run = cmd_status},
    {0},
};
