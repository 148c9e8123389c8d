/* status: the daemons of a node, as frontd sees them, and the health of its cluster. */
#include <stdlib.h>
#include <string.h>

#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/request.h"
#include "adminctl/node/locate.h"
#include "adminctl/node/removed.h"

static void put_daemon(struct output *out, const Railgun__DaemonInfo *daemon, bool counters)
{
    output_object(out, NULL);
    output_text(out, "daemon", span_or_empty(daemon->daemon));
    output_text(out, "state", span_of(daemon->state != NULL ? daemon->state : "unknown"));
    report_columns(out, &daemon->base,
                   "pid version uptime_ms:duration rss_bytes:bytes http detail");
    if (counters) {
        output_object(out, "counters");
        for (size_t i = 0; i < daemon->n_counters; i++) {
            output_number(out, daemon->counters[i]->name, daemon->counters[i]->value);
        }
        output_end(out);
    }
    output_end(out);
}

static void put_counters(struct output *out, const Railgun__NodeInfo *node)
{
    output_list(out, "counters");
    for (size_t d = 0; d < node->n_daemons; d++) {
        for (size_t i = 0; i < node->daemons[d]->n_counters; i++) {
            output_object(out, NULL);
            output_text(out, "daemon", span_of(node->daemons[d]->daemon));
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

bool ctl_node_is_up(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    access_connect_owner(ctl);
    ctl->is_quiet = true;
    bool is_up = ask_describe(ctl, NULL, NULL, NULL, &answer) == 0;
    ctl->is_quiet = false;
    for (size_t i = 0; is_up && i < answer->node->n_daemons; i++) {
        const char *state = answer->node->daemons[i]->state;
        is_up = state != NULL && strcmp(state, "ready") == 0;
    }
    return is_up;
}

/* frontd does not know of a daemon that has never started. Returns whether there is one. */
static bool tell_failing(const struct ctl *ctl, const Railgun__NodeInfo *node)
{
    struct place place;
    LOCAL_BUF(why);
    bool is_here = false;
    bool is_found = place_find(ctl, &place) == 0 && place.pid != 0;
    for (size_t i = 0; is_found && i < node->n_daemons; i++) {
        is_here = is_here || node->daemons[i]->pid == (uint64_t) place.pid;
    }
    bool is_failing = is_here && place_put_failing(&place, &why);
    if (is_failing) {
        ctl_note("%s", buf_text(&why));
    }
    return is_failing;
}

static bool given_counters;
static const struct option_spec status_specs[] = {
    {"counters", 'c', OPTION_FLAG, &given_counters, NULL, "show all counters, too"},
};

static int cmd_status(struct ctl *ctl)
{
    char text[UUID_TEXT_SIZE] = "";
    struct uuid cluster;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);

    int result = ask_describe(ctl, NULL, NULL, "get the node's state", &answer);
    if (result != 0) {
        return result;
    }
    LOCAL_MESSAGE(Railgun__ClusterOk, cluster_state);
    ctl->is_quiet = true;
    (void) health_ask(ctl, NULL, &cluster_state); /* without an answer, the health is unknown */
    ctl->is_quiet = false;
    const Railgun__NodeInfo *node = answer->node;
    if (uuid_from_bytes(bytes_of(node->cluster), &cluster) == 0) {
        uuid_format(&cluster, text);
    }
    if (node->n_daemons > 0) { /* the daemons are in the order of their answers: sort them */
        qsort(node->daemons, node->n_daemons, sizeof(node->daemons[0]), compare_names);
    }
    struct output *out = report_object(ctl);
    output_text(out, "cluster", span_of(text));
    output_number(out, "node", node->node);
    output_text(out, "address", span_of(rg_server_address(ctl->client)));
    report_columns(out, &node->base, "streams groups connections revision");
    put_damage(out, node);
    report_text(out, "health", cluster_state != NULL ? health_word(cluster_state) : NULL);
    output_list(out, "daemons");
    bool all_up = true;
    for (size_t i = 0; i < node->n_daemons; i++) {
        const char *state = node->daemons[i]->state;
        put_daemon(out, node->daemons[i], given_counters && ctl->format == OUTPUT_JSON);
        all_up =
            all_up && state != NULL && strcmp(state, "down") != 0 && strcmp(state, "waiting") != 0;
    }
    output_end(out);
    if (given_counters && ctl->format == OUTPUT_TABLE) {
        put_counters(out, node);
    }
    result = health_finish(ctl, &out, cluster_state);
    all_up = !tell_failing(ctl, node) && all_up;
    uint32_t refusing = all_up ? removed_by(cluster_state) : 0;
    if (result != 0) {
        return result;
    }
    if (refusing != 0) {
        ctl_note("node %u refuses this node, which was removed from the cluster; " REMOVED_REMEDY,
                 (unsigned) refusing);
    }
    return all_up && refusing == 0 ? CTL_OK : CTL_UNAVAILABLE;
}

const struct command status_commands[] = {
    {.usage = "adminctl status [--counters]",
     .summary = "show the daemons of a node: state, pid, memory, counters",
     .help = "Show the daemons of the node: state, pid, uptime, memory. `health` is the state of "
             "the cluster, as in `cluster status`. `lost_records` are damaged, and no other copy "
             "exists. `records_checked` says when all records on this disk were last read "
             "completely. Exit code 5 if a daemon is down or waits for other nodes, or if the node "
             "was removed from its cluster.",
     OPTIONS(status_specs),
     .run = cmd_status},
    {0},
};
