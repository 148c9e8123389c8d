/* stream verify: do all replicas of a stream have the same records? It asks each replica for one
 * small part at a time. So if it is interrupted, the nodes stop reading, too. */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/progress.h"
#include "adminctl/base/request.h"
#include "adminctl/store/missing.h"
#include "adminctl/store/store.h"
#include "adminctl/stream/compare.h"

enum {
    VERIFY_DEGRADED = 3, /* exit code, as of `cluster status` */
    WAIT_MS = 100,
    /* How long to wait, in all, for nodes that do not answer. They may be starting just now. */
    DOWN_MS = 3000,
};

struct verifying {
    struct ctl *ctl;
    struct output *out;
    int exit_code;
    bool has_rows;
    bool was_store_down; /* for the last stream */
    bool shows_paths;    /* NAMESPACE/STREAM, because it covers all namespaces */
    uint64_t waited_ms;  /* for nodes that are down */
    /* the stream that is being compared */
    const char *name;
    ProtobufCBinaryData id;
    uint64_t next;
    struct progress progress;
};

/* Does the error mean that the replica cannot be asked now? */
static bool is_down(int error, const Railgun__Error *refusal)
{
    const struct err_info *info = err_find(error);
    return error == ERR_TIMEOUT ||
           (refusal != NULL && info != NULL && info->class_ == ERR_CLASS_RETRY);
}

/* Returns errors like ask_quietly. */
static int ask_replica(struct verifying *self, const Railgun__Verify *request,
                       Railgun__VerifyOk **ret_answer, Railgun__Error **ret_refusal)
{
    for (;;) {
        uint64_t began_ms = ctl_now_ms();
        int error = ASK_QUIETLY(self->ctl, request, ret_answer, ret_refusal);
        if (error == 0) {
            /* leave the disk to others at least half of the time */
            (void) poll(NULL, 0, 1 + (int) (ctl_now_ms() - began_ms));
        }
        if (!is_down(error, *ret_refusal) || self->waited_ms >= DOWN_MS) {
            return error;
        }
        SCAN_FREE(ret_refusal);
        (void) poll(NULL, 0, WAIT_MS);
        self->waited_ms += ctl_now_ms() - began_ms;
    }
}

static int on_ask(void *ud, uint32_t node, uint64_t first, uint64_t before,
                  struct compare_part *ret_part)
{
    struct verifying *self = ud;
    LOCAL_MESSAGE(Railgun__VerifyOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    char what[NAMESPACES_WHAT_SIZE + 32];
    Railgun__Verify request = {
        MESSAGE(verify),           .stream = borrowed(self->name),
        WITH(stream_id, self->id), WITH(node, node),
        WITH(first, first),        WITH(before, before),
    };
    int error = ask_replica(self, &request, &answer, &refusal);
    if (error == 0) {
        *ret_part = (struct compare_part){answer->first,        answer->next,     answer->checksum,
                                          answer->damaged,      answer->unusable, answer->removed,
                                          answer->applied_index};
        return 0;
    }
    if (is_down(error, refusal)) {
        return 1;
    }
    size_t size = strlen(namespaces_what(self->ctl, "verify", self->name, what));
    (void) snprintf(what + size, sizeof(what) - size, " on node %" PRIu32, node);
    self->exit_code = ask_explain(self->ctl, error, refusal, what);
    return error;
}

static void on_wait(void *ud)
{
    (void) ud;
    (void) poll(NULL, 0, WAIT_MS);
}

/* `node` 0: the line is about the object store. */
static void put_row(struct verifying *self, uint32_t node, const char *state, uint64_t first,
                    uint64_t last)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    self->has_rows = true;
    output_object(self->out, NULL);
    output_text(self->out, "stream",
                self->shows_paths && self->ctl->namespace_ != NULL
                    ? name_path(span_of(self->ctl->namespace_), span_of(self->name), room)
                    : span_of(self->name));
    report_number_if(self->out, "node", node != 0, node);
    output_text(self->out, "state", span_of(state));
    report_number_if(self->out, "first", first <= last, first);
    report_number_if(self->out, "last", first <= last, last);
    output_end(self->out);
    if (strcmp(state, "ok") != 0 && self->exit_code == CTL_OK) {
        self->exit_code = VERIFY_DEGRADED;
    }
}

static void on_found(void *ud, uint32_t node, enum compare_state state, uint64_t first,
                     uint64_t last)
{
    static const char *const words[] = {
        [COMPARE_OK] = "ok",           [COMPARE_BEHIND] = "behind",       [COMPARE_DOWN] = "down",
        [COMPARE_DAMAGED] = "damaged", [COMPARE_DIFFERENT] = "different",
    };
    put_row(ud, node, words[state], first, last);
}

/* The oldest records leave the disks first. */
static void verify_without_store(struct verifying *self)
{
    Railgun__Start start = {MESSAGE(start), WITH(at, RAILGUN__START__AT__AT_FIRST)};
    Railgun__Read request = {MESSAGE(read), .stream = borrowed(self->name), .start = &start,
                             WITH(max_records, 1), WITH(takes_skips, true)};
    ctl_note("no store is set, so the objects of stream '%s' are not verified", self->name);
    if (ASK_QUIETLY(self->ctl, &request, NULL, NULL) == ERR_TIER_UNAVAILABLE) {
        put_row(self, 0, "store down", 1, 0);
    }
}

/* Let the leader read the stream's objects. */
static int verify_store(struct verifying *self)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, state);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result =
        store_ask(self->ctl, RAILGUN__CLUSTER__OP__STORE, "get the state of the store", &state);
    const Railgun__StoreInfo *store = state != NULL ? state->store : NULL;
    if (result == 0 && (store == NULL || store->address == NULL)) {
        verify_without_store(self);
    } else if (result == 0 && self->was_store_down && store->state != NULL &&
               strcmp(store->state, "fails") == 0) {
        /* The state alone is not enough: the store of another cluster fails, but can be read. */
        put_row(self, 0, "store down", 1, 0);
    } else if (result == 0) {
        result = store_missing_find(self->ctl, self->name, true, &answer);
    }
    const Railgun__StreamInfo *info = answer != NULL ? answer->stream : NULL;
    self->was_store_down = info != NULL ? info->check_failed : self->was_store_down;
    if (info != NULL && info->check_failed) {
        put_row(self, 0, "store down", 1, 0);
    }
    for (size_t i = 0; info != NULL && i < info->n_missing; i++) {
        put_row(self, 0, "missing", info->missing[i]->first, info->missing[i]->last);
    }
    self->exit_code = result != 0 ? result : self->exit_code;
    return result;
}

static void on_progress(void *ud, uint64_t next)
{
    struct verifying *self = ud;
    progress_step(&self->progress, next - self->next);
    self->next = next;
}

/* Put the nodes with a replica into `nodes`, the leader first. Returns how many there are. */
static size_t put_nodes(const Railgun__StreamInfo *info, uint32_t nodes[COMPARE_REPLICAS_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < info->n_nodes && count < COMPARE_REPLICAS_MAX; i++) {
        nodes[count++] = info->nodes[i];
        if (info->nodes[i] == info->leader) {
            nodes[count - 1] = nodes[0];
            nodes[0] = info->leader;
        }
    }
    return count;
}

/* Returns 0 if the stream was compared, or an exit code after printing why not. */
static int verify_stream(void *ud, struct ctl *ctl, const char *name)
{
    struct verifying *self = ud;
    const struct compare_events events = {on_ask, on_wait, on_found, on_progress, self};
    uint32_t nodes[COMPARE_REPLICAS_MAX];
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    char what[NAMESPACES_WHAT_SIZE];
    int result = ask_describe(ctl, name, NULL, namespaces_what(ctl, "verify", name, what), &answer);
    if (result != 0) {
        self->exit_code = result;
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    self->ctl = ctl;
    self->name = name;
    self->id = info->stream_id;
    self->next = info->first_offset;
    progress_start(&self->progress, name, info->next_offset - info->first_offset, 0);
    result = compare_replicas(&events, nodes, put_nodes(info, nodes), info->first_offset,
                              info->next_offset);
    (void) progress_stop(&self->progress);
    result = result == 0 && info->shipped > info->first_offset ? verify_store(self) : result;
    return result == 0 ? 0 : self->exit_code;
}

static int verify_argument(struct verifying *self, struct ctl *ctl, int index)
{
    struct partitions chosen = *ctl->partitions;
    int result =
        index != 0 ? partitions_choose(chosen.row, ctl, ctl->arguments[index], &chosen) : 0;
    if (result != 0) {
        self->exit_code = result;
        return result;
    }
    uint32_t end = chosen.is_whole ? chosen.count : chosen.current + 1;
    for (uint32_t i = chosen.current; i < end && result != CTL_UNAVAILABLE && result != CTL_DENIED;
         i++) {
        result = verify_stream(
            self, ctl, chosen.exists || i != 0 ? PARTITION_NAME(chosen.topic, i) : chosen.topic);
    }
    return result;
}

static bool given_all;
static const struct option_spec stream_verify_specs[] = {
    {"all", 0, OPTION_FLAG, &given_all, NULL,
     "all streams of all namespaces; with -N, only of that one"},
};

static int stream_verify(struct ctl *ctl)
{
    if (given_all == (ctl->argument_count != 0)) {
        return ctl_usage("stream verify: give the names of streams, or --all");
    }
    struct verifying self = {
        .ctl = ctl, .out = report_list(ctl), .shows_paths = ctl->namespace_ == NULL};
    int result = given_all ? namespaces_each_stream(ctl, verify_stream, &self) : 0;
    self.exit_code = result != 0 ? result : self.exit_code;
    for (int i = 0; i < ctl->argument_count && (result == 0 || result == CTL_NOT_FOUND); i++) {
        result = verify_argument(&self, ctl, i);
    }
    if (self.exit_code != CTL_OK && !self.has_rows) { /* only an error was printed */
        output_discard(&self.out);
        return self.exit_code;
    }
    return output_finish(&self.out) < 0 ? CTL_FAILED : self.exit_code;
}

const struct command verify_commands[] = {
    {.usage = "adminctl stream verify STREAM...|--all",
     .summary = "compare the records on all nodes, and find damaged ones",
     .help =
         "Read all records of a stream from the disks of all its nodes, and compare them. Prints a "
         "line for each node with the state of its records from `first` to `last`:\nok: they are "
         "the same as on the other nodes.\ndamaged: they cannot be read.\ndifferent: the first one "
         "differs from the other nodes; the rest was not compared.\nbehind: the node does not have "
         "them yet.\ndown: the node does not answer.\nThen the leader reads all objects of the "
         "stream in the object store. What the store has lost is uploaded again if a disk has it. "
         "Otherwise there is a line without a node:\nmissing: neither the store nor a disk has "
         "these records.\nstore down: the objects cannot be read now.\nExit code 0: all are ok; 3: "
         "some are not. It can be interrupted.",
     OPTIONS(stream_verify_specs),
     PARTITIONS(.runs_once = true),
     .run = stream_verify},
    {0},
};
