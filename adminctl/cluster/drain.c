/* drain: adminctl node drain, undrain and remove. The request only marks the node as drained in the
 * catalogue. The node's daemons then hand over what they lead, and this command waits until they
 * lead nothing. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/health.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

enum {
    LOOK_MS = 100,
    QUIET_MS = 1000, /* a shorter wait is not mentioned */
    NOTE_MS = 10000,
    ELECTION_MS = 5000,
};

/* The remedy for a refusal with this detail; NULL: the usual one. */
static const char *remedy_for(const Railgun__Cluster *request, const char *detail,
                              const char *if_needed)
{
    if (cause_is(CAUSE_TOO_FEW_NODES, span_of(detail))) {
        return "this needs a majority of the catalogue's voters: start them, or ask a node that "
               "reaches them. If most are lost for good: adminctl cluster recover";
    }
    if (cause_is(CAUSE_REPLICAS_NEEDED, span_of(detail))) {
        return "replicas move only while the node runs: start it if it is down. If it is lost for "
               "good, add --accept-loss, then: adminctl stream repair --all";
    }
    if (!cause_is(CAUSE_MAJORITY_NEEDED, span_of(detail))) {
        return NULL;
    }
    if (!cause_is(CAUSE_NOT_REPLACED, span_of(detail))) {
        return if_needed;
    }
    return request->op == RAILGUN__CLUSTER__OP__DRAIN_NODE
               ? "wait until another node has replaced it; if there is none, add one: adminctl "
                 "cluster token. To accept the outage, add --force"
               : "keep this node running until another one has replaced the removed one; if there "
                 "is none, add one: adminctl cluster token. If this node is lost for good, add "
                 "--accept-loss, then: adminctl stream repair --all";
}

/* Send a request that drains or removes a node, again and again while the cluster says to wait.
 * `remedy` is printed if the node is needed. Returns errors like ask. */
static int ask_until(struct ctl *ctl, Railgun__Cluster *request, uint64_t until_ms,
                     const char *what, const char *remedy, Railgun__ClusterOk **ret_answer)
{
    uint64_t note_ms = ctl_now_ms() + QUIET_MS;
    int result = ctl_connect(ctl);
    request->has_can_wait = request->can_wait = 1;
    while (result == 0) {
        LOCAL_MESSAGE(Railgun__Error, refusal);
        int error = ASK_QUIETLY(ctl, request, ret_answer, &refusal);
        const char *advice = refusal != NULL && refusal->detail != NULL
                                 ? remedy_for(request, refusal->detail, remedy)
                                 : NULL;
        if (advice != NULL) {
            return ctl_fail_with(error, refusal->detail, advice, "cannot %s", what);
        }
        if (error == ERR_DIFFERS && request->again) {
            return ctl_refuse(error, "cannot %s: its removal was cancelled", what);
        }
        if (error != 0) {
            return ask_explain(ctl, error, refusal, what);
        }
        const char *waiting = (*ret_answer)->waiting;
        if (waiting == NULL) {
            return 0;
        }
        request->has_again = request->again = (*ret_answer)->removing;
        if (message_is_stopped() || ctl_now_ms() >= until_ms) {
            result = ctl_refuse(ERR_TIMEOUT, "cannot %s yet: %s. %s", what, waiting,
                                request->again ? "The removal goes on. Run the command again to "
                                                 "wait for it, or with --cancel to end it"
                                               : "Run the command again to go on");
        } else if (ctl_now_ms() >= note_ms) {
            ctl_note("waiting to %s: %s", what, waiting);
            note_ms = ctl_now_ms() + NOTE_MS;
        }
        SCAN_FREE(ret_answer);
        (void) poll(NULL, 0, LOOK_MS);
    }
    return result;
}

static int node_parse(const char *text, uint64_t *ret_node)
{
    if (str_to_u64(span_of(text), ret_node) < 0 || *ret_node < 1 || *ret_node > UINT32_MAX) {
        return ctl_usage("give the number of a node (`adminctl node ls`), not '%s'", text);
    }
    return 0;
}

/* The number of the node to which we are connected. */
static int node_local(struct ctl *ctl, uint64_t *ret_node)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, NULL, NULL, "find out which node this is", &answer);
    if (result == 0) {
        *ret_node = answer->node->node != 0 ? answer->node->node : 1;
    }
    return result;
}

/* What the node still leads. */
struct rest {
    uint32_t streams;
    bool is_catalog;
};

/* Returns false if the state cannot be read now. */
static bool rest_read(struct ctl *ctl, uint64_t node, struct rest *ret_rest)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    unsigned voters = 0;
    ctl->is_quiet = true;
    int result = health_ask_once(ctl, NULL, &answer);
    ctl->is_quiet = false;
    if (result != 0) {
        return false;
    }
    *ret_rest = (struct rest){0};
    for (size_t i = 0; i < answer->n_nodes; i++) {
        voters += answer->nodes[i]->votes != 0;
        ret_rest->is_catalog = ret_rest->is_catalog ||
                               (answer->nodes[i]->node == node && answer->nodes[i]->leads_catalog);
    }
    ret_rest->is_catalog = ret_rest->is_catalog && voters > 1; /* else nobody can take it over */
    for (size_t i = 0; i < answer->n_leads; i++) {
        ret_rest->streams += answer->leads[i]->node == node ? answer->leads[i]->streams : 0;
    }
    return !answer->no_quorum;
}

/* `rest` is NULL if the state cannot be read. */
static int fail_to_wait(uint64_t node, const struct rest *rest)
{
    char text[96] = "may still lead streams: the state of the cluster cannot be read";
    if (rest != NULL) {
        (void) snprintf(text, sizeof(text), "still leads %" PRIu32 " %s%s", rest->streams,
                        rest->streams == 1 ? "stream" : "streams",
                        rest->is_catalog ? " and the catalogue" : "");
    }
    return ctl_refuse(ERR_TIMEOUT,
                      "node %" PRIu64 " %s. It stays drained and goes on handing over: see "
                      "`adminctl cluster status`. To let it lead again: adminctl node undrain "
                      "%" PRIu64,
                      node, text, node);
}

/* Wait until the node leads nothing, or the user interrupts this. Returns an exit code. */
static int wait_for(struct ctl *ctl, uint64_t node, uint64_t until_ms)
{
    struct rest rest = {0};
    bool is_known;
    while (!(is_known = rest_read(ctl, node, &rest)) || rest.streams != 0 || rest.is_catalog) {
        if (message_is_stopped() || ctl_now_ms() >= until_ms) {
            return fail_to_wait(node, is_known ? &rest : NULL);
        }
        (void) poll(NULL, 0, LOOK_MS);
    }
    return 0;
}

/* Say which streams cannot be used while `subject` is down. Some answers may be NULL. */
static void put_unavailable(struct output *out, const char *subject,
                            Railgun__ClusterOk *const *answers, size_t count)
{
    LOCAL_BUF(names);
    uint64_t all = 0;
    uint64_t named = 0;
    for (size_t i = 0; i < count; i++) {
        all += answers[i] != NULL ? answers[i]->needed_by_count : 0;
    }
    output_number(out, "unavailable_streams", all);
    output_list(out, "unavailable");
    for (size_t i = 0; i < count; i++) {
        for (size_t k = 0; answers[i] != NULL && k < answers[i]->n_needed_by; k++) {
            output_object(out, NULL);
            output_text(out, "stream", span_of(answers[i]->needed_by[k]));
            output_end(out);
            buf_printf(&names, "%s%s", named++ == 0 ? "" : ", ", answers[i]->needed_by[k]);
        }
    }
    output_end(out);
    if (all != 0) {
        ctl_note("if %s stops now, %" PRIu64 " %s unavailable until it is back, "
                 "because too few replicas are on other nodes that are up: %s%s",
                 subject, all, all == 1 ? "stream is" : "streams are", buf_text(&names),
                 all > named ? ", ..." : "");
    }
}

static Railgun__Cluster request_about(Railgun__Cluster__Op op, uint64_t node)
{
    return (Railgun__Cluster){MESSAGE(cluster), WITH(op, op), WITH(node, (uint32_t) node)};
}

static int ask_to_drain(struct ctl *ctl, uint64_t node, bool until_start, bool is_forced,
                        uint64_t until_ms, Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = request_about(RAILGUN__CLUSTER__OP__DRAIN_NODE, node);
    request.has_until_start = request.until_start = until_start;
    request.has_force = request.force = is_forced;
    return ask_until(ctl, &request, until_ms, STR_FORMAT(64, "drain node %" PRIu64, node),
                     "first mend what `adminctl cluster status` says about the other node: start, "
                     "reconnect or undrain it. To accept the outage, add --force",
                     ret_answer);
}

static bool given_local;
static bool given_machine;
static bool given_forced;
static uint64_t given_timeout_ms = 60000;

/* --- all nodes of a machine --- */

struct machine {
    const char *name; /* NULL: a node that is its own machine */
    const Railgun__ClusterNodeInfo *nodes[CLUSTER_NODES_MAX];
    size_t count;
    bool is_alone; /* the cluster has no other machine */
};

static bool is_on(const Railgun__ClusterNodeInfo *node, const char *machine)
{
    return machine != NULL && node->machine != NULL && strcmp(node->machine, machine) == 0;
}

/* Find a node by its machine's name, or else by its number. */
static const Railgun__ClusterNodeInfo *node_find(const Railgun__ClusterOk *status, const char *name,
                                                 uint64_t number)
{
    const Railgun__ClusterNodeInfo *found = NULL;
    for (size_t i = 0; i < status->n_nodes; i++) {
        if (is_on(status->nodes[i], name)) {
            return status->nodes[i];
        }
        found = status->nodes[i]->node == number ? status->nodes[i] : found;
    }
    return found;
}

/* Find the machine that the command names. It borrows *ret_status. Nodes that are being removed are
 * left out, so that their removal goes on. Voters of the catalogue come last: otherwise their vote
 * could pass to a node that is drained next. Returns an exit code. */
static int machine_find(struct ctl *ctl, Railgun__ClusterOk **ret_status, struct machine *ret)
{
    const char *given = ctl->arguments[0];
    uint64_t number = 0;
    int result = given == NULL ? node_local(ctl, &number) : 0;
    result = result != 0 ? result : health_ask_once(ctl, "list the nodes", ret_status);
    if (result != 0) {
        return result;
    }
    const Railgun__ClusterOk *status = *ret_status;
    if (given != NULL && str_to_u64(span_of(given), &number) != 0) {
        number = 0;
    }
    const Railgun__ClusterNodeInfo *named = node_find(status, given, number);
    if (named == NULL) {
        return ctl_fail_with(ERR_NOT_FOUND, "there is no machine of this name", NULL,
                             "cannot find the nodes of '%s'", or_empty(given));
    }
    *ret = (struct machine){.name = named->machine, .is_alone = true};
    for (int votes = 0; votes <= 1; votes++) {
        for (size_t i = 0; i < status->n_nodes && i < CLUSTER_NODES_MAX; i++) {
            const Railgun__ClusterNodeInfo *node = status->nodes[i];
            bool is_here = node == named || is_on(node, ret->name);
            ret->is_alone = ret->is_alone && is_here;
            if (is_here && !node->removing && node->votes == votes) {
                ret->nodes[ret->count++] = node;
            }
        }
    }
    return 0;
}

static struct output *machine_report(const struct ctl *ctl, const struct machine *self,
                                     const char *result)
{
    struct output *out = report_object(ctl);
    report_text(out, "machine", self->name);
    output_text(out, "result", span_of(result));
    LOCAL_BUF(numbers);
    for (size_t i = 0; i < self->count; i++) {
        buf_printf(&numbers, "%s%" PRIu32, i == 0 ? "" : ",", self->nodes[i]->node);
    }
    output_text(out, "nodes", buf_span(&numbers));
    return out;
}

static int ask_to_undrain(struct ctl *ctl, uint32_t node)
{
    Railgun__Cluster request = request_about(RAILGUN__CLUSTER__OP__UNDRAIN_NODE, node);
    return ASK(ctl, &request, STR_FORMAT(64, "undrain node %" PRIu32, node), NULL);
}

/* Drain all nodes, or none. The cluster does not count on drained nodes, so the check of the last
 * node is that of the whole machine. Returns an exit code. */
static int machine_ask_to_drain(struct ctl *ctl, const struct machine *self, uint64_t until_ms,
                                Railgun__ClusterOk **ret_answers)
{
    int result = 0;
    size_t at = 0;
    for (; at < self->count && result == 0; at++) {
        /* --local ends with the node's next start, so it cannot drain one that is down */
        if (!given_local || strcmp(or_empty(self->nodes[at]->state), "down") != 0) {
            result = ask_to_drain(ctl, self->nodes[at]->node, given_local,
                                  given_forced || self->is_alone, until_ms, &ret_answers[at]);
        }
    }
    for (size_t i = 0; result != 0 && i + 1 < at; i++) {
        if (!self->nodes[i]->drained) {
            (void) ask_to_undrain(ctl, self->nodes[i]->node); /* it prints its error */
        }
    }
    if (result != 0) {
        ctl_note("the machine is not drained: keep all its nodes running");
    }
    return result;
}

static int drain_machine(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    struct machine machine = {0};
    Railgun__ClusterOk *answers[CLUSTER_NODES_MAX] = {0};
    int result = machine_find(ctl, &status, &machine);
    message_catch_stop();
    uint64_t until_ms = ctl_now_ms() + given_timeout_ms;
    result = result != 0 ? result : machine_ask_to_drain(ctl, &machine, until_ms, answers);
    if (result == 0) {
        for (size_t i = 0; i < machine.count && !machine.is_alone && result == 0; i++) {
            result = wait_for(ctl, machine.nodes[i]->node, until_ms);
        }
        struct output *out = machine_report(ctl, &machine, result == 0 ? "drained" : "still leads");
        put_unavailable(out, "the machine", answers, machine.count);
        result = output_finish(&out) < 0 ? CTL_FAILED : result;
    }
    for (size_t i = 0; i < machine.count; i++) {
        SCAN_FREE(&answers[i]);
    }
    return result;
}

static int undrain_machine(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, status);
    struct machine machine = {0};
    int result = machine_find(ctl, &status, &machine);
    for (size_t i = 0; i < machine.count && result == 0; i++) {
        result = ask_to_undrain(ctl, machine.nodes[i]->node);
    }
    if (result != 0) {
        return result;
    }
    struct output *out = machine_report(ctl, &machine, "undrained");
    return report_end(&out);
}

/* --- the commands --- */

static const char MACHINE_HELP[] = "all nodes of a machine: give its name or one of its nodes "
                                   "(default: the machine to which this command connects)";

static const struct option_spec drain_node_specs[] = {
    {"machine", 0, OPTION_FLAG, &given_machine, NULL, MACHINE_HELP},
    {"local", 0, OPTION_FLAG, &given_local, NULL,
     "the node to which this command connects, until that has started again"},
    {"force", 0, OPTION_FLAG, &given_forced, NULL,
     "also if streams or the catalogue would have no majority without the node"},
    {"timeout", 0, OPTION_DURATION, &given_timeout_ms, "TIME",
     "how long to wait for replicas, and until the node leads nothing (default 60s)"},
};

static int drain_node(struct ctl *ctl)
{
    uint64_t node = 0;
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    if (given_machine && !(given_local && ctl->argument_count == 1)) {
        return drain_machine(ctl);
    }
    if (given_local == (ctl->argument_count == 1)) {
        return ctl_usage("node drain: give the number of a node, or --local");
    }
    int result = given_local ? node_local(ctl, &node) : node_parse(ctl->arguments[0], &node);
    message_catch_stop(); /* from now on the node may be drained: never end without saying it */
    uint64_t until_ms = ctl_now_ms() + given_timeout_ms;
    result = result != 0 ? result
                         : ask_to_drain(ctl, node, given_local, given_forced, until_ms, &answer);
    if (result != 0) {
        return result;
    }
    result = wait_for(ctl, node, until_ms);
    struct output *out = report_object(ctl);
    output_number(out, "node", node);
    output_text(out, "result", span_of(result == 0 ? "drained" : "still leads"));
    put_unavailable(out, STR_FORMAT(32, "node %" PRIu64, node), &answer, 1);
    return output_finish(&out) < 0 ? CTL_FAILED : result;
}

/* Send a request that lets a node lead again, and print `done`. */
static int let_lead(struct ctl *ctl, Railgun__Cluster__Op op, uint64_t node, const char *verb,
                    const char *done)
{
    Railgun__Cluster request = request_about(op, node);
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    int result = ASK(ctl, &request, STR_FORMAT(64, "%s node %" PRIu64, verb, node), &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_number(out, "node", node);
    output_text(out, "result", span_of(answer->unchanged ? "unchanged" : done));
    return report_end(&out);
}

static const struct option_spec undrain_node_specs[] = {
    {"machine", 0, OPTION_FLAG, &given_machine, NULL, MACHINE_HELP},
    {"local", 0, OPTION_FLAG, &given_local, NULL, "the node to which this command connects"},
};

static int undrain_node(struct ctl *ctl)
{
    uint64_t node = 0;
    if (given_machine && !(given_local && ctl->argument_count == 1)) {
        return undrain_machine(ctl);
    }
    if (given_local == (ctl->argument_count == 1)) {
        return ctl_usage("node undrain: give the number of a node, or --local");
    }
    int result = given_local ? node_local(ctl, &node) : node_parse(ctl->arguments[0], &node);
    return result != 0
               ? result
               : let_lead(ctl, RAILGUN__CLUSTER__OP__UNDRAIN_NODE, node, "undrain", "undrained");
}

static uint32_t count_incomplete(const Railgun__Health *health)
{
    for (size_t i = 0; health != NULL && i < health->n_reasons; i++) {
        const Railgun__HealthReason *reason = health->reasons[i];
        if (reason->node == 0 && reason->kind != NULL &&
            strcmp(reason->kind, "replica_missing") == 0) {
            return reason->stream_count;
        }
    }
    return 0;
}

/* Without a leader, nobody reports which replicas a stream has. */
static bool is_electing(const Railgun__Health *health)
{
    for (size_t i = 0; health != NULL && i < health->n_reasons; i++) {
        const Railgun__HealthReason *reason = health->reasons[i];
        if (reason->may_pass && reason->kind != NULL &&
            (strcmp(reason->kind, "no_stream_leader") == 0 ||
             strcmp(reason->kind, "no_catalog_leader") == 0)) {
            return true;
        }
    }
    return false;
}

/* After a node was removed, say what that means for the streams. */
static void tell_rest(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    ctl->is_quiet = true; /* the node was removed, even if this request fails */
    bool is_known = health_ask_once(ctl, NULL, &answer) == 0;
    uint64_t until_ms = ctl_now_ms() + ELECTION_MS;
    while (is_known && answer->n_nodes > 2 && is_electing(answer->health) &&
           ctl_now_ms() < until_ms) {
        SCAN_FREE(&answer);
        (void) poll(NULL, 0, LOOK_MS);
        is_known = health_ask_once(ctl, NULL, &answer) == 0;
    }
    uint32_t count = is_known ? count_incomplete(answer->health) : 0;
    if (is_known && answer->n_nodes == 2) {
        ctl_note("two nodes are left: streams with replicas on both cannot be used while either is "
                 "down. Let a third node join: `adminctl cluster token` prints a token for it");
    } else if (count != 0 && health_count_machines(answer) == 2) {
        ctl_note(
            "two machines are left: streams with replicas on both cannot be used while either is "
            "down. Let a third machine join: `adminctl cluster token` prints a token for it");
    } else if (count != 0) {
        ctl_note("%" PRIu32 " %s too few replicas until a node with free space has taken new ones. "
                 "Stop no other node before `adminctl cluster status --wait` returns",
                 count, count == 1 ? "stream has" : "streams have");
    }
    ctl->is_quiet = false;
}

static int ask_to_remove(struct ctl *ctl, uint64_t node, bool accepts_loss, uint64_t timeout_ms)
{
    Railgun__Cluster request = request_about(RAILGUN__CLUSTER__OP__REMOVE_NODE, node);
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    request.has_accept_loss = request.accept_loss = accepts_loss;
    const char *what = STR_FORMAT(64, "remove node %" PRIu64, node);
    message_catch_stop(); /* the node may get drained: never end without saying it */
    return ask_until(
        ctl, &request, ctl_now_ms() + timeout_ms, what,
        "start, reconnect or undrain the other node, or remove that one first. If both are "
        "lost for good, add --accept-loss, then: adminctl stream repair --all",
        &answer);
}

static const char *given_confirm;
static bool given_accepts_loss;
static uint64_t given_remove_timeout_ms = UINT64_C(10) * 60 * 1000;
static bool given_cancels;
static const struct option_spec remove_node_specs[] = {
    {"yes", 'y', OPTION_TEXT, &given_confirm, "NODE", "repeat the number, to avoid a mistake"},
    {"accept-loss", 0, OPTION_FLAG, &given_accepts_loss, NULL,
     "at once, also if streams lose their records or their majority"},
    {"timeout", 0, OPTION_DURATION, &given_remove_timeout_ms, "TIME",
     "how long to wait for replicas (default 10m)"},
    {"local", 0, OPTION_FLAG, &given_local, NULL, "the node to which this command connects"},
    {"cancel", 0, OPTION_FLAG, &given_cancels, NULL, "keep a node that is being emptied"},
};

static int remove_node(struct ctl *ctl)
{
    uint64_t node = 0;
    if (given_local == (ctl->argument_count == 1) || (given_local && given_confirm != NULL)) {
        return ctl_usage("node remove: give the number of a node, or only --local");
    }
    if (given_confirm != NULL && strcmp(given_confirm, ctl->arguments[0]) != 0) {
        return ctl_usage("node remove: --yes is not the same number as %s", ctl->arguments[0]);
    }
    if (given_cancels && given_accepts_loss) {
        return ctl_usage("node remove: give --cancel or --accept-loss, not both");
    }
    int result = given_local ? node_local(ctl, &node) : node_parse(ctl->arguments[0], &node);
    if (result == 0 && given_cancels) {
        return let_lead(ctl, RAILGUN__CLUSTER__OP__KEEP_NODE, node, "keep", "kept");
    }
    result = result != 0 ? result
                         : ask_to_remove(ctl, node, given_accepts_loss, given_remove_timeout_ms);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_number(out, "node", node);
    output_text(out, "result", span_of("removed"));
    context_report(out, ctl);
    result = report_end(&out);
    if (given_accepts_loss) {
        ctl_note("keep node %" PRIu64
                 " switched off: if it runs and is cut off, it may acknowledge "
                 "publishes that the cluster never gets",
                 node);
    }
    tell_rest(ctl);
    return result;
}

const struct command drain_commands[] = {
    {.usage = "adminctl node drain NODE|--local [--machine] [--force] [--timeout TIME]",
     .summary = "let other nodes lead, before a stop",
     .help =
         "Prepare a node for a stop: other nodes take over the streams that it leads, so that "
         "nobody notices the stop. It leads nothing until `adminctl node undrain NODE`, also "
         "after a restart.\nWith --local that ends when the node has started again: use this "
         "before an automatic restart.\nThe command waits for replicas that are catching up. "
         "It is refused if a stream or the catalogue would have no majority without this node "
         "and the other drained ones. It returns when the node leads nothing, and names the "
         "streams that cannot be used while it is down.\nBefore a reboot, `adminctl node drain "
         "--machine NAME` drains all nodes of that machine. If one is refused, none is drained.",
     OPTIONS(drain_node_specs),
     .run = drain_node},
    {.usage = "adminctl node undrain NODE|--local [--machine]",
     .summary = "let a drained node lead again",
     .help = "Let a drained node lead streams again. It takes over its share when it has been up "
             "for half a minute. This also cancels its removal.",
     OPTIONS(undrain_node_specs),
     .run = undrain_node},
    {.usage = "adminctl node remove NODE|--local [--yes NODE] [--accept-loss] [--timeout TIME] "
              "[--cancel]",
     .summary = "remove a node from the cluster",
     .help = "Remove a node from the cluster, by its number. Its key is refused from now on. To "
             "come back it joins with a new folder, as a new node. --yes refuses another number "
             "than NODE.\nIf the node runs, it is drained, and its replicas move to other nodes "
             "first; the command waits for that. If you interrupt it, the removal goes on. It is "
             "refused if a stream would lose its records or its majority.",
     OPTIONS(remove_node_specs),
     .run = remove_node},
    {0},
};
