/* connection: lists the clients of all nodes, and closes a connection. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/show/arrange.h"

#include "adminctl/base/command.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/request.h"

static bool given_all;
static const struct option_spec connection_ls_specs[] = {
    {"all", 0, OPTION_FLAG, &given_all, NULL, "in a terminal: show all columns"},
};

static void put_connection(struct output *out, const Railgun__FrontdConnections *frontd,
                           const Railgun__ConnectionInfo *info, bool is_short)
{
    output_object(out, NULL);
    report_text(out, "id", info->id);
    output_number(out, "node", frontd->node);
    report_text(out, "protocol", info->protocol);
    report_text(out, "user", info->user);
    report_text(out, "address", info->address);
    if (is_short) {
        report_columns(out, &info->base, "age=age_ms:duration unsent=outbound_bytes:bytes");
    } else {
        report_text(out, "namespace", info->namespace_);
        output_flag(out, "encrypted", info->encrypted != 0);
        report_columns(out, &info->base,
                       "age_ms consumers subscriptions unsent_bytes=outbound_bytes");
    }
    report_text(out, "client", info->client);
    report_text(out, "token_id", info->token_id);
    report_text(out, "identity", info->identity);
    report_text(out, "person", info->person);
    report_bytes_if(out, "bytes_in_per_s", info->has_bytes_in_per_s, info->bytes_in_per_s);
    report_bytes_if(out, "bytes_out_per_s", info->has_bytes_out_per_s, info->bytes_out_per_s);
    report_bytes_if(out, "bytes_in", info->has_bytes_in, info->bytes_in);
    report_bytes_if(out, "bytes_out", info->has_bytes_out, info->bytes_out);
    output_end(out);
}

static int connection_ls(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_CONNECTIONS),
                                 .name = borrowed(ctl->arguments[0])};
    uint64_t count = 0;
    uint64_t shown = 0;
    bool is_short = ctl_is_for_person(ctl) && !given_all;
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_list(ctl);
    for (size_t i = 0; i < answer->n_frontds; i++) {
        const Railgun__FrontdConnections *frontd = answer->frontds[i];
        for (size_t j = 0; j < frontd->n_connections; j++) {
            put_connection(out, frontd, frontd->connections[j], is_short);
        }
        count += frontd->count;
        shown += frontd->n_connections;
        if (!frontd->has_count) {
            result = ctl_refuse(ERR_TIMEOUT,
                                "the connections of %s on node %" PRIu32 " are unknown, because it "
                                "has not answered: see `adminctl cluster status`",
                                or_empty(frontd->daemon), frontd->node);
        }
    }
    LOCAL_BUF(columns);
    /* Each row has both columns. A person sees the client that sends most at the top. */
    (void) output_sort(out, is_short ? "-bytes_in_per_s" : "node", "", &columns);
    if (is_short) {
        listing_set_form(ctl,
                         "id node protocol user token=token_id:? person:? identity:? address age "
                         "in/s=bytes_in_per_s out/s=bytes_out_per_s unsent:? client");
    }
    int printed = report_end(&out);
    if (result == 0 && shown < count) {
        result = ctl_refuse(ERR_IO,
                            "only %" PRIu64 " of %" PRIu64
                            " connections are shown: search for the others "
                            "with `adminctl connection ls TEXT`",
                            shown, count);
    }
    return result != 0 ? result : printed;
}

static int connection_close(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__CLOSE_CONNECTION),
                                .connection = borrowed(ctl->arguments[0])};
    int error = ASK_QUIETLY(ctl, &request, NULL, &refusal);
    if (error == ERR_NOT_FOUND && refusal != NULL) {
        return ctl_fail_with(error, refusal->detail, "check the ID: `adminctl connection ls`",
                             "cannot %s", ctl->what);
    }
    return error != 0 ? ask_explain(ctl, error, refusal, ctl->what)
                      : report_result(ctl, "connection", ctl->arguments[0], "closed");
}

const struct command connection_commands[] = {
    {.usage = "adminctl connection VERB ...", .summary = "list the connected clients; close one"},
    {.usage = "adminctl connection ls [TEXT] [--all]",
     .summary = "list the clients of all nodes and protocols",
     .help = "List the clients of all nodes, with their tokens, and their "
             "bytes per second in the last 5 to 10 s. With TEXT: only those that have it in their "
             "user, identity, namespace, address, protocol or name, or as their ID or token ID. "
             "Needs the role operator.",
     OPTIONS(connection_ls_specs),
     .what = "list the connections",
     .run = connection_ls},
    {.usage = "adminctl connection close ID",
     .summary = "close the connection of a client",
     .help = "Close a connection, on any node. Most clients connect again; to keep one out, "
             "revoke its token.",
     .what = "close connection '$1'",
     .connect = ctl_connect,
     .run = connection_close},
    {0},
};
