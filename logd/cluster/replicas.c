/* replicas: see the header. Owns nothing. */
#include "logd/cluster/replicas.h"

#include "common/wire/catalog.view.h"
#include "common/wire/cluster.h"
#include "common/wire/incarnation.h"
#include "common/run/small_file.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/leads.h"
#include "logd/cluster/regroup.h"
#include "logd/cluster/removed.h"
#include "logd/cluster/stopped.h"
#include "logd/consumers/groups.h"
#include "logd/ids/cold.h"
#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum { FIRST_INCARNATION = 1 };

static const char DISK_FILE[] = "disk-id";

/* --- the disk --- */

int place_new_disk(struct logd *self)
{
    LOCAL_BUF(content);
    struct uuid disk = uuid_random();
    buf_printf(&content, "%s\n", UUID_TEXT(&disk));
    int error = small_file_save(self->options.data_dir, DISK_FILE, buf_span(&content));
    self->disk = error == 0 ? disk : self->disk;
    return error;
}

int place_read_disk(struct logd *self)
{
    LOCAL_BUF(text);
    /* without its journal, a directory is as empty as a new one */
    int error = fs_has_file(self->dir_fd, "journal")
                    ? small_file_load(self->options.data_dir, DISK_FILE, &text)
                    : ERR_NOT_FOUND;
    if (error == 0) {
        while (text.size > 0 && text.data[text.size - 1] == '\n') {
            text.size--;
        }
        error = uuid_parse(buf_span(&text), &self->disk);
    } else if (error == ERR_NOT_FOUND) {
        error = place_new_disk(self);
    }
    if (error != 0) {
        log_error("the id of the disk cannot be read or written",
                  "file=%s/%s error=%s reason=\"%s\" action=\"not started\"",
                  self->options.data_dir, DISK_FILE, err_name(error), err_reason(error));
    }
    return error;
}

bool place_take_disks(struct logd *logd, struct span watch_ok)
{
    struct span disks = catalog_watch_ok_view(watch_ok).disks;
    buf_set(&logd->disks, disks);
    return !logd_disks_view(disks).incomplete;
}

/* Did this node have this disk when the stream was created? Yes, if raftd does not say. */
static bool had_disk(const struct logd *logd, uint64_t log_group)
{
    bool had = logd->disks.size == 0;
    VIEW_EACH (logd_disk, had_then, logd_disks_view(buf_span(&logd->disks)).disks) {
        if (had_then.log_group <= log_group) {
            had = span_equal(had_then.disk, uuid_span(&logd->disk));
        }
    }
    return had;
}

/* --- replicas --- */

uint32_t place_incarnation(const struct stream *stream)
{
    if (stream->replica != NULL) {
        return replica_is_member(stream->replica) ? replica_id(stream->replica).incarnation
                                                  : FIRST_INCARNATION;
    }
    if (!stream_is_damaged(stream)) {
        return 0;
    }
    uint32_t begun = removed_begun(stream->logd, stream->log_group);
    return (uint32_t) max_u64(max_u64(stream->incarnation, begun), FIRST_INCARNATION);
}

int place_open(struct stream *stream, struct raft_id id, const struct replica_found *found,
               const struct raft_members *founders)
{
    bool is_noted = stream->incarnation == id.incarnation;
    int error = replica_open_member(stream->logd->replicas, stream->log_group, id, found, founders,
                                    stream, &stream->replica);
    if (error == 0) {
        stream->incarnation = id.incarnation;
        stream_follow(stream);
        stream_doubt_corrupt(stream);
        if (found != NULL && !is_noted) { /* note it for the case that the journal is damaged */
            stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS);
        }
    }
    return error;
}

/* --- what the catalogue says --- */

static void take_replicas(struct placed *self, struct raft_members *list, struct view_list replicas,
                          uint32_t node, const struct uuid *disk)
{
    for (struct span bytes; view_next_bytes(&replicas, &bytes);) {
        struct catalog_replica_view replica;
        int error = catalog_replica_view_read(bytes, &replica);
        struct raft_id id = {.node = replica.node, .incarnation = replica.incarnation};
        if (list != &self->members && list->count < RAFT_MEMBERS_MAX) {
            self->order[list->count] = id.node;
        }
        if (error == 0 && raft_members_put(list, id, RAFT_VOTER, 1) == 0 && disk != NULL &&
            id.node == node && span_equal(replica.disk, uuid_span(disk))) {
            self->own = id;
        }
    }
}

static void take_repair(struct placed_repair *self, struct span bytes)
{
    struct catalog_repair_view repair = catalog_repair_view(bytes);
    *self = (struct placed_repair){.incarnation = repair.incarnation,
                                   .count = repair.count,
                                   .term = repair.term,
                                   .is_pending = repair.pending,
                                   .is_fresh = repair.fresh,
                                   .with_store = repair.with_store};
    (void) uuid_from_bytes(repair.sender_id, &self->sender_id); /* nil without a repair */
}

void placed_read(struct span told, uint32_t node, const struct uuid *disk,
                 struct placed *ret_placed)
{
    struct catalog_stream_view stream = catalog_stream_view(told);
    memset(ret_placed, 0, sizeof(*ret_placed));
    take_replicas(ret_placed, &ret_placed->founders, stream.founders, node, disk);
    if (stream.placement.count != 0) { /* the founders have no say any more */
        ret_placed->is_changed = true;
        ret_placed->own = (struct raft_id){0, 0};
    }
    take_replicas(ret_placed, &ret_placed->wanted, stream.placement, node, disk);
    take_replicas(ret_placed, &ret_placed->members, stream.members, node, disk);
    take_repair(&ret_placed->repair, stream.repair);
    ret_placed->is_settled = stream.settled;
    ret_placed->ended_term = stream.ended_term;
    ret_placed->incarnation = stream.incarnation;
    if (!ret_placed->is_changed) {
        ret_placed->wanted = ret_placed->founders;
        ret_placed->members = ret_placed->founders;
        ret_placed->is_settled = true;
    }
}

static bool is_on(const struct raft_members *members, uint32_t node)
{
    for (unsigned i = 0; i < members->count; i++) {
        if (members->member[i].id.node == node) {
            return true;
        }
    }
    return false;
}

enum place place_of(struct span told, uint32_t node)
{
    struct placed placed;
    placed_read(told, node, NULL, &placed);
    if (!placed.is_changed && placed.founders.count == 0) {
        return node == CLUSTER_FOUNDER ? PLACE_ALONE : PLACE_ELSEWHERE;
    }
    if (!is_on(&placed.wanted, node) && !is_on(&placed.members, node)) {
        return PLACE_ELSEWHERE;
    }
    return !placed.is_changed && placed.founders.count == 1 ? PLACE_ALONE : PLACE_MEMBER;
}

/* --- removing a replica --- */

/* The highest incarnation that the catalogue has skipped after a recovery; 0: none. */
static uint32_t skipped_upto(const struct placed *placed)
{
    return placed->incarnation >> CLUSTER_RECOVERY_SHIFT << CLUSTER_RECOVERY_SHIFT;
}

bool placed_lacks(const struct placed *placed, const struct raft_members *group)
{
    for (unsigned i = 0; i < group->count; i++) {
        struct raft_id id = group->member[i].id;
        if (id.incarnation <= skipped_upto(placed) &&
            raft_members_find(&placed->members, id) == NULL) {
            return true;
        }
    }
    return false;
}

/* May this be a voter that a recovery of the catalogue has lost? Not if a leader has added a
 * replica since: it has reported all members before. */
static bool may_be_unknown(const struct placed *placed, struct raft_id id)
{
    bool has_added = false;
    for (unsigned i = 0; i < placed->members.count; i++) {
        has_added = has_added || placed->members.member[i].id.incarnation > skipped_upto(placed);
    }
    return id.incarnation > FIRST_INCARNATION && id.incarnation <= skipped_upto(placed) &&
           !has_added;
}

/* An old state of the catalogue may not name the replica yet. `placed->incarnation` is then lower
 * than the replica's incarnation. */
bool placed_gives_up(const struct placed *placed, struct raft_id id)
{
    return placed->is_changed && id.incarnation <= placed->incarnation &&
           raft_members_find(&placed->wanted, id) == NULL &&
           raft_members_find(&placed->members, id) == NULL && !may_be_unknown(placed, id);
}

/* May a replica from before the stream's repair be removed? It may have records that no other one
 * has. So it stays until it is in the way, or the stream has several complete replicas again. */
static bool is_replaced(const struct placed *placed)
{
    bool has_own = !raft_id_is_none(placed->own);
    if (placed->repair.is_pending) {
        return has_own && placed->repair.is_fresh;
    }
    return has_own || (placed->is_settled && placed->wanted.count > 1);
}

/* Returns the highest incarnation of the stream that this disk has to give up; 0: none. A damaged
 * replica may have had a later incarnation than the one that could be read. So a damaged replica is
 * given up only when the catalogue names no replica on this disk. It may name the next one while
 * the files must stay. */
static uint32_t given_up(const struct stream *stream, const struct placed *placed, uint32_t node)
{
    uint32_t incarnation = place_incarnation(stream);
    if (incarnation != 0 && incarnation < placed->repair.incarnation) {
        return is_replaced(placed) ? placed->repair.incarnation - 1 : 0;
    }
    /* After a restore, its successors may be on copies that are too old to have the records. */
    if (stream_is_stopped(stream) && stream->logd->mode.is_on_hold) {
        return 0;
    }
    if (stream->replica != NULL && replica_is_member(stream->replica)) {
        struct raft_id id = replica_id(stream->replica);
        return placed_gives_up(placed, id) ? id.incarnation : 0;
    }
    if (stream->replica != NULL) { /* an old copy from before the stream got other replicas */
        struct raft_id first = {node, FIRST_INCARNATION};
        return stream_is_stopped(stream) && placed_gives_up(placed, first) ? FIRST_INCARNATION : 0;
    }
    if (stream_is_damaged(stream) && stream_leaving(stream) >= STREAM_GIVEN_UP &&
        !raft_id_is_none(placed->own)) {
        return placed->own.incarnation - 1;
    }
    struct raft_id known = {node, stream->incarnation};
    return stream_is_damaged(stream) && known.incarnation != 0 && raft_id_is_none(placed->own) &&
                   placed_gives_up(placed, known)
               ? placed->incarnation
               : 0;
}

/* The journal may release the replica's entries now. The rest of the stream stays in memory,
 * unused, until it is forgotten or a new replica takes its place. */
static void remove_replica(struct stream *stream)
{
    struct logd *logd = stream->logd;
    log_info("a replica of a stream is removed",
             "log_group=%" PRIu64 " incarnation=%" PRIu32 " reason=\"the stream %s\"",
             stream->log_group, removed_upto(logd, stream->log_group),
             stream_is_deleted(stream) ? "is deleted" : "has others");
    if (stream_leads(stream) && stream->term != 0) {
        leads_put(logd->leads, stream, false);
    }
    stream_follow(stream);
    stream_cut(stream, 0); /* nobody will tell this replica what became of its last entries */
    replica_close(&stream->replica);
    stream_mark_emptied(stream);
    tail_drop(logd->tail, &stream->tail);
    unpacked_drop(logd->unpacked, stream->log_group);
    cold_drop(logd->cold, stream->log_group);
    extents_release(&stream->extents);
    trim_chunks(stream);
    ranges_destroy(&stream->corrupt);
    outbox_clear(&stream->outbox); /* it counts against the limits of this node */
    if (stream->groups != NULL) {
        groups_unload(stream->groups);
    }
    if (stream->ids != NULL) {
        ids_cold_drop_all(stream->ids);
        ids_destroy(&stream->ids);
    }
    logd->look_for_unused_files = true;
}

/* Must the replica wait until its records were seen elsewhere? Not while a repair is pending:
 * no other replica runs that it could ask. */
static bool must_stay(struct stream *stream, const struct placed *placed, uint32_t node,
                      bool is_given_up)
{
    struct raft_id id = {node, place_incarnation(stream)};
    bool is_old = id.incarnation < placed->repair.incarnation;
    if (id.incarnation == 0 || stream_is_deleted(stream) ||
        stream->shipped.end <= stream->first_offset ||
        (is_old && (placed->repair.is_pending || !is_given_up))) {
        stream_mark_leaving(stream, STREAM_STAYS);
    } else if (!is_given_up) {
        bool is_wanted = !placed->is_changed || raft_members_find(&placed->wanted, id) != NULL;
        stream_mark_leaving(stream, is_wanted ? STREAM_STAYS : STREAM_UNWANTED);
    } else if (stream_leaving(stream) != STREAM_MAY_GO) {
        stream_mark_leaving(stream, STREAM_GIVEN_UP);
        stream->logd->has_given_up = true;
    } else {
        logd_start_saving(stream->logd); /* calls place_end */
    }
    return stream_leaving(stream) == STREAM_GIVEN_UP;
}

enum place_next place_leave(struct logd *logd, struct span told, uint64_t log_group, uint32_t node)
{
    struct stream *stream = streams_find(logd, log_group);
    struct placed placed;
    placed_read(told, node, &logd->disk, &placed);
    if (stream != NULL && placed.repair.incarnation != 0) {
        stopped_add(stream, placed.repair.incarnation - 1);
    }
    uint32_t upto =
        stream != NULL && !stream_is_removed(stream) ? given_up(stream, &placed, node) : 0;
    if (stream != NULL && !stream_is_removed(stream) &&
        must_stay(stream, &placed, node, upto != 0)) {
        return PLACE_OPENS_LATER;
    }
    if (upto != 0) {
        removed_add(logd, log_group, upto);
        stream_mark_leaving(stream, STREAM_REMOVED);
    }
    uint32_t removed = removed_upto(logd, log_group);
    if (removed != 0 && placed.own.incarnation <= removed) {
        return PLACE_STAYS_CLOSED;
    }
    if (stream != NULL && stream_is_removed(stream)) {
        if (stream_has_data(stream) || stream->holds != 0) {
            return PLACE_OPENS_LATER;
        }
        if (!stream_is_ending(stream)) {
            stream_reset(stream);
        }
    }
    return PLACE_OPENS;
}

void place_clean(struct logd *logd, struct span id, uint64_t log_group)
{
    const struct stream *stream = streams_find(logd, log_group);
    struct uuid uuid;
    uint32_t removed = removed_upto(logd, log_group);
    bool is_used = stream != NULL && stream_has_data(stream);
    const struct stream *owner = hash_get(logd->stream_ids, id);
    if (removed == 0 || removed_begun(logd, log_group) > removed || is_used ||
        (owner != NULL && owner != stream) || uuid_from_bytes(id, &uuid) != 0) {
        return;
    }
    chunks_trim(logd->chunks, &uuid, UINT64_MAX);
}

void place_give_up(struct stream *stream)
{
    if (!removed_is_deleted(stream->logd, stream->log_group)) {
        removed_add(stream->logd, stream->log_group, REMOVED_ALL);
        stream_mark_leaving(stream, STREAM_REMOVED);
        logd_start_saving(stream->logd); /* calls place_end */
    }
}

void place_end(struct logd *logd)
{
    if (logd->has_removed && removed_save(logd) != 0) {
        return; /* tried again later */
    }
    bool must_wait = false;
    STREAM_EACH_WHILE (logd, stream, logd->has_removed) {
        const struct replica *replica = stream->replica;
        if (!stream_is_removed(stream) || !stream_has_data(stream)) {
            continue;
        }
        if (replica != NULL && !replica_is_member(replica) && replica_in_flight(replica) != 0) {
            stream_follow(stream); /* it can be closed when its writes are done */
            must_wait = true;
        } else {
            remove_replica(stream);
        }
    }
    logd->has_removed = must_wait;
}

/* --- opening a replica --- */

/* Did the stream begin with only one replica, and is that this disk's? A stream without founders
 * names no disk, or one that the catalogue has only guessed. */
static bool founds_alone(const struct stream *stream, const struct placed *placed)
{
    if (placed->founders.count != 0) {
        return placed->founders.count == 1 &&
               raft_id_equal(placed->own, placed->founders.member[0].id);
    }
    struct raft_id first = {CLUSTER_FOUNDER, FIRST_INCARNATION};
    return (!placed->is_changed || raft_id_equal(placed->own, first)) &&
           had_disk(stream->logd, stream->log_group);
}

/* What earlier replicas have left on this disk may be of a history that a repair has given up.
 * Returns the same as chunks_disown. */
static int clear_past(const struct stream *stream, struct span told)
{
    struct logd *logd = stream->logd;
    struct uuid id;
    int error = uuid_from_bytes(catalog_stream_view(told).stream_id, &id);
    const struct stream *owner = error == 0 ? hash_get(logd->stream_ids, uuid_span(&id)) : NULL;
    if (error == 0 && (owner == NULL || owner == stream)) {
        error = chunks_disown(logd->chunks, &id, 0);
    }
    return error == 0 && ids_cold_is_dropping(logd->ids, stream->log_group) ? ERR_AGAIN : error;
}

/* Open a new replica. Only the founders begin the stream: any other one would begin a second, empty
 * stream, so it waits for the leader. Returns 0, or an error that says why this disk may not do
 * that. *ret_waits: try it again soon. */
static int begin(struct stream *stream, struct span told, const struct placed *placed,
                 bool *ret_waits)
{
    bool has_log = stream->replica != NULL || stream->applied_index != 0;
    bool is_first = placed->founders.count == 0 && placed->own.incarnation == FIRST_INCARNATION;
    bool is_survivor =
        placed->own.incarnation == placed->repair.incarnation && !placed->repair.is_fresh;
    if (raft_members_find(&placed->wanted, placed->own) == NULL || is_first || is_survivor) {
        return ERR_NOT_FOUND;
    }
    if (has_log) {
        return ERR_CORRUPT; /* the replica has a log, but no hard state */
    }
    bool is_founder = raft_members_find(&placed->founders, placed->own) != NULL;
    int error = is_founder ? 0 : clear_past(stream, told);
    if (error != 0) {
        *ret_waits = true;
        return error;
    }
    removed_begin(stream->logd, stream->log_group, placed->own.incarnation);
    if (is_founder) { /* with an old time, all founders would time out and campaign at once */
        replica_set_advance(stream->logd->replicas, loop_now_us(stream->logd->loop));
    }
    error = place_open(stream, placed->own, NULL, is_founder ? &placed->founders : NULL);
    if (error == 0 && removed_upto(stream->logd, stream->log_group) != 0) {
        /* The journal may have damaged entries of the removed replica. The next hard state that is
         * written voids them, so an error here does no harm. */
        (void) replica_renew(stream->replica);
    }
    return error;
}

bool place_begin(struct stream *stream, struct span told, uint32_t node)
{
    struct logd *logd = stream->logd;
    struct placed placed;
    placed_read(told, node, &logd->disk, &placed);
    stream->is_only_copy = placed.members.count <= 1 && placed.repair.incarnation == 0;
    for (unsigned i = 0; i < STREAM_MEMBERS_MAX; i++) {
        stream->member_nodes[i] = i < placed.members.count ? placed.members.member[i].id.node : 0;
    }
    if (stream->first_node != placed.order[0]) {
        stream->first_node = placed.order[0];
        stream->stays_until_ms = 0;
        handover_look(logd->handover);
    }
    if (stream->ended_term != placed.ended_term) {
        stream->ended_term = placed.ended_term;
        stream->stays_until_ms = 0;
        handover_hurry(logd->handover);
    }
    if (placed.is_changed || stream_is_damaged(stream)) {
        regroup_take(logd->regroup, stream->log_group, &placed);
    }
    bool is_alone = stream->replica != NULL && !replica_is_member(stream->replica);
    if ((stream->replica != NULL && !is_alone) || stream_is_damaged(stream) ||
        stream_is_stopped(stream) ||
        (is_alone && placed.founders.count <= 1 && placed.own.incarnation <= FIRST_INCARNATION) ||
        founds_alone(stream, &placed)) { /* a single replica opens when its stream is configured */
        return true;
    }
    bool waits = false;
    int error = begin(stream, told, &placed, &waits);
    if (waits && error == ERR_AGAIN) {
        stream_follow(stream);
        return false;
    }
    neighbours_opened(logd->neighbours);
    if (error != 0 && !stream_is_lost(stream)) {
        stream_follow(stream);
        log_error(error == ERR_NOT_FOUND ? "the disk with a replica of a stream is missing"
                                         : "a replica of a stream cannot be used",
                  "log_group=%" PRIu64 " error=%s %s", stream->log_group, err_name(error),
                  placed.members.count > 1
                      ? "action=\"the other nodes serve the stream\""
                      : "action=\"the stream is unavailable\" remedy=\"start logd with that disk; "
                        "if it is lost for good, use `adminctl stream repair`\"");
    }
    stream_mark_lost(stream, error != 0); /* a new replica may take the place of a lost one */
    return !waits;
}

bool place_refuse(const struct stream *stream, uint64_t ticket)
{
    bool is_alone = stream->replica != NULL && !replica_is_member(stream->replica);
    const char *detail = NULL;
    if (stream->is_only_copy && stream_is_lost(stream) && stream->replica == NULL) {
        detail = "the disk with the stream's only replica is missing. Start logd with that disk; "
                 "if it is lost for good, use `adminctl stream repair` or `adminctl stream delete`";
    } else if (stream->is_only_copy && stream_is_stopped(stream) && is_alone) {
        detail = "the stream's only replica is an old copy, which may lack records. To continue "
                 "with it, use `adminctl stream repair`";
    }
    if (detail != NULL) {
        answer_detail(stream->logd, ticket, ERR_NO_QUORUM, detail);
    }
    return detail != NULL;
}
