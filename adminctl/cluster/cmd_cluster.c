/* cluster, node: the nodes of a cluster, and the tokens with which others join it. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/command.h"
#include "adminctl/base/health.h"
#include "adminctl/base/request.h"
#include "adminctl/base/verbs.h"

enum { WAIT_AGAIN_MS = 250 };

/* --- nodes --- */

/* How many streams the node leads. Those with one replica do not count on a drained node: nobody
 * can take them over, and scripts wait for 0. */
static uint32_t leads_of(const Railgun__ClusterOk *answer, const Railgun__ClusterNodeInfo *node)
{
    uint32_t streams = 0;
    bool is_serving = !node->drained && span_is(span_or_empty(node->state), "up");
    for (size_t i = 0; i < answer->n_leads; i++) {
        const Railgun__ClusterLeads *leads = answer->leads[i];
        streams += leads->node == node->node ? leads->streams + (is_serving ? leads->alone : 0) : 0;
    }
    return streams;
}

/* The state of a node is that of its raftd, as the catalogue's leader sees it. For people, say if
 * the node runs nevertheless. */
static const char *state_in_words(const Railgun__ClusterOk *answer, uint32_t node,
                                  const char *state)
{
    const char *words = state;
    for (size_t i = 0;
         strcmp(state, "down") == 0 && answer->health != NULL && i < answer->health->n_reasons;
         i++) {
        const Railgun__HealthReason *reason = answer->health->reasons[i];
        const char *kind = or_empty(reason->kind);
        if (reason->node == node && strcmp(kind, "node_down") == 0) {
            return state;
        }
        if (reason->node == node && strcmp(kind, "daemon_down") == 0) {
            return "partly down";
        }
        words = strcmp(kind, "link_cut") == 0 ? "link cut" : words;
    }
    return words;
}

static void put_place(struct output *out, const char *name, const char *place, bool has_column)
{
    if (has_column) {
        output_text_as(out, name, span_of(place), place[0] != '\0' ? place : "-");
    } else {
        output_json_text(out, name, span_of(place));
    }
}

static int compare_machines(const void *a, const void *b)
{
    const Railgun__ClusterNodeInfo *left = *(Railgun__ClusterNodeInfo *const *) a;
    const Railgun__ClusterNodeInfo *right = *(Railgun__ClusterNodeInfo *const *) b;
    int order = strverscmp(or_empty(left->machine), or_empty(right->machine));
    return order != 0 ? order : (left->node > right->node) - (left->node < right->node);
}

static void put_nodes(struct output *out, const struct ctl *ctl, const char *name,
                      Railgun__ClusterOk *answer)
{
    bool has_zones = false;
    bool has_machines = false;
    for (size_t i = 0; i < answer->n_nodes; i++) {
        has_zones = has_zones || (answer->nodes[i]->zone != NULL && answer->nodes[i]->zone[0] != 0);
        has_machines = has_machines || answer->nodes[i]->machine != NULL;
    }
    if (has_machines && ctl->format != OUTPUT_JSON) {
        qsort((void *) answer->nodes, answer->n_nodes, sizeof(Railgun__ClusterNodeInfo *),
              compare_machines);
    }
    output_list(out, name);
    for (size_t i = 0; i < answer->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = answer->nodes[i];
        const char *state = node->state != NULL ? node->state : "unknown";
        char address[300] = "";
        if (node->host != NULL) {
            (void) snprintf(address, sizeof(address), "%s:%u", node->host, node->cluster_port);
        }
        output_object(out, NULL);
        report_columns(out, &node->base, "node name");
        output_text_as(out, "state", span_of(state), state_in_words(answer, node->node, state));
        output_flag(out, "voter", node->votes);
        output_boolean(out, "leads_catalogue", node->leads_catalog);
        output_flag(out, "drained", node->drained);
        output_boolean(out, "is_removing", node->removing);
        output_number(out, "leads", leads_of(answer, node));
        output_text_as(out, "address", span_of(address), address[0] != '\0' ? address : "-");
        report_time(out, "joined", node->joined_us);
        report_text(out, "version", node->version);
        put_place(out, "zone", or_empty(node->zone), has_zones);
        put_place(out, "machine", or_empty(node->machine), has_machines);
        output_end(out);
    }
    output_end(out);
}

/* Ask until the cluster is ok, or the time is over. Returns NULL in the second case, and if the
 * node refuses this user. Other errors do not end the wait, because the node may be starting. */
static Railgun__ClusterOk *wait_for_ok(struct ctl *ctl, uint64_t timeout_ms)
{
    uint64_t begin_ms = ctl_now_ms();
    Railgun__ClusterOk *answer = NULL;
    ctl->is_quiet = true;
    while (ctl_now_ms() - begin_ms < timeout_ms) {
        int result = health_ask_once(ctl, "get the state of the cluster", &answer);
        if (result == CTL_DENIED || result == CTL_USAGE ||
            (result == 0 && health_exit_code(answer) == HEALTH_EXIT_OK)) {
            break;
        }
        SCAN_FREE(&answer);
        (void) poll(NULL, 0, WAIT_AGAIN_MS);
    }
    ctl->is_quiet = false;
    return answer;
}

static bool given_waits;
static uint64_t given_timeout_ms = UINT64_C(10) * 60 * 1000;
static const struct option_spec cluster_status_specs[] = {
    {"wait", 0, OPTION_FLAG, &given_waits, NULL, "wait until the state is ok"},
    {"timeout", 0, OPTION_DURATION, &given_timeout_ms, "TIME",
     "with --wait: for at most this time (default 10m)"},
};

static int cluster_status(struct ctl *ctl)
{
    static const char what[] = "get the state of the cluster";
    Railgun__ClusterOk *answer = given_waits ? wait_for_ok(ctl, given_timeout_ms) : NULL;
    int result = answer != NULL ? 0
                 : given_waits  ? health_ask_once(ctl, what, &answer)
                                : health_ask(ctl, what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "state", span_of(health_word(answer)));
    report_number_if(out, "level", answer->has_level, answer->level);
    put_nodes(out, ctl, "nodes", answer);
    result = health_finish(ctl, &out, answer);
    result = result != 0 ? result : health_exit_code(answer);
    SCAN_FREE(&answer);
    return result;
}

static int node_ls(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = health_ask_once(ctl, "list the nodes", &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = output_new(ctl->format);
    put_nodes(out, ctl, NULL, answer);
    return report_end(&out);
}

/* --- tokens --- */

#define USES_ANY UINT64_MAX

static int token_make(struct ctl *ctl, uint64_t ttl_ms, uint64_t uses)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__INVITE),
                                WITH(ttl_ms, ttl_ms), .has_uses = uses != USES_ANY};
    request.uses = request.has_uses ? (uint32_t) uses : 0;
    int result = access_connect_root(ctl, NULL);
    result = result != 0 ? result : ASK(ctl, &request, "make a join token", &answer);
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(text);
    if (ctl->format == OUTPUT_JSON) {
        buf_printf(&text, "{\"token\": \"%s\"}\n", answer->token);
    } else {
        buf_printf(&text, "%s\n", answer->token);
    }
    return output_write(buf_span(&text)) == ERR_IO ? CTL_FAILED : CTL_OK;
}

static int token_ls(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__TOKENS)};
    int result = access_connect_root(ctl, NULL);
    result = result != 0 ? result : ASK(ctl, &request, "list the join tokens", &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < answer->n_tokens; i++) {
        const Railgun__ClusterTokenInfo *token = answer->tokens[i];
        const char *id = STR_FORMAT(20, "%016" PRIx64, token->token_id);
        output_object(out, NULL);
        output_text(out, "id", span_of(id));
        report_columns(out, &token->base, "created=created_us:time expires=expires_us:time");
        report_number_if(out, "uses_left", token->uses_left != 0, token->uses_left);
        output_end(out);
    }
    return report_end(&out);
}

static int token_revoke(struct ctl *ctl, const char *id)
{
    char *end = NULL;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__REVOKE),
                                WITH(token_id, strtoull(id, &end, 16))};
    if (*id == '\0' || *end != '\0') {
        return ctl_usage("cluster token revoke: give an id from `adminctl cluster token ls`");
    }
    int result = access_connect_root(ctl, NULL);
    result = result != 0 ? result : ASK(ctl, &request, "revoke the join token", NULL);
    return result != 0 ? result : report_result(ctl, "id", id, "revoked");
}

static uint64_t given_ttl_ms = UINT64_C(24) * 3600 * 1000;
static uint64_t given_uses = USES_ANY;
static const struct option_spec cluster_token_specs[] = {
    {"ttl", 0, OPTION_DURATION, &given_ttl_ms, "TIME", "how long the token is valid (default 24h)"},
    {"uses", 0, OPTION_NUMBER, &given_uses, "N", "for at most N nodes (default: any number)"},
};

static int cluster_token(struct ctl *ctl)
{
    if (ctl->argument_count == 0) {
        return given_ttl_ms == 0 || given_uses == 0 ||
                       (given_uses > UINT32_MAX && given_uses != USES_ANY)
                   ? ctl_usage(
                         "cluster token: --ttl and --uses are more than 0, and --uses at most %u",
                         UINT32_MAX)
                   : token_make(ctl, given_ttl_ms, given_uses);
    }
    if (ctl->argument_count == 1 && verbs_means(ctl->arguments[0], "ls")) {
        return token_ls(ctl);
    }
    if (ctl->argument_count == 2 && verbs_means(ctl->arguments[0], "revoke")) {
        return token_revoke(ctl, ctl->arguments[1]);
    }
    return ctl_usage("cluster token: the argument must be `ls` or `revoke ID`");
}

const struct command cluster_commands[] = {
    {.usage = "adminctl cluster VERB ...",
     .summary = "show the nodes of a cluster; invite others",
     .order = "status plan set token upgrade recover resume"},
    {.usage = "adminctl cluster status [--wait [--timeout TIME]]",
     .summary = "show whether the cluster works, and why not",
     .help =
         "Show whether the cluster works, its nodes, and what is wrong, with remedies. Exit code "
         "0: \"ok\"; 3: \"degraded\", it works, but something is down, drained or catching up; 5: "
         "\"no quorum\", a stream cannot be used, or the catalogue cannot be changed from here.",
     OPTIONS(cluster_status_specs),
     .run = cluster_status},
    {.usage = "adminctl cluster token [ls|revoke ID] [--ttl TIME] [--uses N]",
     .summary = "print a token with which other machines join",
     .help = "Print a token with which other machines join this cluster: adminctl up --join TOKEN. "
             "Keep it secret. `ls` lists the valid tokens, `revoke` ends one.\nThe first token "
             "opens the cluster ports of this node (`adminctl up --cluster-port`).",
     .arguments = {0, 2},
     OPTIONS(cluster_token_specs),
     .run = cluster_token},
    {.usage = "adminctl node VERB ...",
     .summary = "list and remove nodes of a cluster",
     .order = "ls drain undrain remove restored announce"},
    {.usage = "adminctl node ls",
     .summary = "list the nodes of the cluster",
     .help = "List the nodes of the cluster.",
     .run = node_ls},
    {0},
};
