/* move: choose the nodes that have the replicas of a stream. */
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { NODES_MAX = 5 };

/* Read "1,2,4"; spaces may stand around the numbers. Returns their number, or 0. */
static size_t read_nodes(const char *text, uint32_t nodes[NODES_MAX])
{
    size_t count = 0;
    for (struct span rest = span_of(text); rest.size != 0;) {
        uint64_t number = 0;
        if (count == NODES_MAX || str_to_u64(str_trim(str_take(&rest, ',')), &number) < 0 ||
            number == 0 || number > UINT32_MAX) {
            return 0;
        }
        nodes[count++] = (uint32_t) number;
    }
    return str_ends_with(text, ",") ? 0 : count;
}

/* Are all replicas on these nodes already, and does the first one lead? */
static bool is_there(const Railgun__StreamInfo *info, const uint32_t *nodes, size_t count)
{
    size_t found = 0;
    for (size_t i = 0; i < info->n_nodes; i++) {
        for (size_t k = 0; k < count; k++) {
            found += info->nodes[i] == nodes[k];
        }
    }
    return found == count && info->n_nodes == count && !info->copying && count != 0 &&
           info->leader == nodes[0];
}

/* Returns an exit code. A move that was refused does not begin later by itself. */
static int send_move(struct ctl *ctl, const Railgun__Cluster *request, const char *what)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int error = ASK_QUIETLY(ctl, request, NULL, &refusal);
    if (error != ERR_NO_QUORUM || refusal == NULL) {
        return ask_explain(ctl, error, refusal, what);
    }
    return ctl_fail_with(error, refusal->detail,
                         "mend what `adminctl cluster status` names, or choose other nodes. "
                         "Then run the command again",
                         "cannot %s", what);
}

static const char *given_to;
static bool given_automatic;
static const struct option_spec stream_move_specs[] = {
    {"to", 0, OPTION_TEXT, &given_to, "N,N,N",
     "three or five nodes (`adminctl node ls`), or one if it has one replica; the first leads"},
    {"auto", 0, OPTION_FLAG, &given_automatic, NULL, "let the cluster choose the nodes again"},
};

static int stream_move(struct ctl *ctl)
{
    uint32_t nodes[NODES_MAX];
    LOCAL_MESSAGE(Railgun__DescribeOk, described);

    size_t count = given_to != NULL ? read_nodes(given_to, nodes) : 0;
    if (given_automatic ? given_to != NULL : count % 2 == 0) {
        return ctl_usage("stream move: give three nodes, for example --to 1,2,4; or five, or one; "
                         "or --auto");
    }
    int result = ask_describe(ctl, ctl->arguments[0], NULL, ctl->what, &described);
    if (result != 0) {
        return result;
    }
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__MOVE_STREAM),
                                WITH(log_group, described->stream->log_group)};
    bool is_unchanged = is_there(described->stream, nodes, count);
    request.has_automatic = request.automatic = given_automatic;
    request.n_nodes = count;
    request.nodes = nodes;
    result = send_move(ctl, &request, ctl->what);
    const char *done = given_automatic ? "automatic" : is_unchanged ? "unchanged" : "moving";
    return result != 0 ? result : report_result(ctl, "stream", ctl->arguments[0], done);
}

const struct command move_commands[] = {
    {.usage = "adminctl stream move NAME --to N,N,N|--auto",
     .summary = "choose the nodes that have its replicas",
     .help = "Choose the nodes that have the replicas of a stream. New replicas copy all records. "
             "Then the replicas on other nodes are removed. Programs go on meanwhile. `adminctl "
             "stream info NAME` shows what the new ones still lack.\nUntil --auto, the cluster "
             "moves this stream only to replace a node.",
     OPTIONS(stream_move_specs),
     PARTITIONS(0),
     .what = "move stream '$1'",
     .run = stream_move},
    {0},
};
