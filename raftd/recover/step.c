/* step: what one raftd does in each step of a recovery. Must never leave or begin a
 * generation while its own has a leader, or while it reaches a node that is said to be lost. */
#include "raftd/recover/recover.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/recover.pb-c.h"
#include "common/wire/recover.view.h"
#include "common/wire/scan.h"
#include "raftd/base/to_leader.h"
#include "raftd/cluster/generation.h"
#include "raftd/requests/handle.h"
#include "raftd/base/raftd.h"

static int check_links(struct raftd *raftd, const struct catalog_loss *loss, struct buf *detail)
{
    if (catalog_loss_has(loss, raftd_node(raftd))) {
        buf_printf(detail, "node %" PRIu32 " is not lost: it runs. Stop it, or do not name it",
                   raftd_node(raftd));
        return ERR_DIFFERS;
    }
    WALK_EACH (const struct bus_link, link, bus_link_next, raftd_bus(raftd)) {
        uint32_t node = bus_link_node(link);
        if (node != 0 && catalog_loss_has(loss, node)) {
            buf_printf(detail,
                       "node %" PRIu32 " is not lost: node %" PRIu32
                       " reaches it. Stop it, or do not name it",
                       node, raftd_node(raftd));
            return ERR_DIFFERS;
        }
    }
    return 0;
}

/* `whole`: the catalogue with the entries that are not committed; NULL: there is none. */
static void describe(struct raftd *raftd, const struct catalog *whole, struct buf *out)
{
    const struct generation *generation = raftd_generation(raftd);
    const struct catalog_log *log = generation_log(generation);
    const struct catalog *own = raftd_catalog(raftd);
    const struct cluster_table *nodes = whole != NULL ? catalog_nodes(whole) : NULL;
    struct catalog_known known = catalog_known_of(whole != NULL ? whole : own);
    struct catalog_known mentioned = generation_known(generation);
    /* A log that ends before the catalogue says nothing about it. */
    bool has_log = catalog_log_last_index(log) >= catalog_revision(own);
    VIEW_WRITE(out, recover_step_ok, WITH(leader, generation_leader(raftd_generation(raftd))),
               WITH(revision, catalog_revision(own)),
               WITH(last_term, has_log ? catalog_log_last_term(log) : 0),
               WITH(last_index, known.revision));
    catalog_known_add(&known, &mentioned);
    size_t part = pb_begin(out, RECOVER_STEP_OK__KNOWN);
    VIEW_WRITE(out, recover_known, WITH(revision, known.revision),
               WITH(term, catalog_log_last_term(log)), WITH(log_group, known.log_group),
               WITH(group_id, known.group_id), WITH(node, known.node));
    pb_end(out, part);
    for (size_t i = 0; nodes != NULL && i < nodes->node_count; i++) {
        pb_append_varint(out, RECOVER_STEP_OK__NODES, nodes->nodes[i].node);
    }
    part = pb_begin(out, RECOVER_STEP_OK__MODE);
    cluster_mode_write(catalog_mode(own), out);
    pb_end(out, part);
}

/* Store the first catalogue of the new generation, with a log in which only this node votes. */
static int begin(struct raftd *raftd, struct catalog *whole, const struct catalog_loss *loss)
{
    uint8_t packed[REPLICA_HARD_BYTES_MAX];
    LOCAL_BUF(copy);
    catalog_begin_generation(whole, loss);
    struct replica_hard base = {
        .id = {raftd_node(raftd), (uint32_t) entropy_u64() | 1},
        .commit = catalog_revision(whole),
        .commit_term = loss->known.term + 1,
        .members_at = catalog_revision(whole),
        .restored = true,
    };
    (void) raft_members_put(&base.members, base.id, RAFT_VOTER, 1); /* there is room for one */
    catalog_write_copy(whole, span_make(packed, replica_hard_encode(&base, packed)), &copy);
    pb_append_varint(&copy, CATALOG_COPY__BEGINS, 1);
    return generation_restart_with(raftd_generation(raftd), buf_span(&copy));
}

/* May this node do the step? */
static int check_step(struct raftd *raftd, const Railgun__RecoverStep *step,
                      const struct catalog *whole, struct buf *detail)
{
    bool needs_catalog = step->step == RAILGUN__RECOVER_STEP__STEP__PREVIEW ||
                         step->step == RAILGUN__RECOVER_STEP__STEP__BEGIN;
    if (step->step == RAILGUN__RECOVER_STEP__STEP__ASK) {
        return 0;
    }
    if (step->generation == 0 ||
        (needs_catalog && (whole == NULL || catalog_nodes(whole) == NULL))) {
        return ERR_BAD_REQUEST;
    }
    if (generation_leader(raftd_generation(raftd)) != 0) {
        buf_printf(detail, "node %" PRIu32 " leads the catalogue again",
                   generation_leader(raftd_generation(raftd)));
        return ERR_DIFFERS;
    }
    if (step->step == RAILGUN__RECOVER_STEP__STEP__BEGIN &&
        generation_awaited(raftd_generation(raftd)) != step->generation) {
        buf_append_text(detail, "another recovery has begun meanwhile");
        return ERR_DIFFERS;
    }
    return 0;
}

static int do_step(struct raftd *raftd, const Railgun__RecoverStep *step,
                   const struct catalog_loss *loss, struct catalog *whole, struct buf *out)
{
    int error = 0;
    describe(raftd, whole, out);
    if (step->step == RAILGUN__RECOVER_STEP__STEP__LEAVE) {
        error = generation_leave(raftd_generation(raftd), step->generation);
    } else if (step->step != RAILGUN__RECOVER_STEP__STEP__ASK) {
        size_t part = pb_begin(out, RECOVER_STEP_OK__RECOVERY);
        catalog_preview_loss(whole, loss, out);
        pb_end(out, part);
        error = step->step == RAILGUN__RECOVER_STEP__STEP__BEGIN ? begin(raftd, whole, loss) : 0;
    }
    if (error != 0) {
        buf_reset(out);
        buf_printf(out, "raftd of node %" PRIu32 " cannot write to its data directory: %s",
                   raftd_node(raftd), err_text(error));
    }
    return error == 0 || error == ERR_STORAGE_FULL ? error : ERR_READ_ONLY;
}

int recover_step(struct raftd *raftd, struct span bytes, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__RecoverStep, step);
    int error = SCAN_UNPACK(bytes, railgun__recover_step, &step);
    if (error != 0) {
        return error;
    }
    struct catalog_loss loss = {
        .nodes = step->lost, .node_count = step->n_lost, .generation = step->generation};
    if (step->known != NULL) {
        const Railgun__RecoverKnown *known = step->known;
        loss.known = (struct catalog_known){known->revision, known->term, known->log_group,
                                            known->group_id, known->node};
    }
    struct catalog *whole = catalog_clone(raftd_catalog(raftd));
    if (whole != NULL) {
        catalog_log_apply_rest(generation_log(raftd_generation(raftd)), whole);
    }
    error = check_links(raftd, &loss, out);
    error = error != 0 ? error : check_step(raftd, step, whole, out);
    error = error != 0 ? error : do_step(raftd, step, &loss, whole, out);
    catalog_destroy(&whole);
    return error;
}

void recover_on_step(struct raftd *raftd, const struct bus_message *message)
{
    LOCAL_BUF(out);
    int error = recover_step(raftd, message->meta, &out);
    if (error != 0) {
        handle_refuse(raftd, message->ticket, error, out.size != 0 ? buf_text(&out) : NULL);
    } else {
        bus_answer(raftd_bus(raftd), message->ticket, message->type, buf_span(&out));
    }
}
