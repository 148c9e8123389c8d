/* recover: see the header. Owns each command until it is answered. Must never choose the newest
 * catalogue before all nodes have left: until then, their logs may still grow. */
#include "raftd/recover/recover.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/base/search.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/recover.pb-c.h"
#include "common/wire/recover.view.h"
#include "common/wire/scan.h"
#include "raftd/base/to_leader.h"
#include "raftd/recover/answers.h"
#include "raftd/cluster/generation.h"
#include "raftd/requests/handle.h"
#include "raftd/base/raftd.h"

enum { ASK_MS = 3000, STEP_MS = 20000 };

struct command;

/* A step that another node has not answered yet. */
struct step_call {
    struct command *command;
    uint32_t node;
};

struct command {
    struct raftd *raftd;
    uint64_t ticket;
    Railgun__Cluster *request;
    struct catalog_loss loss;
    Railgun__RecoverStep__Step step;
    uint32_t nodes[CLUSTER_NODES_MAX]; /* those that do this step */
    size_t node_count;
    struct step_call calls[CLUSTER_NODES_MAX];
    size_t open_count;
    struct recover_answers answers; /* their answers */
    struct buf recovery;            /* a ClusterRecovery */
    int error;                      /* of the first node that has refused */
    struct buf detail;
};

static void finish(struct command *self, int error)
{
    struct bus *bus = raftd_bus(self->raftd); /* NULL: the daemon stops */
    LOCAL_BUF(meta);
    if (error == ERR_ALREADY) {
        pb_append_varint(&meta, CLUSTER_OK__UNCHANGED, 1);
    } else {
        pb_append_bytes(&meta, CLUSTER_OK__RECOVERY, buf_span(&self->recovery));
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER,
                               .meta = buf_span(&meta)};
    if (bus != NULL && (error == 0 || error == ERR_ALREADY)) {
        (void) bus_reply(bus, self->ticket, &out); /* the sender may be gone */
    } else if (bus != NULL) {
        handle_refuse(self->raftd, self->ticket, error,
                      self->detail.size != 0 ? buf_text(&self->detail) : NULL);
    }
    buf_release(&self->recovery);
    buf_release(&self->detail);
    SCAN_FREE(&self->request);
    mem_free(self->answers.items);
    mem_free(self);
}

/* --- one step --- */

/* `said`: a RecoverStepOk, or the reason for the error. */
static void take_answer(struct command *self, uint32_t node, int error, struct span said)
{
    struct recover_answers *answers = &self->answers;
    if (error == 0) {
        error = answer_read(said, node, &answers->items[answers->count]);
        said = error == 0 ? said : (struct span){0};
    }
    if (error == 0) {
        answers->count++;
        buf_append(&self->recovery, recover_step_ok_view(said).recovery);
    } else if (self->error == 0) {
        self->error = error;
        buf_append(&self->detail, said);
    }
}

static void proceed(struct command *self);

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    const struct step_call *call = ud;
    struct command *self = call->command;
    if (outcome == BUS_OK && reply->status != ERR_GOING_AWAY) { /* otherwise the node is silent */
        take_answer(self, call->node, reply->status,
                    reply->status == 0 ? reply->meta : error_view(reply->meta).detail);
    }
    if (--self->open_count == 0) {
        proceed(self);
    }
}

static void write_step(const struct command *self, struct buf *out)
{
    const struct catalog_known *known = &self->loss.known;
    VIEW_WRITE(out, recover_step, WITH(step, (uint32_t) self->step),
               WITH(generation, self->loss.generation));
    for (size_t i = 0; i < self->loss.node_count; i++) {
        pb_append_varint(out, RECOVER_STEP__LOST, self->loss.nodes[i]);
    }
    VIEW_WRITE(out, recover_step,
               WITH_MESSAGE(known, recover_known, WITH(revision, known->revision),
                            WITH(term, known->term), WITH(log_group, known->log_group),
                            WITH(group_id, known->group_id), WITH(node, known->node)));
}

/* Let self->nodes do self->step. This node goes first, so its refusal spares the others. */
static void start_step(struct command *self)
{
    LOCAL_BUF(step);
    LOCAL_BUF(said);
    write_step(self, &step);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_RECOVER_STEP,
                               .meta = buf_span(&step)};
    uint64_t wait_ms = self->step == RAILGUN__RECOVER_STEP__STEP__ASK ? ASK_MS : STEP_MS;
    self->answers.count = 0;
    for (size_t i = 0; i < self->node_count && self->error == 0; i++) {
        uint32_t node = self->nodes[i];
        self->calls[i] = (struct step_call){self, node};
        if (node == raftd_node(self->raftd)) {
            int error = recover_step(self->raftd, buf_span(&step), &said);
            take_answer(self, node, error, buf_span(&said));
        } else if (bus_request(leader_link_to(raftd_bus(self->raftd), node), &out, wait_ms,
                               on_answer, &self->calls[i], NULL) == 0) {
            self->open_count++;
        }
    }
}

/* --- the order of the steps --- */

static void add_node(struct command *self, uint32_t node)
{
    if (node != 0 && self->node_count < CLUSTER_NODES_MAX &&
        !search_u32(self->nodes, self->node_count, node)) {
        self->nodes[self->node_count++] = node;
    }
}

/* All answers are in. Returns ERR_AGAIN after choosing the next step and its nodes, or the
 * outcome. */
static int choose_step(struct command *self)
{
    bool is_asking = self->step == RAILGUN__RECOVER_STEP__STEP__ASK;
    if (self->error != 0 || raftd_bus(self->raftd) == NULL) {
        return self->error != 0 ? self->error : ERR_GOING_AWAY;
    }
    if (!is_asking && self->step != RAILGUN__RECOVER_STEP__STEP__LEAVE) {
        if (self->answers.count == 0) {
            buf_printf(&self->detail, "no answer from node %" PRIu32 ". Run the command again",
                       self->nodes[0]);
        }
        return self->answers.count == 0 ? ERR_NO_QUORUM : 0;
    }
    int error = answers_judge(&self->answers, &self->loss, raftd_node(self->raftd), &self->detail);
    if (error != 0) {
        return error;
    }
    const struct recover_answer *newest = answers_newest(&self->answers);
    struct catalog_known known = answers_known(&self->answers);
    catalog_known_add(&self->loss.known, &known);
    if (is_asking && self->request->accept_loss) {
        self->step = RAILGUN__RECOVER_STEP__STEP__LEAVE;
        return ERR_AGAIN;
    }
    self->step =
        is_asking ? RAILGUN__RECOVER_STEP__STEP__PREVIEW : RAILGUN__RECOVER_STEP__STEP__BEGIN;
    self->nodes[0] = newest->node;
    self->node_count = 1;
    return ERR_AGAIN;
}

static void proceed(struct command *self)
{
    while (self->open_count == 0) {
        int error = choose_step(self);
        if (error != ERR_AGAIN) {
            finish(self, error);
            return;
        }
        start_step(self);
    }
}

static void begin_command(struct raftd *raftd, const struct bus_message *message)
{
    struct command *self = MEM_NEW(struct command);
    self->raftd = raftd;
    self->ticket = message->ticket;
    int error = SCAN_UNPACK(message->meta, railgun__cluster, &self->request);
    if (error == 0 && catalog_nodes(raftd_catalog(raftd)) == NULL) {
        buf_append_text(&self->detail, "this node is in no cluster, so its catalogue needs no "
                                       "recovery. For its streams: `adminctl stream repair --all`");
        error = ERR_UNSUPPORTED;
    }
    if (error != 0) {
        finish(self, error);
        return;
    }
    self->loss = (struct catalog_loss){.nodes = self->request->lost,
                                       .node_count = self->request->n_lost,
                                       .generation = entropy_u64() | 1};
    add_node(self, raftd_node(self->raftd));
    WALK_EACH (const struct bus_link, link, bus_link_next, raftd_bus(raftd)) {
        add_node(self, bus_link_node(link));
    }
    self->answers.items = MEM_NEW_ARRAY(self->node_count, struct recover_answer);
    start_step(self);
    proceed(self);
}

bool recover_answer_here(struct raftd *raftd, const struct bus_message *message)
{
    uint32_t op = cluster_view(message->meta).op;
    bool reads_here =
        handle_cluster_only_reads(op) && generation_leader(raftd_generation(raftd)) == 0;
    if (op == RAILGUN__CLUSTER__OP__RECOVER) {
        begin_command(raftd, message);
    } else if (reads_here) {
        handle_request(raftd, message);
    }
    return reads_here || op == RAILGUN__CLUSTER__OP__RECOVER;
}
