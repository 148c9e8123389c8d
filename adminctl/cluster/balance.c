/* cluster plan and cluster set: how the cluster moves replicas by itself. Only shows what the
 * catalogue's leader answers. */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/request.h"

enum { TRIES = 30, AGAIN_MS = 100 }; /* while a new leader collects the reports */

static int send_request(struct ctl *ctl, Railgun__Cluster__Op op,
                        Railgun__ClusterSettings *settings, const char *what,
                        Railgun__ClusterOk **ret_answer)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, op), .settings = settings};
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, &request, ret_answer, &refusal);
    if (error == 0 && (*ret_answer)->settings == NULL) {
        SCAN_FREE(ret_answer);
        error = ERR_PROTOCOL;
    }
    if (refusal != NULL && refusal->detail != NULL &&
        (error == ERR_BAD_CONFIG || error == ERR_UNSUPPORTED)) {
        return ctl_refuse(error, "cannot %s: %s", what, refusal->detail);
    }
    return ask_explain(ctl, error, refusal, what);
}

static void put_settings(struct output *out, const struct ctl *ctl,
                         const Railgun__ClusterSettings *settings)
{
    output_number_as(out, ctl->format == OUTPUT_JSON ? "repair_after_ms" : "repair_after",
                     settings->repair_after_ms, DURATION_TEXT(settings->repair_after_ms));
    output_text(out, "balance", span_of(settings->balance ? "on" : "off"));
    output_number(out, "leaves", settings->leaves);
    uint64_t rate = settings->has_copy_rate ? settings->copy_rate : CLUSTER_COPY_RATE;
    output_number_as(out, "copy_rate", rate, STR_FORMAT(40, "%s/s", BYTES_TEXT(rate)));
    uint64_t within_ms =
        settings->has_erase_within_ms ? settings->erase_within_ms : CLUSTER_ERASE_WITHIN_MS;
    output_number_as(out, ctl->format == OUTPUT_JSON ? "erase_within_ms" : "erase_within",
                     within_ms, DURATION_TEXT(within_ms));
}

/* --- cluster plan --- */

static void put_known(struct output *out, const char *name, bool is_known, uint64_t value,
                      const char *unit)
{
    const char *human = STR_FORMAT(32, "%" PRIu64 "%s", value, unit);
    if (is_known) {
        output_number_as(out, name, value, human);
    } else {
        output_unknown(out, name);
    }
}

static void put_node(struct output *out, const struct ctl *ctl, const Railgun__PlanNode *node,
                     bool has_machines)
{
    uint64_t down_ms = (uint64_t) node->down_s * 1000;
    output_object(out, NULL);
    output_number(out, "node", node->node);
    output_text_as(out, "zone", span_or_empty(node->zone), node->zone != NULL ? node->zone : "-");
    output_text(out, "state", span_or_empty(node->state));
    output_number_as(out, ctl->format == OUTPUT_JSON ? "down_ms" : "down", down_ms,
                     down_ms != 0 ? DURATION_TEXT(down_ms) : "-");
    report_columns(out, &node->base, "replicas bytes:bytes");
    put_known(out, "load", node->has_load, node->load, " %");
    put_known(out, "disk", node->has_disk, node->disk, " %");
    report_columns(out, &node->base, "leads bytes_per_s=rate:bytes");
    if (has_machines || ctl->format == OUTPUT_JSON) {
        output_text_as(out, "machine", span_or_empty(node->machine),
                       node->machine != NULL ? node->machine : "-");
    }
    output_end(out);
}

static void put_move(struct output *out, const Railgun__PlanMove *move)
{
    output_object(out, NULL);
    output_text(out, "stream", span_or_empty(move->stream));
    put_known(out, "from", move->has_from, move->from, "");
    put_known(out, "to", move->has_to, move->to, "");
    report_columns(out, &move->base, "bytes:bytes why");
    output_end(out);
}

static void put_wait_json(struct output *out, const Railgun__PlanWait *wait)
{
    output_object(out, NULL);
    report_columns(out, &wait->base, "reason=kind text stream_count");
    output_list(out, "streams");
    for (size_t i = 0; i < wait->n_streams; i++) {
        output_text(out, NULL, span_or_empty(wait->streams[i]));
    }
    output_end(out);
    output_end(out);
}

/* These texts are too long for a table. */
static void put_wait_lines(struct buf *out, const Railgun__PlanWait *wait)
{
    buf_append(out, span_or_empty(wait->kind));
    if (wait->stream_count != 0) {
        buf_printf(out, ": %" PRIu32 " stream%s", wait->stream_count,
                   wait->stream_count == 1 ? "" : "s");
    }
    for (size_t i = 0; i < wait->n_streams; i++) {
        buf_printf(out, "%s%s", i == 0 ? ": " : ", ", wait->streams[i]);
    }
    buf_append_text(out, wait->stream_count > wait->n_streams ? ", ...\n  " : "\n  ");
    buf_append(out, span_or_empty(wait->text));
    buf_append_byte(out, '\n');
}

static int compare_nodes(const void *a, const void *b)
{
    uint32_t left = (*(Railgun__PlanNode *const *) a)->node;
    uint32_t right = (*(Railgun__PlanNode *const *) b)->node;
    return (left > right) - (left < right);
}

static int compare_machines(const void *a, const void *b)
{
    int order = strverscmp(or_empty((*(Railgun__PlanNode *const *) a)->machine),
                           or_empty((*(Railgun__PlanNode *const *) b)->machine));
    return order != 0 ? order : compare_nodes(a, b);
}

static int plan_show(const struct ctl *ctl, const Railgun__ClusterOk *answer)
{
    const Railgun__ClusterPlan *plan = answer->plan;
    bool is_json = ctl->format == OUTPUT_JSON;
    struct output *out = report_object(ctl);
    LOCAL_BUF(text);
    put_settings(out, ctl, answer->settings);
    output_number(out, "moving", plan->move_count);
    output_list(out, "nodes");
    qsort((void *) plan->nodes, plan->n_nodes, sizeof(Railgun__PlanNode *),
          is_json ? compare_nodes : compare_machines);
    /* in a table, the nodes without a machine come first */
    bool has_machines = plan->nodes[plan->n_nodes - 1]->machine != NULL;
    for (size_t i = 0; i < plan->n_nodes; i++) {
        put_node(out, ctl, plan->nodes[i], has_machines);
    }
    output_end(out);
    if (is_json || plan->n_moves != 0) {
        output_list(out, "moves");
        for (size_t i = 0; i < plan->n_moves; i++) {
            put_move(out, plan->moves[i]);
        }
        output_end(out);
    }
    if (is_json) {
        output_list(out, "waiting");
        for (size_t i = 0; i < plan->n_waits; i++) {
            put_wait_json(out, plan->waits[i]);
        }
        output_end(out);
    }
    output_end(out);
    output_render(&out, &text);
    for (size_t i = 0; !is_json && i < plan->n_waits; i++) {
        buf_append_text(&text, i == 0 ? "\nwaiting\n" : "");
        put_wait_lines(&text, plan->waits[i]);
    }
    (void) output_write(buf_span(&text)); /* main reports a failure */
    return output_is_lost() ? CTL_FAILED : CTL_OK;
}

static int cluster_plan(struct ctl *ctl)
{
    static const char what[] = "get the plan of the cluster";
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = send_request(ctl, RAILGUN__CLUSTER__OP__PLAN, NULL, what, &answer);
    for (int i = 0; result == 0 && (answer->plan == NULL || answer->plan->n_nodes == 0); i++) {
        SCAN_FREE(&answer);
        (void) poll(NULL, 0, AGAIN_MS);
        result = i < TRIES ? send_request(ctl, RAILGUN__CLUSTER__OP__PLAN, NULL, what, &answer)
                           : ctl_refuse(ERR_TIMEOUT, "cannot %s: its leader is new", what);
    }
    return result == 0 ? plan_show(ctl, answer) : result;
}

/* --- cluster set --- */

/* Returns false if the word is no setting with a value of its kind. */
static bool setting_read(const char *word, Railgun__ClusterSettings *settings)
{
    const char *equals = strchr(word, '=');
    uint64_t leaves = 0;
    if (equals == NULL) {
        return false;
    }
    struct span name = span_make(word, (size_t) (equals - word));
    struct span value = span_of(equals + 1);
    if (span_is(name, "repair_after") || span_is(name, "repair-after")) {
        settings->has_repair_after_ms = 1;
        return str_to_duration_ms(value, &settings->repair_after_ms) == 0;
    }
    if (span_is(name, "erase_within") || span_is(name, "erase-within")) {
        settings->has_erase_within_ms = 1;
        return str_to_duration_ms(value, &settings->erase_within_ms) == 0;
    }
    if (span_is(name, "copy_rate") || span_is(name, "copy-rate")) {
        bool has_unit = value.size > 2 && memcmp(value.data + value.size - 2, "/s", 2) == 0;
        value.size -= has_unit ? 2 : 0;
        settings->has_copy_rate = 1;
        return str_to_size(value, &settings->copy_rate) == 0;
    }
    if (span_is(name, "balance")) {
        settings->has_balance = 1;
        settings->balance = span_is(value, "on");
        return span_is(value, "on") || span_is(value, "off");
    }
    if (!span_is(name, "leaves") || str_to_u64(value, &leaves) != 0 || leaves > UINT32_MAX) {
        return false;
    }
    settings->has_leaves = 1;
    settings->leaves = (uint32_t) leaves;
    return true;
}

static int cluster_set(struct ctl *ctl)
{
    Railgun__ClusterSettings settings = RAILGUN__CLUSTER_SETTINGS__INIT;
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    for (int i = 0; i < ctl->argument_count; i++) {
        if (!setting_read(ctl->arguments[i], &settings)) {
            return ctl_usage("cluster set: give repair_after=TIME, balance=on, balance=off, "
                             "leaves=N, copy_rate=SIZE or erase_within=TIME, not '%s'",
                             ctl->arguments[i]);
        }
    }
    bool changes = ctl->argument_count != 0;
    int result = send_request(ctl, RAILGUN__CLUSTER__OP__SET, &settings,
                              changes ? "change the settings" : "get the settings", &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    put_settings(out, ctl, answer->settings);
    return report_end(&out);
}

const struct command balance_commands[] = {
    {.usage = "adminctl cluster plan",
     .summary = "show which replicas move, and why others wait",
     .help = "Show which replicas the cluster is moving, and why others wait. It changes nothing. "
             "The numbers of each node count the moves as done. `load` is in percent of the mean; "
             "`down` counts towards repair_after.",
     .run = cluster_plan},
    {.usage =
         "adminctl cluster set [repair_after=TIME] [balance=on|off] [leaves=N] [copy_rate=SIZE] "
         "[erase_within=TIME]",
     .summary = "show or change the settings of the cluster",
     .help =
         "Change settings of the whole cluster, and show all of them.\nrepair_after: the "
         "replicas of a node that has been down for this long are replaced; 1s to 72h (default "
         "15m).\nbalance: move replicas and leaders so that the nodes have equal loads "
         "(default on).\nleaves: how many nodes each node talks to directly; an even number "
         "from 2 to 1000 (default 16).\ncopy_rate: how many bytes per second each node may copy "
         "for new or lagging replicas; balancing gets half of it; 1M to 16G (default "
         "64M).\nerase_within: an erasure is overdue after this time; 1s to 7d (default 15m).",
     .arguments = {0, OPTIONS_ARGUMENTS_MAX},
     .run = cluster_set},
    {0},
};
