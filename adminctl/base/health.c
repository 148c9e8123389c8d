/* health: see the header. */
#include "adminctl/base/health.h"

#include <poll.h>

#include "common/base/hint.h"
#include "common/bus/presence.h"
#include "common/wire/mode.h"

#include "adminctl/base/request.h"

enum { PASS_MS = 2000, AGAIN_MS = 100 };

static size_t reason_count(const Railgun__ClusterOk *answer)
{
    return answer != NULL && answer->health != NULL ? answer->health->n_reasons : 0;
}

int health_ask_once(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    return ASK(ctl, &request, what, ret_answer);
}

static bool may_pass(const Railgun__ClusterOk *answer)
{
    for (size_t i = 0; i < reason_count(answer); i++) {
        if (!answer->health->reasons[i]->may_pass) {
            return false;
        }
    }
    return reason_count(answer) != 0;
}

static int ask_patiently(struct ctl *ctl, bool with_daemons, const char *what,
                         Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS),
                                UNLESS_0(with_daemons, with_daemons)};
    uint64_t until_ms = ctl_now_ms() + PASS_MS;
    int result = ASK(ctl, &request, what, ret_answer);
    while (result == 0 && may_pass(*ret_answer) && ctl_now_ms() < until_ms) {
        SCAN_FREE(ret_answer);
        (void) poll(NULL, 0, AGAIN_MS);
        result = ASK(ctl, &request, what, ret_answer);
    }
    return result;
}

int health_ask(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer)
{
    return ask_patiently(ctl, false, what, ret_answer);
}

int health_ask_daemons(struct ctl *ctl, const char *what, Railgun__ClusterOk **ret_answer)
{
    return ask_patiently(ctl, true, what, ret_answer);
}

void health_name_gateway(const struct ctl *ctl, struct buf *text)
{
    LOCAL_BUF(named);
    const char *rest = buf_text(text);
    if (!ctl_is_for_person(ctl)) {
        return;
    }
    for (const char *at; (at = strstr(rest, PRESENCE_GATEWAY_NAME " ")) != NULL;) {
        buf_printf(&named, "%.*sthe gateway", (int) (at - rest), rest);
        rest = at + strlen(PRESENCE_GATEWAY_NAME);
    }
    buf_append_text(&named, rest);
    buf_set(text, buf_span(&named));
}

const char *health_daemon_name(const struct ctl *ctl, Railgun__DaemonInfo *const *daemons,
                               size_t count, size_t index)
{
    const char *name = or_empty(daemons[index]->daemon);
    bool is_gateway = strcmp(name, PRESENCE_GATEWAY_NAME) == 0 && ctl_is_for_person(ctl);
    for (size_t i = 0; is_gateway && i < count; i++) { /* it may be the last of 16 frontds */
        is_gateway = daemons[i]->node != daemons[index]->node ||
                     strcmp(or_empty(daemons[i]->daemon), "frontd-14") != 0;
    }
    return is_gateway ? "gateway" : name;
}

size_t health_count_machines(const Railgun__ClusterOk *answer)
{
    size_t count = 0;
    for (size_t i = 0; i < answer->n_nodes; i++) {
        const char *machine = or_empty(answer->nodes[i]->machine);
        size_t first = 0;
        while (strcmp(or_empty(answer->nodes[first]->machine), machine) != 0) {
            first++;
        }
        count += machine[0] == '\0' || first == i;
    }
    return count;
}

bool health_is_old_level(const Railgun__ClusterOk *answer)
{
    return answer->level != 0 && answer->level < CLUSTER_LEVEL_SIX;
}

void health_tell_old_level(const char *dir, const Railgun__ClusterOk *answer)
{
    ctl_note("the data has level %u, so the node serves no clients until it has level %d. Start "
             "the other nodes with this version. If an older node leads the catalogue, run: %s",
             (unsigned) answer->level, CLUSTER_LEVEL_SIX,
             HINT("adminctl --dir '%s' cluster upgrade", dir));
}

int health_exit_code(const Railgun__ClusterOk *answer)
{
    struct span state = span_or_empty(answer->health != NULL ? answer->health->state : NULL);
    return span_is(state, "ok")          ? HEALTH_EXIT_OK
           : span_is(state, "no quorum") ? HEALTH_EXIT_NO_QUORUM
                                         : HEALTH_EXIT_DEGRADED;
}

const char *health_word(const Railgun__ClusterOk *answer)
{
    int code = health_exit_code(answer);
    return code == HEALTH_EXIT_OK ? "ok" : code == HEALTH_EXIT_DEGRADED ? "degraded" : "no quorum";
}

void health_put_problem(const Railgun__HealthReason *reason, struct buf *out)
{
    buf_append_text(out, or_empty(reason->text));
    for (size_t i = 0; i < reason->n_streams; i++) {
        buf_printf(out, "%s%s", i == 0 ? ": " : ", ", reason->streams[i]);
    }
    buf_append_text(out, reason->stream_count > reason->n_streams ? ", ..." : "");
}

static void put_json(struct output *out, const Railgun__HealthReason *reason)
{
    output_object(out, NULL);
    report_columns(out, &reason->base, "reason=kind state");
    report_number_if(out, "node", reason->node != 0, reason->node);
    report_columns(out, &reason->base, "problem=text remedy stream_count");
    output_list(out, "streams");
    for (size_t i = 0; i < reason->n_streams; i++) {
        output_text(out, NULL, span_of(reason->streams[i]));
    }
    output_end(out);
    output_end(out);
}

/* Reasons are too long for a table, so each gets two lines. */
static void put_lines(struct buf *out, const Railgun__HealthReason *reason)
{
    buf_printf(out, "%s: ", or_empty(reason->state));
    health_put_problem(reason, out);
    buf_printf(out, "\n  remedy: %s\n", or_empty(reason->remedy));
}

int health_finish(const struct ctl *ctl, struct output **out, const Railgun__ClusterOk *answer)
{
    LOCAL_BUF(text);
    if (ctl->format == OUTPUT_JSON) {
        output_list(*out, "reasons");
        for (size_t i = 0; i < reason_count(answer); i++) {
            put_json(*out, answer->health->reasons[i]);
        }
        output_end(*out);
    }
    output_end(*out);
    output_render(out, &text);
    for (size_t i = 0; ctl->format == OUTPUT_TABLE && i < reason_count(answer); i++) {
        buf_append_text(&text, i == 0 ? "\nreasons\n" : "");
        LOCAL_BUF(lines);
        put_lines(&lines, answer->health->reasons[i]);
        health_name_gateway(ctl, &lines);
        buf_append(&text, buf_span(&lines));
    }
    (void) output_write(buf_span(&text)); /* main reports a failure */
    return output_is_lost() ? CTL_FAILED : CTL_OK;
}
