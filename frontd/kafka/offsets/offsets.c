/* offsets: OffsetCommit, TxnOffsetCommit and OffsetFetch. A committed offset is the floor of the
 * native group, and its metadata is the group's note. Must never answer "no position" because of a
 * failure: the consumer would skip or repeat everything. */
#include "frontd/kafka/offsets/offsets.h"

#include "common/gateways/kafka_group.h"
#include "common/gateways/kafka_share.h"
#include "common/wire/fields.h"

#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/core/rewinds.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/incremental.h"
#include "frontd/kafka/groups/pauses.h"
#include "frontd/kafka/offsets/note.h"
#include "frontd/kafka/txn/transactions.h"

#define KEEP_FLOOR UINT64_MAX
/* in a group_position */
#define UNKNOWN  POSITION_UNKNOWN
#define UNREAD   (UNKNOWN + 1) /* the members have not asked for it */
#define REPLACED (UNKNOWN + 2) /* they know it of a deleted stream; `settled` is that floor */

enum { METADATA_SIZE_MAX = 4096, TRIES_MAX = 4, KEEP_MS = 7 * 86400000 };

/* --- what the members know --- */

static bool is_in_catalog(const struct kafka_call *call, const struct partition *partition)
{
    const struct catalog_stream *stream = partition_stream(call, partition);
    return stream != NULL &&
           catalog_find_group(call->frontd->catalog, stream, partition->group) != NULL;
}

/* Members read their position only when they join. If a seek has moved it since, or the stream is a
 * new one of the same name, they must not commit, but join again. Returns NULL without members. */
static struct group_position *position_of(struct kafka_call *call, struct span group,
                                          const struct partition *partition)
{
    const struct catalog_stream *stream = partition_stream(call, partition);
    struct group_position *position =
        stream != NULL ? coordinator_position(groups_coordinator(call), group, partition->stream)
                       : NULL;
    if (position == NULL) {
        return NULL;
    }
    /* A repair keeps the log group, and a restored cluster may use it again. */
    uint64_t identity = hash_bytes(uuid_span(&stream->id), 0) | 1;
    if (position->identity != identity) {
        position->settled = position->identity != 0 ? position->floor : UNKNOWN;
        position->floor = position->identity != 0 ? REPLACED : UNREAD;
        position->identity = identity;
    }
    if (position->floor != REPLACED) {
        position->epoch = (int32_t) kafka_epoch(stream);
    }
    return position;
}

/* Note that the members use the position. Have they rebalanced since the last time? */
static bool position_use(struct kafka_call *call, struct span group,
                         struct group_position *position)
{
    int32_t before = position->generation;
    position->generation = coordinator_find(groups_coordinator(call), group)->generation;
    return position->generation != before;
}

/* The generation in which the partition was last assigned; 0: it has no owner. */
static int32_t assigned_in(struct kafka_call *call, struct span name,
                           const struct partition *partition)
{
    const struct kafka_group *group = coordinator_find(groups_coordinator(call), name);
    if (!group->is_incremental) {
        return group->generation;
    }
    incremental_plan(groups_coordinator(call), name);
    const struct catalog_stream *first = kafka_first_stream(call, partition->topic);
    const struct share *share =
        first != NULL ? incremental_share(group, uuid_span(&first->id), partition->index) : NULL;
    return share != NULL && share->owner != NULL ? share->since : 0;
}

/* Is this the first use by a new owner after a pause? Until there is one, the old owner may still
 * commit what it has read before a seek. */
static bool position_resume(struct kafka_call *call, struct span group,
                            const struct partition *partition, struct group_position *position)
{
    if (position->paused_in == 0 ||
        pauses_has(groups_pauses(call), group, partition->topic, partition->index) ||
        assigned_in(call, group, partition) <= position->paused_in) {
        return false;
    }
    position->paused_in = 0;
    return true;
}

/* The stream is REPLACED. Was the offset of this commit read in the new one? An offset of the old
 * one would make the group skip records. */
static bool is_read_anew(const struct kafka_call *call, const struct partition *partition,
                         const struct group_position *known)
{
    const struct catalog_stream *stream = partition_stream(call, partition);
    bool is_present = partition->epoch == kafka_epoch(stream);
    bool is_of_both = is_present && partition->epoch == known->epoch; /* created in one second */
    if (partition->offset > 0 && partition->epoch >= KAFKA_EPOCH_OWN_MIN && !is_of_both) {
        return is_present;
    }
    bool is_lower = known->settled < UNKNOWN && (uint64_t) partition->offset < known->settled;
    return kafka_continued_at(stream) < 0 &&
           (partition->offset == 0 || is_lower || kafka_has_rewound(call, stream));
}

/* From the answer to a Describe; empty after an error. */
static struct group_info_view info_of(const struct gateway_answer *answer)
{
    return group_info_view(answer->error == 0 ? describe_ok_view(answer->body).group : span_of(""));
}

/* UNKNOWN if the group has no position. */
static void position_read(const struct group_info_view *info, struct group_position *position)
{
    bool is_used = info->floor != 0 || info->next_offset != 0;
    position->floor = is_used ? info->floor : UNKNOWN;
    position->settled = is_used ? info->floor - info->gap_records : UNKNOWN;
}

/* --- OffsetCommit --- */

struct commit {
    struct txn_request txn; /* an OffsetCommit uses only the list */
    struct group_caller who;
    int64_t keep_ms; /* Kafka's retention time */
    struct recheck *rechecks;
    bool is_borrowed; /* another broker coordinates the group: see handover.h, rule 7 */
    bool is_first;    /* it creates a native group */
};

/* A member's commit of a partition whose floor was found to be this one. See handover.h, rule 6. */
struct recheck {
    struct recheck *next;
    struct partition *partition;
    uint64_t floor;
};

static bool is_in_txn(const struct kafka_call *call)
{
    return ((const struct txn_change *) call->state)->decide != NULL;
}

static struct span group_of(const struct kafka_call *call)
{
    return ((const struct commit *) call->state)->who.group;
}

static void commit_read_metadata(struct kafka_in *in, struct partition *partition)
{
    KAFKA_READ(in, GET_BYTES(NULLABLE, &partition->metadata), SKIP(TAGS));
    if (partition->error == 0 && partition->metadata.size > METADATA_SIZE_MAX) {
        partition->error = KAFKA_OFFSET_METADATA_TOO_LARGE;
    }
}

static void commit_read(struct kafka_in *in, struct partition *partition)
{
    partition->epoch = -1;
    KAFKA_READ(in, GET(I64, &partition->offset), SKIP(I64, .since = 1, .before = 2),
               GET(I32, &partition->epoch, .since = 6));
    commit_read_metadata(in, partition);
}

static struct committed committed_of(const struct partition *partition)
{
    return (struct committed){partition->offset, partition->epoch, partition->metadata};
}

/* Returns GroupControl.fetcher. In a transaction, a producer commits what another client has
 * fetched. A consumer without a membership is known only by its connection. */
static uint64_t committer_of(const struct kafka_call *call)
{
    const struct commit *self = call->state;
    struct span name = self->who.member.size != 0 ? self->who.member : self->txn.change.id;
    if (name.size == 0) {
        return kafka_fetcher(call) & ~UINT64_C(1);
    }
    uint64_t client = is_in_txn(call) ? 0 : kafka_fetcher(call) >> 32;
    return client << 32 | (uint32_t) hash_bytes(name, 0) | 1;
}

/* The floor is only set if it is `floor` now. UNKNOWN: if that does not lower it. A transaction
 * has no such condition. */
static void commit_ask(struct kafka_call *call, struct partition *partition, struct span note,
                       uint64_t floor, kafka_answer_fn *answer)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, group_control, WITH(stream, partition->stream), WITH(group, partition->group),
               WITH(op, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR));
    if (floor != KEEP_FLOOR) {
        VIEW_WRITE(&body, group_control, WITH(floor, (uint64_t) partition->offset),
                   .fetcher = committer_of(call));
    }
    if (is_in_txn(call)) {
        struct transaction_view transaction = txn_for_stream(call->state);
        if (catalog_find_stream_id(call->frontd->catalog, uuid_span(&partition->id)) == NULL) {
            partition->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION; /* the row names no successor */
            return;
        }
        VIEW_WRITE(&body, group_control, .transaction_view = &transaction);
    } else if (floor != KEEP_FLOOR) {
        VIEW_WRITE(&body, group_control,
                   .reads_alone = ((const struct commit *) call->state)->who.member.size == 0,
                   WITH_MESSAGE(
                       range, offset_range, WITH(first, floor == UNKNOWN ? 1 : floor + 1),
                       WITH(last, (floor == UNKNOWN ? (uint64_t) partition->offset : floor) + 1)));
    }
    pb_append_bytes(&body, GROUP_CONTROL__NOTE, note);
    int64_t keep_ms = ((const struct commit *) call->state)->keep_ms;
    keep_ms = keep_ms > 0 ? keep_ms : (int64_t) call->frontd->settings->kafka_offsets_ms;
    pb_append_varint(&body, GROUP_CONTROL__KEEP_MS, keep_ms > 0 ? (uint64_t) keep_ms : KEEP_MS);
    kafka_ask(call, BODY(GROUP_CONTROL), buf_span(&body), answer, partition);
}

/* A freeze waits for open transactions, so their producers must abort instead of retrying. */
static int commit_error_of(const struct kafka_call *call, int error)
{
    return groups_error_of(error == ERR_READ_ONLY && is_in_txn(call) ? ERR_DENIED : error);
}

static void commit_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    struct group_position *position = position_of(call, group_of(call), partition);
    partition->error = commit_error_of(call, answer->error);
    if (partition->error == 0 && position != NULL && position->floor != REPLACED &&
        !is_in_txn(call)) {
        position->floor = group_control_ok_view(answer->body).floor;
        position->settled = UNKNOWN;
    }
}

static void outside_ask(struct kafka_call *call, struct partition *partition, uint64_t floor,
                        kafka_answer_fn *answer)
{
    const struct committed commit = committed_of(partition);
    LOCAL_BUF(note);
    note_write_outside(&note, &commit, floor);
    commit_ask(call, partition, buf_span(&note), KEEP_FLOOR, answer);
}

static void outside_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    partition->error = commit_error_of(call, answer->error);
    if (partition->error == 0) {
        outside_ask(call, partition, group_control_ok_view(answer->body).floor, commit_done);
    }
}

/* The offset cannot be the floor: see note.h. The answer to a first note tells the floor. */
static void commit_outside(struct kafka_call *call, struct partition *partition)
{
    outside_ask(call, partition, UNKNOWN, outside_done);
}

static int commit_check(struct kafka_call *call, struct span *ret_native)
{
    struct commit *self = call->state;
    int error = groups_check(call, self->who.group, ret_native);
    self->is_borrowed = error == KAFKA_NOT_COORDINATOR && self->who.member.size != 0 &&
                        handover_borrow(groups_handover(call), self->who.group);
    if (error != 0 && !self->is_borrowed) {
        return error;
    }
    int refusal = coordinator_check_commit(groups_coordinator(call), &self->who,
                                           loop_now_ms(call->frontd->loop));
    if (refusal == KAFKA_REBALANCE_IN_PROGRESS && is_in_txn(call)) {
        return 0; /* the generation is right, and Java's producer would not survive this error */
    }
    return refusal != 0 && self->is_borrowed ? KAFKA_NOT_COORDINATOR : refusal;
}

/* With the new protocol, the answer may differ from partition to partition. */
static int commit_check_epoch(struct kafka_call *call, const struct partition *partition)
{
    const struct commit *self = call->state;
    const struct catalog_stream *first = kafka_first_stream(call, partition->topic);
    int refusal =
        incremental_check(groups_coordinator(call), &self->who,
                          first != NULL ? uuid_span(&first->id) : span_of(""), partition->index);
    return refusal != 0 && self->is_borrowed ? KAFKA_NOT_COORDINATOR : refusal;
}

static kafka_answer_fn commit_tried;

static void commit_try(struct kafka_call *call, struct partition *partition, uint64_t floor)
{
    if (partition->offset >= 0 && partition->offset < INT64_MAX) {
        const struct committed commit = committed_of(partition);
        LOCAL_BUF(note);
        note_write(&note, &commit);
        commit_ask(call, partition, buf_span(&note), floor, commit_tried);
    } else {
        commit_outside(call, partition);
    }
}

static void commit_refuse(struct kafka_call *call, struct partition *partition)
{
    const struct commit *self = call->state;
    incremental_restart(groups_coordinator(call), self->who.group);
    partition->error = self->is_borrowed ? KAFKA_NOT_COORDINATOR : KAFKA_UNKNOWN_MEMBER_ID;
}

/* The floor is not the expected one. Commits and the removal of records may have moved it. And
 * meanwhile, the partition may have got another owner. */
static void commit_described(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct commit *self = call->state;
    struct partition *partition = ud;
    bool has_failed = answer->error != 0 && answer->error != ERR_NOT_FOUND;
    partition->error =
        has_failed ? groups_error_of(answer->error) : commit_check(call, &partition->group);
    if (partition->error != 0 || (partition->error = commit_check_epoch(call, partition)) != 0) {
        return;
    }
    struct group_position *known = position_of(call, group_of(call), partition);
    struct group_position now;
    struct group_info_view info = info_of(answer);
    position_read(&info, &now);
    if (known != NULL && known->floor == REPLACED && is_read_anew(call, partition, known)) {
        position_read(&info, known);
    }
    /* see commit_outside */
    bool is_committed = info.note_holds || (!info.has_note_floor && info.note.size != 0);
    if (known != NULL && known->floor != UNREAD &&
        (known->floor == REPLACED || (!is_committed && now.settled != known->settled))) {
        commit_refuse(call, partition);
    } else if (is_in_txn(call)) {
        if (known != NULL && is_committed) { /* commit_done cannot know whether it will be */
            known->floor = now.floor;
            known->settled = UNKNOWN;
        }
        commit_try(call, partition, UNKNOWN);
    } else if (self->who.member.size != 0) {
        struct recheck *recheck = KAFKA_NEW(call, 1, struct recheck);
        *recheck = (struct recheck){self->rechecks, partition, now.floor};
        self->rechecks = recheck;
    } else {
        commit_try(call, partition, now.floor);
    }
}

static void commit_describe(struct kafka_call *call, struct partition *partition)
{
    if (++partition->tries > TRIES_MAX) {
        partition->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    } else {
        kafka_ask_about(call, BODY(DESCRIBE), partition->stream, partition->group, commit_described,
                        partition);
    }
}

/* An offset beyond the end of a restored stream is from before the restore. If it were kept, the
 * group would later skip the records that get these offsets. */
static void commit_beyond(struct kafka_call *call, struct partition *partition)
{
    const struct catalog_stream *stream = partition_stream(call, partition);
    if (stream == NULL || kafka_continued_at(stream) < 0) {
        commit_outside(call, partition);
    } else {
        partition->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
}

static void commit_tried(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    if (answer->error == ERR_OUT_OF_RANGE) {
        commit_beyond(call, ud);
    } else if (answer->error == 0 && !group_control_ok_view(answer->body).changed &&
               !is_in_txn(call)) {
        commit_describe(call, ud);
    } else {
        commit_done(call, ud, answer);
    }
}

static void commit_begin(struct kafka_call *call, struct partition *partition)
{
    struct group_position *known = position_of(call, group_of(call), partition);
    if (known != NULL) {
        (void) position_use(call, group_of(call), known);
        (void) position_resume(call, group_of(call), partition, known); /* no fetch came first */
    }
    if (((const struct commit *) call->state)->who.member.size == 0) {
        commit_try(call, partition, UNKNOWN);
    } else if (known != NULL && known->floor < UNKNOWN && partition->offset >= 0) {
        commit_try(call, partition, known->floor);
    } else {
        commit_describe(call, partition);
    }
}

static kafka_step_fn commit_reply;
static partition_write_fn txn_commit_write;

static void commit_recheck(struct kafka_call *call)
{
    struct commit *self = call->state;
    struct span native;
    int error = call->is_catalog_confirmed ? commit_check(call, &native)
                                           : KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    for (const struct recheck *each = self->rechecks; each != NULL; each = each->next) {
        each->partition->error = error != 0 ? error : commit_check_epoch(call, each->partition);
        if (each->partition->error ==
            0) { /* logd begins a group that was never used at the wanted floor */
            commit_try(call, each->partition,
                       each->floor == UNKNOWN ? (uint64_t) each->partition->offset : each->floor);
        }
    }
    self->rechecks = NULL;
    kafka_then(call, commit_reply);
}

static void commit_marked(struct kafka_call *call, int error)
{
    (void) error; /* the offsets are stored, and show the group anyway */
    kafka_then(call, commit_reply);
}

/* Has the commit made a group that never had members? One whose offsets expire soon needs no
 * roster, which would outlast them. */
static bool has_made_group(struct kafka_call *call)
{
    const struct commit *self = call->state;
    const struct partition *stored = self->txn.list.first;
    while (stored != NULL && stored->error != 0) {
        stored = stored->next;
    }
    return stored != NULL && (self->keep_ms <= 0 || self->keep_ms >= EMPTY_RECENT_MS) &&
           self->who.member.size == 0 &&
           !empty_find(call->frontd, call->session->namespace_, stored->group).is_known;
}

static void commit_reply(struct kafka_call *call)
{
    struct commit *self = call->state;
    if (self->rechecks != NULL) {
        kafka_confirm_catalog(call, commit_recheck);
        return;
    }
    if (self->is_first && has_made_group(call)) {
        self->is_first = false;
        handover_set_exists(groups_handover(call), self->who.group, true);
        handover_await(groups_handover(call), self->who.group, call, commit_marked);
        return;
    }
    if (self->is_borrowed) {
        struct span native;
        (void) groups_check(call, self->who.group, &native); /* forgets what was borrowed */
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = is_in_txn(call) ? 0 : 3));
    partitions_write(&call->out, &self->txn.list,
                     is_in_txn(call) ? txn_commit_write : partition_write_error);
    kafka_reply(call);
}

static void commit_all(struct kafka_call *call)
{
    const struct commit *self = call->state;
    struct span native = {0};
    int error = groups_check_caller(call, &self->who, &native); /* later rosters are only newer */
    error = error != 0 && error != KAFKA_NOT_COORDINATOR ? error : commit_check(call, &native);
    for (struct partition *each = self->txn.list.first; each != NULL; each = each->next) {
        each->group = native;
        each->error = error != 0 ? error : each->error;
        if (each->error == 0 && (each->error = commit_check_epoch(call, each)) == 0) {
            commit_begin(call, each);
        }
    }
    kafka_then(call, commit_reply);
}

static void group_created(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    partition->error = commit_error_of(call, answer->error);
}

/* Setting a floor creates a missing native group, but without the line for a long name. */
static void commit_create(struct kafka_call *call, kafka_step_fn *next)
{
    struct commit *self = call->state;
    struct span native = {0};
    LOCAL_BUF(line);
    int error = groups_check(call, self->who.group, &native);
    kafka_group_line(&line, self->who.group);
    partitions_check(call, &self->txn.list, NEED_CONSUME, native);
    for (struct partition *each = self->txn.list.first; each != NULL; each = each->next) {
        each->group = native;
        bool is_new = (error == 0 || error == KAFKA_NOT_COORDINATOR) && each->error == 0 &&
                      !is_in_catalog(call, each);
        self->is_first |= is_new;
        if (is_new && line.size != 0) {
            LOCAL_BUF(body);
            VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_GROUP, .name = each->stream,
                       .group = native, .version = 1,
                       .mode = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY,
                       WITH_MESSAGE(group_spec, group_spec, .gateway = buf_span(&line)));
            kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), group_created, each);
        }
    }
    if (line.size != 0) {
        kafka_then(call, next);
    } else {
        next(call);
    }
}

static void commit_start(struct kafka_call *call)
{
    commit_create(call, commit_all);
}

static void commit_emptied(struct kafka_call *call, int error)
{
    (void) error; /* then the roster's members are loaded again, and the commit is refused */
    kafka_then(call, commit_start);
}

/* See handover.h, rule 7. */
static void commit_prepare(struct kafka_call *call)
{
    struct span group = group_of(call);
    struct span native;
    if (((const struct commit *) call->state)->who.member.size == 0 &&
        groups_check(call, group, &native) == 0 &&
        coordinator_find(groups_coordinator(call), group) == NULL &&
        handover_node(call->frontd, call->session->namespace_, group) != 0) {
        handover_await(groups_handover(call), group, call, commit_emptied);
    } else {
        commit_start(call);
    }
}

void offsets_commit(struct kafka_call *call)
{
    struct commit *self = call->state = KAFKA_NEW(call, 1, struct commit);
    struct group_caller *who = &self->who;
    who->generation = -1;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &who->group), GET(I32, &who->generation, .since = 1),
               GET_BYTES(STRING, &who->member, .since = 1),
               GET_BYTES(NULLABLE, &who->instance, .since = 7),
               GET(I64, &self->keep_ms, .since = 2, .before = 5));
    (void) partitions_read(call, &self->txn.list, commit_read);
    groups_await(call, who, commit_prepare);
}

/* --- TxnOffsetCommit --- */

/* Producers know fewer errors than consumers. kafkajs, which has version 1, repeats the request
 * only for an unknown partition. */
static void txn_commit_write(struct kafka_out *out, const struct partition *partition)
{
    int error = partition->error;
    if (error == KAFKA_STALE_MEMBER_EPOCH || error == KAFKA_OFFSET_OUT_OF_RANGE) {
        error = KAFKA_ILLEGAL_GENERATION;
    } else if (error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS && out->version == 1) {
        error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
    KAFKA_WRITE(out, PUT(I16, error));
}

static bool names_member(const struct commit *self)
{
    return self->who.member.size != 0 || self->who.generation >= 0;
}

/* A partition's next owner waits for a pending position. But it may have asked before this one was
 * stored. Then the confirmed catalogue has its generation, whichever broker has admitted it. */
static void txn_commit_recheck(struct kafka_call *call)
{
    const struct commit *self = call->state;
    struct span native;
    int error =
        call->is_catalog_confirmed ? commit_check(call, &native) : KAFKA_COORDINATOR_NOT_AVAILABLE;
    for (struct partition *each = self->txn.list.first; each != NULL; each = each->next) {
        if (each->error == 0) {
            each->error = error != 0 ? error : commit_check_epoch(call, each);
        }
    }
    commit_reply(call);
}

static void txn_commit_stored(struct kafka_call *call)
{
    kafka_confirm_catalog(call, txn_commit_recheck);
}

/* A member is first checked in commit_described. */
static void txn_commit_store(struct kafka_call *call)
{
    const struct commit *self = call->state;
    int error = self->txn.change.error;
    bool is_refused = error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED ||
                      error == KAFKA_GROUP_AUTHORIZATION_FAILED;
    for (struct partition *each = self->txn.list.first; each != NULL; each = each->next) {
        if (error != 0 && (is_refused || each->error != KAFKA_TOPIC_AUTHORIZATION_FAILED)) {
            each->error = error;
        }
        if (each->error == 0 && names_member(self)) {
            commit_describe(call, each);
        } else if (each->error == 0) {
            commit_try(call, each, UNKNOWN);
        }
    }
    kafka_then(call, names_member(self) ? txn_commit_stored : commit_reply);
}

static void txn_commit_begin(struct kafka_call *call)
{
    struct commit *self = call->state;
    struct span native = {0};
    int error = groups_check_caller(call, &self->who, &native);
    self->txn.change.error = error != KAFKA_NOT_COORDINATOR ? error : 0;
    txn_refuse_frozen(call, &self->txn.list, KAFKA_GROUP_AUTHORIZATION_FAILED);
    txn_add_positions(call, txn_commit_store);
}

static void txn_commit_prepare(struct kafka_call *call)
{
    commit_create(call, txn_commit_begin);
}

static void txn_commit_read(struct kafka_in *in, struct partition *partition)
{
    partition->epoch = -1;
    KAFKA_READ(in, GET(I64, &partition->offset), GET(I32, &partition->epoch, .since = 2));
    commit_read_metadata(in, partition);
}

void offsets_commit_in_txn(struct kafka_call *call)
{
    struct commit *self = call->state = KAFKA_NEW(call, 1, struct commit);
    struct group_caller *who = &self->who;
    who->generation = -1;
    KAFKA_READ(&call->in, GET_BYTES(STRING, &self->txn.change.id), GET_BYTES(STRING, &who->group),
               GET(I64, &self->txn.producer), GET(I16, &self->txn.epoch),
               GET(I32, &who->generation, .since = 3), GET_BYTES(STRING, &who->member, .since = 3),
               GET_BYTES(NULLABLE, &who->instance, .since = 3));
    (void) partitions_read(call, &self->txn.list, txn_commit_read);
    groups_await(call, who, txn_commit_prepare);
}

/* --- OffsetFetch --- */

struct fetched_group {
    struct fetched_group *next;
    struct span name;
    struct partitions list;
    int error;
    bool wants_all;
};

struct offset_fetch {
    struct fetched_group *groups;
    int64_t needs_stable;
};

struct fetched_partition {
    struct span group; /* Kafka's name */
    struct partition *partition;
    bool is_listed; /* with all others, which no member does */
};

static void fetch_done(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    const struct offset_fetch *self = call->state;
    const struct fetched_partition *asked = ud;
    struct partition *partition = asked->partition;
    struct group_info_view info = info_of(answer);
    struct group_position *known = position_of(call, asked->group, partition);
    if (kafka_is_share_group(gateway_state_of(GATEWAY_GROUP, info.spec).settings)) {
        return;
    }
    if (info.position_pending && self->needs_stable != 0) {
        partition->error = KAFKA_UNSTABLE_OFFSET_COMMIT;
        return;
    }
    /* Only the first answer counts: a later one may go to a console, not to a member. */
    if (known != NULL && (answer->error == 0 || answer->error == ERR_NOT_FOUND)) {
        bool has_rebalanced = !asked->is_listed && position_use(call, asked->group, known);
        bool is_resumed =
            !asked->is_listed && position_resume(call, asked->group, partition, known);
        if (known->floor == UNREAD || (known->floor == REPLACED ? has_rebalanced : is_resumed)) {
            position_read(&info, known);
        }
    }
    if (answer->error == ERR_NOT_FOUND) {
        partition->error = is_in_catalog(call, partition) ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : 0;
        return;
    }
    partition->error = call->kept_bytes > KAFKA_REPLY_BYTES ? KAFKA_INVALID_REQUEST
                                                            : groups_error_of(answer->error);
    if (partition->error != 0) {
        return;
    }
    /* if records are lost, the client learns it from its Fetch */
    const struct catalog_stream *stream = partition_stream(call, partition);
    const struct committed commit = note_read(&info, stream != NULL ? kafka_epoch(stream) : -1);
    partition->offset = commit.offset;
    partition->epoch = commit.epoch;
    partition->metadata = kafka_keep(call, commit.metadata);
}

/* A native group may exist without an offset, for example after an aborted transaction. */
static void drop_uncommitted(struct partitions *list)
{
    for (struct partition **link = &list->first; *link != NULL;) {
        if ((*link)->error == 0 && (*link)->offset == -1 && (*link)->metadata.data == NULL) {
            *link = (*link)->next;
        } else {
            link = &(*link)->next;
        }
    }
}

static void fetch_write(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I64, partition->offset), PUT(I32, partition->epoch, .since = 5),
                PUT_BYTES(STRING, partition->metadata), PUT(I16, partition->error));
}

static void fetch_reply(struct kafka_call *call)
{
    const struct offset_fetch *self = call->state;
    int64_t count = 0;
    for (const struct fetched_group *group = self->groups; group != NULL; group = group->next) {
        count++;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 3), PUT(ARRAY, count, .since = 8));
    for (struct fetched_group *group = self->groups; group != NULL; group = group->next) {
        /* clients retry only after an error of the whole group */
        for (struct partition *each = group->list.first; each != NULL; each = each->next) {
            if (each->error == 0 && each->offset == -1 && !call->is_catalog_confirmed) {
                each->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
            }
            if (each->error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
                each->error == KAFKA_GROUP_AUTHORIZATION_FAILED) {
                group->error = each->error;
            }
        }
        if (group->wants_all) {
            drop_uncommitted(&group->list);
        }
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, group->name, .since = 8));
        partitions_write(&call->out, &group->list, fetch_write);
        KAFKA_WRITE(&call->out, PUT(I16, group->error, .since = 2), PUT_TAGS(.since = 8));
    }
    kafka_reply(call);
}

/* *room: how many partitions the request may still be about. */
static void fetch_ask(struct kafka_call *call, struct fetched_group *group, struct span native,
                      size_t *room)
{
    partitions_check(call, &group->list, NEED_SEE_GROUP, native);
    for (struct partition *each = group->list.first; each != NULL; each = each->next) {
        each->epoch = -1;
        if (group->error != 0) {
            each->error = group->error;
        } else if (each->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
            each->error = 0;
        } else if (each->error != 0) {
            continue;
        } else if (*room == 0) {
            each->error = group->error = KAFKA_INVALID_REQUEST;
        } else {
            --*room;
            each->group = native;
            struct fetched_partition *asked = KAFKA_NEW(call, 1, struct fetched_partition);
            *asked = (struct fetched_partition){group->name, each, group->wants_all};
            kafka_ask_about(call, BODY(DESCRIBE), each->stream, native, fetch_done, asked);
        }
    }
}

static void fetch_begin(struct kafka_call *call)
{
    struct offset_fetch *self = call->state = KAFKA_NEW(call, 1, struct offset_fetch);
    struct fetched_group **link = &self->groups;
    struct known_groups known = {.by_native = hash_new()};
    size_t room = KAFKA_ITEMS_MAX;
    int64_t count = 1;
    KAFKA_READ(&call->in, GET(ARRAY, &count, .since = 8));
    for (int64_t i = 0; i < count && !call->in.is_bad; i++) {
        struct fetched_group *group = *link = KAFKA_NEW(call, 1, struct fetched_group);
        struct span native = {0};
        link = &group->next;
        struct group_caller who = {.generation = -1};
        KAFKA_READ(&call->in, GET_BYTES(STRING, &group->name),
                   GET_BYTES(NULLABLE, &who.member, .since = 9),
                   GET(I32, &who.generation, .since = 9));
        who.group = group->name;
        group->wants_all = !partitions_read(call, &group->list, NULL);
        KAFKA_READ(&call->in, SKIP(TAGS, .since = 8));
        group->error = group->wants_all
                           ? groups_check_look(call, group->name, &native)
                           : groups_check_for(call, NEED_SEE_GROUP, group->name, &native);
        if (group->error == 0 && who.generation >= 0 && call->is_catalog_confirmed) {
            group->error = incremental_check(groups_coordinator(call), &who, span_of(""), 0);
        }
        if (group->wants_all && group->error == 0 && !call->is_catalog_confirmed) {
            group->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
        } else if (group->wants_all && group->error == 0) {
            const struct known_group *found = groups_take(call, &known, group->name, native);
            group->list = found != NULL && !found->is_share ? found->positions : group->list;
        }
        fetch_ask(call, group, native, &room);
    }
    KAFKA_READ(&call->in, GET(I8, &self->needs_stable, .since = 7));
    hash_destroy(&known.by_native);
    kafka_then(call, fetch_reply);
}

/* The group may just have made its first commit through another node. */
void offsets_fetch(struct kafka_call *call)
{
    kafka_confirm_catalog(call, fetch_begin);
}
