/* reasons: see the header. The list has a limit for each kind, so that many reasons of one kind
 * hide no other kind. */
#include "raftd/health/reasons.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

enum { OF_A_KIND_MAX = 32, SPARE_ITEMS = 2, NAMED_MAX = 10, TEXT_SIZE = 400 };

static const struct {
    const char *name;
    bool may_pass;      /* it is normal for a moment, after a start or a change */
    const char *remedy; /* # stands for the node's number */
} kinds[REASON_KINDS] = {
    [REASON_REMOVED] = {"removed", false,
                        "stop this node; to return, it joins with a new folder: adminctl up "
                        "--join TOKEN"},
    [REASON_NO_CATALOG_LEADER] = {"no_catalog_leader", true,
                                  "ask the other nodes, too: this one may be cut off. Start the "
                                  "voters that are down, and check the network between "
                                  "them; if most are lost for good: adminctl cluster recover"},
    [REASON_RECOVERY_OPEN] = {"recovery_open", false, "run adminctl cluster recover again"},
    [REASON_NODE_DOWN] = {"node_down", false,
                          "start it, and check the network; if it is lost for good: adminctl node "
                          "remove #"},
    [REASON_DAEMON_DOWN] = {"daemon_down", true,
                            "read its log on node #, and start it; if it hangs, end its process: "
                            "adminctl doctor on that node shows the pid"},
    [REASON_DAEMON_NOT_READY] = {"daemon_not_ready", true,
                                 "wait; if it lasts, read its log on node #"},
    [REASON_LINK_CUT] = {"link_cut", true,
                         "check routes and firewalls: the nodes must reach each other's cluster "
                         "ports, in both directions"},
    [REASON_OLD_COPY] = {"old_copy", false,
                         "start all nodes that are down, and wait: a majority replaces its data "
                         "without loss. Only if "
                         "that leaves the catalogue without a leader: adminctl cluster recover; or "
                         "streams: adminctl stream repair --all"},
    [REASON_DISK_CONFLICT] = {"disk_conflict", false,
                              "its log names that disk's node; if two copies of that node still "
                              "run, stop one. Then choose a history. If the "
                              "catalogue has no leader, first: adminctl cluster recover; then: "
                              "adminctl stream repair --all"},
    [REASON_DISK_FULL] =
        {"disk_full", false,
         "free some space on node #, let streams keep less, or add a node; adminctl cluster plan "
         "says whether replicas move away"},
    [REASON_DISK_SLOW] = {"disk_slow", false, "check the disk of node #, and what else uses it"},
    [REASON_RECORDS_DAMAGED] = {"records_damaged", false,
                                "find them: adminctl stream verify --all; then restore the stream "
                                "from a backup, or remove these records"},
    [REASON_STORE_LOST] = {"store_lost", false,
                           "upload what a disk still has, and list the rest: adminctl store check; "
                           "put those objects back from a copy of the store, or purge these "
                           "records. Make sure that no rule of the bucket deletes objects"},
    [REASON_STORE_DOWN] = {"store_down", false,
                           "check the store, its address and its keys: adminctl store check"},
    [REASON_STORE_BEHIND] = {"store_behind", false,
                             "adminctl store status on node # says whether the store works; if "
                             "so, read the log of its logd, or raise store.max_lag. If outputs "
                             "wait, adminctl stream info says why"},
    [REASON_REMOVED_SET_LARGE] = {"removed_set_large", false,
                                  "spread the keys over several streams, or purge old records"},
    [REASON_OUTPUTS_WAIT] = {"outputs_wait", false,
                             "adminctl stream info says which targets, and why; see "
                             "docs/use/transactions.md"},
    [REASON_TRANSACTION_HANGS] =
        {"transaction_hangs", false,
         "start a Kafka gateway, or: adminctl stream end-transaction STREAM ID"},
    [REASON_KEYS_FULL] =
        {"keys_full", false,
         "raise memory.keys of logd on all nodes, remove keys, or free a full disk"},
    [REASON_PUSH_LOST] = {"push_lost", false,
                          "keep records longer, and give the receiver the lost ones if you can; "
                          "then: adminctl push resume STREAM PUSH --accept-loss"},
    [REASON_MIRROR_STOPPED] =
        {"mirror_stopped", false,
         "adminctl mirror info shows each copy. Remove the cause, or promote or delete the copy"},
    [REASON_MIRROR_BEHIND] = {"mirror_behind", false,
                              "wait while it catches up; otherwise check the source, the link to "
                              "it, and pushd of node #"},
    [REASON_MIRROR_SPLIT] = {"mirror_split", false,
                             "stop the programs at the site that you have left, and save its last "
                             "records; then delete those streams there, or delete the mirror"},
    [REASON_CLOCK_WRONG] = {"clock_wrong", false, "set the clock of node #, best with NTP"},
    [REASON_CERTIFICATE_UNUSABLE] = {"certificate_unusable", false,
                                     "replace the files on node #, or set its clock if that is "
                                     "wrong; frontd reads them again by itself"},
    [REASON_AUTHORITY_OLD] = {"authority_old", false,
                              "run adminctl cert rotate, give the clients the new pin or "
                              "certificate, and then retire the old authority"},
    [REASON_ON_HOLD] = {"on_hold", false,
                        "run adminctl stream repair --all; check users, tokens, fences and deleted "
                        "streams; then: adminctl cluster resume"},
    [REASON_NODE_DRAINED] = {"node_drained", false,
                             "when the work on it is done: adminctl node undrain #"},
    [REASON_NO_STREAM_LEADER] =
        {"no_stream_leader", true,
         "bring back the nodes that do not answer, with their disks mounted; if "
         "most replicas are lost for good: adminctl stream repair --all"},
    [REASON_CATALOG_BEHIND] = {"catalog_behind", true,
                               "wait; if it lasts, check that node's raftd and its links"},
    [REASON_REPLICA_MISSING] =
        {"replica_missing", true,
         "bring back logd of node #; if that node is lost for good: adminctl node remove #. "
         "adminctl cluster plan says when its replicas are replaced"},
    [REASON_REPLICA_BEHIND] = {"replica_behind", true,
                               "wait, and stop no other node meanwhile; adminctl stream info shows "
                               "the progress"},
    [REASON_OLD_LEVEL] = {"old_level", false,
                          "adminctl cluster upgrade; afterwards you cannot go back to 0.1.0"},
};

struct item {
    struct reason reason;
    char text[TEXT_SIZE];
    const char *streams[NAMED_MAX];
    uint32_t stream_count;
};

struct reasons {
    struct item *items[REASON_KINDS][OF_A_KIND_MAX];
    enum health_state state;
};

const char *reason_name(enum reason_kind kind)
{
    return kinds[kind].name;
}

const char *health_state_name(enum health_state state)
{
    return state == HEALTH_OK ? "ok" : state == HEALTH_DEGRADED ? "degraded" : "no quorum";
}

struct reasons *reasons_new(void)
{
    return MEM_NEW(struct reasons);
}

void reasons_destroy(struct reasons **self)
{
    for (unsigned kind = 0; kind < REASON_KINDS; kind++) {
        for (unsigned i = 0; i < OF_A_KIND_MAX; i++) {
            mem_free((*self)->items[kind][i]);
        }
    }
    MEM_FREE(*self);
}

/* Returns NULL if the list is full. */
static struct item *item_get(struct reasons *self, struct reason reason, const char *text)
{
    struct item **items = self->items[reason.kind];
    reason.state = reason.state == HEALTH_OK ? HEALTH_DEGRADED : reason.state;
    self->state = reason.state > self->state ? reason.state : self->state;
    for (unsigned i = 0; i < OF_A_KIND_MAX; i++) {
        if (items[i] == NULL) {
            items[i] = MEM_NEW(struct item);
            items[i]->reason = reason;
            (void) snprintf(items[i]->text, TEXT_SIZE, "%s", text); /* may be shortened */
            return items[i];
        }
        if (items[i]->reason.node == reason.node && items[i]->reason.state == reason.state &&
            items[i]->reason.remedy == reason.remedy && strcmp(items[i]->text, text) == 0) {
            return items[i];
        }
    }
    return NULL;
}

void reasons_add(struct reasons *self, struct reason reason, const char *format, ...)
{
    char text[TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(text, sizeof(text), format, arguments); /* may be shortened */
    va_end(arguments);
    for (char *at = text; !pb_is_text(span_of(text)) && *at != '\0'; at++) {
        *at = (char) (*at & 0x80 ? '?' : *at); /* clients refuse a string that is not UTF-8 */
    }
    (void) item_get(self, reason, text); /* the state counts even if the list is full */
}

void reasons_add_stream(struct reasons *self, struct reason reason, const char *text,
                        const char *stream)
{
    struct item *item = item_get(self, reason, text);
    if (item != NULL && item->stream_count++ < NAMED_MAX) {
        item->streams[item->stream_count - 1] = stream;
    }
}

bool reasons_are_many(const struct reasons *self, enum reason_kind kind)
{
    return self->items[kind][OF_A_KIND_MAX - SPARE_ITEMS - 1] != NULL;
}

static void put_text(const struct item *item, struct buf *out)
{
    size_t text = pb_begin(out, HEALTH_REASON__TEXT);
    if (item->stream_count != 0) {
        buf_printf(out, "%" PRIu32 " stream%s ", item->stream_count,
                   item->stream_count == 1 ? "" : "s");
    }
    buf_append_text(out, item->text);
    if (item->stream_count != 0 && item->reason.node != 0) {
        buf_printf(out, " node %" PRIu32, item->reason.node);
    }
    pb_end(out, text);
}

static void put_remedy(const struct reason *reason, struct buf *out)
{
    size_t remedy = pb_begin(out, HEALTH_REASON__REMEDY);
    const char *text = reason->remedy != NULL ? reason->remedy : kinds[reason->kind].remedy;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '#') {
            buf_printf(out, "%" PRIu32, reason->node);
        } else {
            buf_append_byte(out, (uint8_t) *at);
        }
    }
    pb_end(out, remedy);
}

static void put_item(const struct item *item, struct buf *out)
{
    const struct reason *reason = &item->reason;
    size_t begin = pb_begin(out, HEALTH__REASONS);
    VIEW_WRITE(out, health_reason, WITH(kind, span_of(kinds[reason->kind].name)),
               WITH(state, span_of(health_state_name(reason->state))), .node = reason->node);
    for (unsigned i = 0; i < item->stream_count && i < NAMED_MAX; i++) {
        pb_append_bytes(out, HEALTH_REASON__STREAMS, span_of(item->streams[i]));
    }
    pb_append_varint(out, HEALTH_REASON__STREAM_COUNT, item->stream_count);
    put_text(item, out);
    put_remedy(reason, out);
    pb_append_varint(out, HEALTH_REASON__MAY_PASS,
                     kinds[reason->kind].may_pass && reason->state == HEALTH_DEGRADED);
    pb_end(out, begin);
}

void reasons_write(const struct reasons *self, struct buf *out)
{
    pb_append_bytes(out, HEALTH__STATE, span_of(health_state_name(self->state)));
    for (unsigned kind = 0; kind < REASON_KINDS; kind++) {
        for (unsigned i = 0; i < OF_A_KIND_MAX && self->items[kind][i] != NULL; i++) {
            put_item(self->items[kind][i], out);
        }
    }
}
