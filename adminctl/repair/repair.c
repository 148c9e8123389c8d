/* repair: see the header. Must never choose from reports that a replica may have outgrown since: it
 * would give up records that were acknowledged meanwhile. */
#include "adminctl/repair/repair.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "common/wire/store_wishes.h"

#include "adminctl/repair/histories.h"
#include "adminctl/repair/lost_groups.h"

enum { LOOK_MS = 20, BUSY_MS = 15000, FINISH_MS = 60000 };

#define AGAIN "run the command again"

static const char NO_GROUPS[] = "its groups and settings cannot be compared with the catalogue";

/* The answers of all nodes about one stream. */
struct round {
    struct diagnosis diagnosis;
    struct node_answer *nodes;
    Railgun__RepairOk **answers;
};

static void fail(struct repair *self, int error, const char *detail, const char *remedy)
{
    self->exit_code =
        ctl_fail_with(error, detail, remedy, "cannot repair stream '%s' in namespace '%s'",
                      self->name, self->namespace_);
    self->state = self->state == REPAIR_BEGUN ? REPAIR_BEGUN : REPAIR_REFUSED;
}

/* A bind does not raise the version, so the newer log decides between equal versions. */
static bool has_newer_config(const Railgun__ReplicaReport *one, const Railgun__ReplicaReport *other)
{
    if (one->config->version != other->config->version) {
        return one->config->version > other->config->version;
    }
    return one->last_term != other->last_term ? one->last_term > other->last_term
                                              : one->last_index > other->last_index;
}

const Railgun__EntryConfig *repair_config(const struct census_stream *stream, size_t node_count)
{
    const Railgun__ReplicaReport *newest = NULL;
    for (size_t i = 0; i < node_count; i++) {
        const Railgun__ReplicaReport *report = stream->nodes[i].report;
        if (report != NULL && report->config != NULL && report->config->name != NULL &&
            (newest == NULL || has_newer_config(report, newest))) {
            newest = report;
        }
    }
    return newest != NULL ? newest->config : NULL;
}

/* --- asking the replicas --- */

static void round_release(struct round *self)
{
    for (size_t i = 0; i < self->diagnosis.count; i++) {
        SCAN_FREE(&self->answers[i]);
    }
    mem_free((void *) self->answers);
    mem_free(self->nodes);
}

static struct round round_ask(struct census *census, const struct census_stream *stream,
                              Railgun__Repair__Step step)
{
    size_t count = census->node_count;
    struct round self = {.nodes = MEM_NEW_ARRAY(count + 1, struct node_answer),
                         .answers = MEM_NEW_ARRAY(count + 1, Railgun__RepairOk *)};
    self.diagnosis = (struct diagnosis){stream->stream, self.nodes, count, census->is_on_hold};
    for (size_t i = 0; i < count; i++) {
        struct node_answer *node = &census->nodes[i];
        uint64_t until_ms = ctl_now_ms() + BUSY_MS;
        while (node->answers) {
            self.answers[i] = census_ask_replica(census, step, node->node, stream->log_group);
            node->answers = self.answers[i] != NULL; /* do not wait for it again for each stream */
            if (!node->answers || step != RAILGUN__REPAIR__STEP__PAUSE ||
                !self.answers[i]->replicas[0]->busy) {
                break;
            }
            SCAN_FREE(&self.answers[i]);
            if (ctl_now_ms() >= until_ms) {
                break;
            }
            (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
        }
        const Railgun__RepairOk *answer = self.answers[i];
        self.nodes[i] = (struct node_answer){node->node, answer != NULL,
                                             answer != NULL ? answer->replicas[0] : NULL};
    }
    return self;
}

static bool is_same_replica(const Railgun__RepairOk *before, const Railgun__RepairOk *now)
{
    if (before == NULL || now == NULL) {
        return before == now;
    }
    const Railgun__ReplicaReport *a = before->replicas[0];
    const Railgun__ReplicaReport *b = now->replicas[0];
    return span_equal(bytes_of(before->disk), bytes_of(now->disk)) &&
           a->incarnation == b->incarnation && a->last_term == b->last_term &&
           a->last_index == b->last_index && (b->was_paused || !diagnosis_is_replica(b));
}

/* Have all replicas been paused since they gave these answers? This also renews their pauses. */
static bool is_unchanged(struct census *census, const struct repair *self,
                         const struct round *before)
{
    struct round now = round_ask(census, self->stream, RAILGUN__REPAIR__STEP__PAUSE);
    bool is_same = true;
    for (size_t i = 0; i < census->node_count; i++) {
        is_same = is_same && is_same_replica(before->answers[i], now.answers[i]);
    }
    round_release(&now);
    return is_same;
}

/* --- what is kept and lost --- */

static void describe_replica(struct buf *out, const struct node_answer *node)
{
    const Railgun__ReplicaReport *report = node->report;
    buf_printf(out, "%snode %" PRIu32 ": ", out->size != 0 ? ", " : "", node->node);
    if (report->state == RAILGUN__REPLICA_REPORT__STATE__DAMAGED) {
        buf_append_text(out, "damaged");
    } else if (report->next_offset > report->first_offset) {
        buf_printf(out, "%" PRIu64 "-%" PRIu64, report->first_offset, report->next_offset - 1);
    } else {
        buf_append_text(out, "no records");
    }
    if (report->state == RAILGUN__REPLICA_REPORT__STATE__STOPPED) {
        buf_append_text(out, " (old)");
    }
    if (diagnosis_corrupt(report) != 0) {
        buf_printf(out, " (%" PRIu64 " damaged)", diagnosis_corrupt(report));
    }
}

static void describe(struct repair *self, const struct diagnosis *diagnosis,
                     const struct diagnosis_choice *choice, const Railgun__StoreVerdict *store)
{
    Railgun__StoreVerdict__Kind kind = store != NULL ? store->kind : 0;
    bool store_wins = kind == RAILGUN__STORE_VERDICT__KIND__AHEAD ||
                      kind == RAILGUN__STORE_VERDICT__KIND__DIFFERENT;
    bool has_log = choice->report != NULL && choice->report->last_index != 0;
    buf_reset(&self->replicas);
    self->node = choice->node;
    self->incarnation = choice->incarnation;
    self->source = store_wins ? "store" : has_log ? "replica" : "nothing";
    self->first_offset = has_log ? choice->report->first_offset : 1;
    self->next_offset = store_wins ? store->next_offset : has_log ? choice->report->next_offset : 1;
    if (kind == RAILGUN__STORE_VERDICT__KIND__DIFFERENT ||
        (kind != RAILGUN__STORE_VERDICT__KIND__NOTHING &&
         store->first_offset > self->first_offset)) {
        self->first_offset = store->first_offset;
    }
    for (size_t i = 0; i < diagnosis->count; i++) {
        if (diagnosis_is_replica(diagnosis->nodes[i].report)) {
            describe_replica(&self->replicas, &diagnosis->nodes[i]);
        }
    }
}

struct probe {
    struct census *census;
    uint64_t log_group;
};

static uint64_t ask_time(void *ud, uint32_t node, uint64_t *offset)
{
    const struct probe *probe = ud;
    return census_ask_time(probe->census, node, probe->log_group, offset);
}

/* The lowest offset at which this node may have a record that the repair does not keep. */
static uint64_t find_lost(const struct repair *self, struct census *census,
                          const struct node_answer *node, const struct node_answer *kept)
{
    const Railgun__ReplicaReport *report = node->report;
    if (!diagnosis_is_replica(report) || node == kept) {
        return UINT64_MAX;
    }
    if (kept != NULL) {
        return histories_part(kept, node, ask_time,
                              &(struct probe){census, self->stream->log_group});
    }
    uint64_t first =
        report->first_offset > self->first_offset ? report->first_offset : self->first_offset;
    return first < report->next_offset ? first : UINT64_MAX;
}

/* Lost records may have the same offsets as those that are kept. */
static void describe_loss(struct repair *self, struct census *census,
                          const struct diagnosis *diagnosis, const struct diagnosis_choice *choice,
                          const Railgun__StoreVerdict *store)
{
    bool is_given_up = choice->report == NULL ||
                       (store != NULL && store->kind == RAILGUN__STORE_VERDICT__KIND__DIFFERENT);
    self->lost_from = self->next_offset;
    for (size_t i = 0; i < diagnosis->count; i++) {
        const struct node_answer *node = &diagnosis->nodes[i];
        uint64_t lost = find_lost(self, census, node, is_given_up ? NULL : choice->survivor);
        if (lost < self->next_offset) {
            ctl_note("stream '%s' in namespace '%s': from offset %" PRIu64 " on, node %" PRIu32
                     " has other records than those that a repair keeps, or they cannot be "
                     "compared. A repair loses them",
                     self->name, self->namespace_, lost, node->node);
        }
        self->lost_from = lost < self->lost_from ? lost : self->lost_from;
    }
}

static void describe_pushes(const struct repair *self, const Railgun__ReplicaReport *report)
{
    bool is_old_copy = report != NULL && report->state == RAILGUN__REPLICA_REPORT__STATE__STOPPED;
    for (size_t i = 0; is_old_copy && i < report->n_groups; i++) {
        const Railgun__EntryGroup *group = report->groups[i];
        if (group->spec != NULL && group->spec->push != NULL) {
            ctl_note(
                "stream '%s' in namespace '%s': a repair pauses the push '%s', so that a drill "
                "posts nothing. Check its receiver, then run `adminctl push resume`",
                self->name, self->namespace_, or_empty(group->name));
        }
    }
}

/* Only the user knows the keys of an erasure. */
static void describe_erasure(const struct repair *self, const Railgun__ReplicaReport *report)
{
    const Railgun__CatalogStream *stream = self->stream->stream;
    if (strcmp(self->source, "replica") == 0 && stream != NULL &&
        stream->erasure > report->erasure) {
        ctl_note("stream '%s' in namespace '%s': the replica is older than an erasure, so a repair "
                 "may bring erased records back. Then repeat `adminctl stream erase`",
                 self->name, self->namespace_);
    }
}

static void describe_store_loss(const struct repair *self, const Railgun__RepairOk *store)
{
    const Railgun__ReplicaReport *lost = store->n_replicas != 0 ? store->replicas[0] : NULL;
    for (size_t i = 0; lost != NULL && i + 1 < lost->n_corrupt; i += 2) {
        ctl_note("stream '%s' in namespace '%s': the store has lost the records %" PRIu64
                 " to %" PRIu64 ". They cannot be read until you put their objects back",
                 self->name, self->namespace_, lost->corrupt[i], lost->corrupt[i + 1]);
    }
    if (store->store->may_lack_keys) {
        ctl_note("stream '%s' in namespace '%s': keys may be missing after a repair. Their old "
                 "values were removed, and the store lacks the new ones",
                 self->name, self->namespace_);
    }
    if (store->store->recent_end > self->next_offset) {
        ctl_note("stream '%s' in namespace '%s': the records %" PRIu64 " to %" PRIu64
                 " were uploaded, but the store has lost objects with recent changes. Unless you "
                 "put them back, a repair loses these records",
                 self->name, self->namespace_, self->next_offset, store->store->recent_end - 1);
    } else if (store->is_lost) {
        ctl_note("stream '%s' in namespace '%s': objects with recent changes in the store are "
                 "damaged. Unless you put them back, a repair loses their records from %" PRIu64
                 " on, if they have any",
                 self->name, self->namespace_, self->next_offset);
    }
}

static void explain(struct repair *self, const struct diagnosis_choice *choice)
{
    char detail[160];
    char remedy[240];
    uint32_t node = choice->node;
    int error = ERR_NO_QUORUM;
    if (choice->verdict == DIAGNOSIS_SILENT) {
        (void) snprintf(detail, sizeof(detail),
                        "node %" PRIu32 " may have a replica, but its logd does not answer", node);
        (void) snprintf(remedy, sizeof(remedy),
                        "start it. If it is lost for good: adminctl node remove %" PRIu32
                        " --accept-loss",
                        node);
    } else if (choice->verdict == DIAGNOSIS_DAMAGED) {
        error = ERR_CORRUPT;
        (void) snprintf(detail, sizeof(detail), "its last replica, on node %" PRIu32 ", is damaged",
                        node);
        (void) snprintf(remedy, sizeof(remedy),
                        "copy that node's folder, if you want to save its records. Then add --from "
                        "%" PRIu32 ": the stream keeps only what the object store has",
                        node);
    } else if (choice->verdict == DIAGNOSIS_CORRUPT) {
        error = ERR_CORRUPT;
        (void) snprintf(detail, sizeof(detail),
                        "its best replica, on node %" PRIu32
                        ", has damaged records that node %" PRIu32 " can read",
                        node, choice->other);
        (void) snprintf(remedy, sizeof(remedy),
                        "only one replica is kept. Without --accept-loss, compare --from %" PRIu32
                        " and --from %" PRIu32 ", then choose one",
                        node, choice->other);
    } else if (choice->verdict == DIAGNOSIS_DELETED) {
        error = ERR_NOT_FOUND;
        (void) snprintf(detail, sizeof(detail),
                        "node %" PRIu32 " has deleted it for good, and a recovery of the catalogue "
                        "has lost that deletion",
                        node);
        (void) snprintf(remedy, sizeof(remedy), "delete it again with `adminctl stream delete`");
    } else if (choice->verdict == DIAGNOSIS_NO_REPLICA) {
        error = ERR_NOT_FOUND;
        (void) snprintf(detail, sizeof(detail), "the node of --from has no usable replica of it");
        (void) snprintf(remedy, sizeof(remedy), "leave out --from, or give --from %" PRIu32, node);
    } else {
        error = ERR_NOT_FOUND;
        (void) snprintf(detail, sizeof(detail), "there is no such node, or no logd answers");
        (void) snprintf(remedy, sizeof(remedy), "`adminctl cluster status` shows the nodes");
    }
    fail(self, error, detail, remedy);
}

/* --- the store and the catalogue --- */

/* The stream's ID, version and settings. */
static Railgun__CatalogStream entry_of(const struct repair *self, const struct census *census)
{
    const struct census_stream *stream = self->stream;
    if (stream->stream != NULL || stream->saved != NULL) {
        return stream->stream != NULL ? *stream->stream : *stream->saved;
    }
    const Railgun__EntryConfig *config = repair_config(stream, census->node_count);
    return (Railgun__CatalogStream){MESSAGE(catalog_stream), WITH(stream_id, config->stream_id),
                                    WITH(version, config->version), .spec = config->spec};
}

/* Returns NULL after printing the error. */
static Railgun__RepairOk *ask_store(struct repair *self, struct census *census, uint32_t node)
{
    Railgun__RepairOk *answer = NULL;
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Repair request = {
        MESSAGE(repair),
        .step = RAILGUN__REPAIR__STEP__STORE,
        .node = node,
        .log_group = self->stream->log_group,
        WITH(stream_id, entry_of(self, census).stream_id),
    };
    int error = census_ask(census, &request, &answer, &refusal);
    while (error == ERR_OVERLOADED) {
        ctl_note("node %" PRIu32 " is still reading the store's recent changes", node);
        SCAN_FREE(&refusal);
        error = census_ask(census, &request, &answer, &refusal);
    }
    if (error == 0 && answer->store == NULL) {
        SCAN_FREE(&answer);
        error = ERR_PROTOCOL;
    }
    if (error != 0) {
        fail(self, ERR_TIER_UNAVAILABLE,
             refusal != NULL && refusal->detail != NULL ? refusal->detail
                                                        : "the object store does not answer",
             "the store may have records that the replicas lack: see `adminctl store check`. To "
             "give them up, add --without-store");
    }
    return answer;
}

static void send_choice(struct repair *self, struct census *census,
                        Railgun__CatalogReplicas *message)
{
    Railgun__CatalogStream stream = entry_of(self, census);
    LOCAL_MESSAGE(Railgun__RepairOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    const Railgun__CatalogStream *known = self->stream->stream;
    message->has_log_group = message->has_report = message->has_known_incarnation = 1;
    message->log_group = self->stream->log_group;
    message->report = known != NULL ? known->report : 0;
    message->known_incarnation = known != NULL ? known->incarnation : 0;
    stream.namespace_ = self->namespace_;
    stream.name = self->name;
    Railgun__StreamSpec spec;
    if (self->timers_of[0] != '\0' && stream.spec != NULL) { /* its stream may get another name */
        spec = *stream.spec;
        spec.timers_of = self->timers_of;
        stream.spec = &spec;
    }
    Railgun__CatalogReplicas choice = *message;
    choice.stream = known == NULL ? &stream : NULL;
    Railgun__Repair request = {MESSAGE(repair), .step = RAILGUN__REPAIR__STEP__CHOOSE,
                               .choice = &choice};
    int error = census_ask(census, &request, &answer, &refusal);
    if (error == 0) {
        self->state = REPAIR_BEGUN;
    } else if (error == ERR_DIFFERS) {
        self->state = REPAIR_OUTDATED;
    } else {
        fail(self, error, refusal != NULL ? refusal->detail : NULL, AGAIN);
    }
}

static void choose(struct repair *self, struct census *census,
                   const struct diagnosis_choice *choice, ProtobufCBinaryData disk,
                   const Railgun__StoreVerdict *store, const struct replica_groups *groups)
{
    ProtobufCBinaryData known = entry_of(self, census).stream_id;
    struct uuid id = uuid_random();
    (void) uuid_from_bytes(bytes_of(known), &id); /* else it stays random */
    struct uuid sender_id = relatives_new(&id);   /* `adminctl restore` still knows the stream */
    Railgun__CatalogReplica survivor = {MESSAGE(catalog_replica), WITH(node, choice->node),
                                        WITH(incarnation, choice->incarnation), WITH(disk, disk)};
    Railgun__CatalogRepair repair = {
        MESSAGE(catalog_repair),
        WITH(lost_from, self->lost_from),
        .has_sender_id = true,
        .sender_id = {sizeof(sender_id.bytes), sender_id.bytes},
        WITH(term, choice->term),
        /* the same copy of the disks may have been repaired before */
        WITH(count, (uint32_t) max_u64(choice->count, store != NULL ? store->repairs + 1 : 0)),
        WITH(with_store, store != NULL),
        WITH(fresh, choice->report == NULL ||
                        (store != NULL && store->kind == RAILGUN__STORE_VERDICT__KIND__DIFFERENT)),
    };
    if (store == NULL && !census->gives_store_up) {
        repair_set_lacks_store(&repair);
    }
    Railgun__CatalogReplicas message = {
        MESSAGE(catalog_replicas), .survivor = &survivor, .repair = &repair,
        .n_groups = min_u64(groups->count, LOST_GROUPS_AT_ONCE), .groups = groups->items};
    send_choice(self, census, &message);
    size_t lost;
    int error = self->state == REPAIR_BEGUN
                    ? lost_groups_find(groups, census, message.n_groups, true, &lost)
                    : 0;
    if (error != 0) {
        fail(self, error, NO_GROUPS, AGAIN);
    }
}

/* --- a stream that has a majority --- */

static struct diagnosis diagnosis_of(const struct census_stream *stream,
                                     const struct census *census)
{
    return (struct diagnosis){stream->stream, stream->nodes, census->node_count,
                              census->is_on_hold};
}

struct lost {
    size_t groups;
    size_t settings;
};

/* Find what the catalogue has lost of this node's replica. With `enters`, enter it, too. */
static int compare_replica(const struct census_stream *stream, struct census *census, uint32_t node,
                           bool enters, struct lost *lost)
{
    struct replica_groups groups = {0};
    int error = replica_groups_read(&groups, census, node, stream->log_group);
    error = error != 0 ? error : lost_settings_find(&groups, census, enters, &lost->settings);
    error = error != 0 ? error : lost_groups_find(&groups, census, 0, enters, &lost->groups);
    replica_groups_release(&groups);
    return error;
}

static int compare_newest(const struct census_stream *stream, struct census *census, bool enters,
                          struct lost *lost)
{
    struct diagnosis counted = diagnosis_of(stream, census);
    const struct node_answer *newest = diagnosis_newest(&counted);
    return newest != NULL ? compare_replica(stream, census, newest->node, enters, lost) : 0;
}

/* Enter the groups and settings again that a recovery of the catalogue has lost. */
static void repair_groups(struct repair *self, struct census *census)
{
    struct lost lost = {0};
    int error = compare_newest(self->stream, census, census->accepts_loss, &lost);
    if (lost.groups + lost.settings != 0) {
        ctl_note("the catalogue has lost %s%s%s of stream '%s' in namespace '%s'. A repair enters "
                 "them again, and loses no records",
                 lost.groups != 0 ? STR_FORMAT(40, "%zu of the groups", lost.groups) : "",
                 lost.groups != 0 && lost.settings != 0 ? " and " : "",
                 lost.settings != 0 ? "the newest settings" : "", self->name, self->namespace_);
        self->only_groups = true;
        self->state = census->accepts_loss ? REPAIR_DONE : REPAIR_PLANNED;
    }
    if (error != 0) {
        fail(self, error, NO_GROUPS, AGAIN);
    }
}

/* --- the steps --- */

static void begin_with(struct repair *self, struct census *census,
                       const struct repair_options *options, const struct round *round)
{
    struct diagnosis_choice choice = diagnosis_choose(&round->diagnosis, options->from);
    if (choice.verdict == DIAGNOSIS_HAVE_MAJORITY) {
        repair_groups(self, census);
        return;
    }
    if (choice.verdict != DIAGNOSIS_CHOSEN) {
        explain(self, &choice);
        return;
    }
    Railgun__RepairOk *store = census->with_store ? ask_store(self, census, choice.node) : NULL;
    if (census->with_store && store == NULL) {
        return;
    }
    uint64_t next_before = self->next_offset;
    describe(self, &round->diagnosis, &choice, store != NULL ? store->store : NULL);
    describe_loss(self, census, &round->diagnosis, &choice, store != NULL ? store->store : NULL);
    describe_pushes(self, choice.report);
    describe_erasure(self, choice.report);
    if (store != NULL) {
        describe_store_loss(self, store);
    }
    struct replica_groups groups = {0};
    if (!census->accepts_loss) {
        self->state = REPAIR_PLANNED;
    } else if (self->next_offset < next_before) {
        fail(self, ERR_DIFFERS, "its best replica has gone while the command ran",
             "run it without --accept-loss, to see what is left");
    } else if ((choice.report != NULL &&
                replica_groups_read(&groups, census, choice.node, self->stream->log_group) != 0) ||
               !is_unchanged(census, self, round)) {
        self->state = REPAIR_OUTDATED;
    } else {
        choose(self, census, &choice, round->answers[choice.survivor - round->nodes]->disk,
               store != NULL ? store->store : NULL, &groups);
    }
    replica_groups_release(&groups);
    SCAN_FREE(&store);
}

void repair_begin(struct repair *self, struct census *census, const struct repair_options *options)
{
    const struct census_stream *stream = self->stream;
    struct diagnosis counted = diagnosis_of(stream, census);
    struct diagnosis_choice choice = diagnosis_choose(&counted, options->from);
    self->state = REPAIR_NOT_NEEDED;
    if (choice.verdict == DIAGNOSIS_HAVE_MAJORITY) {
        repair_groups(self, census);
        return;
    }
    /* Ask again before anything is paused: the nodes have reported at different times. */
    struct round round = round_ask(census, stream, RAILGUN__REPAIR__STEP__REPORT);
    bool pauses = census->accepts_loss &&
                  diagnosis_choose(&round.diagnosis, options->from).verdict == DIAGNOSIS_CHOSEN;
    if (pauses) {
        round_release(&round);
        round = round_ask(census, stream, RAILGUN__REPAIR__STEP__PAUSE);
    }
    begin_with(self, census, options, &round);
    round_release(&round);
    if (self->state == REPAIR_OUTDATED && options->is_last_look) {
        fail(self, ERR_DIFFERS, "its replicas keep changing",
             "wait until no logd starts or ends, then " AGAIN);
    }
    /* After a timeout, the choice may have been made. Then the pauses end by themselves. */
    if (pauses && self->state != REPAIR_BEGUN && self->exit_code != CTL_UNAVAILABLE) {
        round = round_ask(census, stream, RAILGUN__REPAIR__STEP__RESUME);
        round_release(&round);
    }
}

bool repair_is_needed(const struct census_stream *stream, struct census *census)
{
    struct diagnosis counted = diagnosis_of(stream, census);
    bool is_needed = diagnosis_choose(&counted, 0).verdict != DIAGNOSIS_HAVE_MAJORITY;
    struct lost lost = {0};
    if (is_needed) { /* ask again: the nodes have reported at different times */
        struct round round = round_ask(census, stream, RAILGUN__REPAIR__STEP__REPORT);
        is_needed = diagnosis_choose(&round.diagnosis, 0).verdict != DIAGNOSIS_HAVE_MAJORITY;
        round_release(&round);
    }
    return is_needed || compare_newest(stream, census, false, &lost) != 0 ||
           lost.groups + lost.settings != 0;
}

/* Has this node done its part? A logd that has the catalogue's revision has stopped its replica.
 * A logd that is at work gets more time. */
static bool has_finished(struct repair *self, struct census *census, uint32_t node,
                         uint64_t *until_ms)
{
    Railgun__RepairOk *answer =
        census_ask_replica(census, RAILGUN__REPAIR__STEP__RESUME, node, self->stream->log_group);
    const Railgun__ReplicaReport *report = answer != NULL ? answer->replicas[0] : NULL;
    bool is_done = report != NULL;
    if (is_done && node == self->node) {
        *until_ms = report->busy ? ctl_now_ms() + FINISH_MS : *until_ms;
        /* It may have handed over already, if the stream has grown meanwhile. */
        is_done = report->incarnation == self->incarnation &&
                  (report->state == RAILGUN__REPLICA_REPORT__STATE__LEADS || report->n_voters > 1);
    }
    SCAN_FREE(&answer);
    return is_done;
}

void repair_finish(struct repair *self, struct census *census)
{
    char detail[120];
    for (size_t i = 0; i < census->node_count; i++) {
        const struct node_answer *node = &self->stream->nodes[i];
        uint64_t until_ms = ctl_now_ms() + (census->nodes[i].answers ? FINISH_MS : 0);
        bool takes_part = node->node == self->node || diagnosis_is_replica(node->report);
        while (takes_part && !has_finished(self, census, node->node, &until_ms)) {
            if (ctl_now_ms() >= until_ms) {
                census->nodes[i].answers = false; /* do not wait as long for each stream */
                (void) snprintf(detail, sizeof(detail),
                                "the repair has begun, but node %" PRIu32 " has not done its part",
                                node->node);
                fail(self, ERR_TIMEOUT, detail, "see the log of its logd, then " AGAIN);
                return;
            }
            (void) poll(NULL, 0, LOOK_MS); /* a signal only shortens the pause */
        }
    }
    /* The replica, or its state in the store, may be newer than any catalogue. */
    int error = compare_replica(self->stream, census, self->node, true, &(struct lost){0});
    if (error != 0) {
        fail(self, error, NO_GROUPS, AGAIN);
    } else {
        self->state = REPAIR_DONE;
    }
}
