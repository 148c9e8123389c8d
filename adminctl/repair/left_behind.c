/* left_behind: see the header. Changes nothing. A family that is to be taken must stay so when its
 * streams are deleted here, or an interrupted take-over would not bring them back. */
#include "adminctl/repair/left_behind.h"

#include <inttypes.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/name.h"
#include "common/gateways/kafka_topic.h"

#include "adminctl/store/saved_records.h"

#define TEXT(...) STR_FORMAT(700, __VA_ARGS__)

/* --- families --- */

static void put_family_name(struct span namespace_, const char *name,
                            const Railgun__StreamSpec *spec, struct buf *out)
{
    struct span target = span_or_empty(spec->timers_of);
    struct span topic;
    (void) kafka_partition_of(target.size != 0 ? target : span_of(name), &topic); /* any one */
    buf_printf(out, "'%.*s' in namespace '%.*s'", (int) topic.size, (const char *) topic.data,
               (int) namespace_.size, (const char *) namespace_.data);
}

struct named_family {
    struct family family;
    char name[];
};

static struct family *family_of(struct left_behind *self, const struct lost_stream *saved)
{
    LOCAL_BUF(name);
    put_family_name(name_path_namespace(span_of(saved->path)), saved->backup.name,
                    saved->backup.spec, &name);
    struct named_family *named = hash_get(self->families, buf_span(&name));
    if (named == NULL) {
        named = mem_new(sizeof(*named) + name.size + 1);
        memcpy(named->name, name.data, name.size);
        (void) hash_put(self->families, span_of(named->name), named); /* it is new */
    }
    return &named->family;
}

static void obstruct(struct family *family, const char *obstacle)
{
    family->obstacle = family->obstacle != NULL ? family->obstacle : mem_strdup(obstacle);
}

/* --- the store's records --- */

struct probe {
    uint64_t offset;
    uint64_t ts_us; /* 0: the store lacks the record, or has removed it */
};

static bool probe_batch(void *ud, const struct chunk_batch *batch)
{
    struct probe *self = ud;
    if (batch->batch.size != 0 && batch->base <= self->offset &&
        self->offset - batch->base < batch->count) {
        self->ts_us = batch->ts_us;
    }
    return true;
}

static int probe_objects(struct saved_objects *objects, struct probe *probe)
{
    struct saved_batches batches = {0};
    int result = saved_block_read(objects, probe->offset, &batches);
    for (size_t i = 0; i < batches.count; i++) {
        struct chunk_batch batch = saved_batches_at(&batches, i);
        (void) probe_batch(probe, &batch); /* it never stops */
    }
    saved_batches_release(&batches);
    return result;
}

/* Find where a restore of the stream would end, and the time of the record before the lower end. */
static int read_saved(struct left_behind *self, struct lost_stream *saved,
                      struct history_facts *facts, uint64_t *ret_ts_us)
{
    const struct uuid *id = &saved->backup.stream_id;
    struct saved_objects *objects = NULL;
    struct saved_piece last = {0};
    int result = lost_objects_open(self->ctl, self->masters, saved, &objects);
    uint64_t objects_end = saved->backup.next_offset;
    bool has_objects = objects_end > saved->backup.first_offset;
    result = result == 0 && has_objects ? saved_find(objects, objects_end - 1, &last) : result;
    struct probe probe = {0};
    struct recents_walk walk = {objects_end, 0, probe_batch, &probe};
    recents_walk(self->live.recents, id, &walk);
    /* what the store has lost cannot be hidden */
    bool has_lost_end = has_objects && last.end == 0 && walk.next == objects_end;
    facts->saved_end = has_lost_end ? min_u64(walk.next, facts->own_end) : walk.next;
    probe.offset = min_u64(facts->saved_end, facts->own_end) - 1;
    if (probe.offset >= objects_end) {
        walk = (struct recents_walk){objects_end, 0, probe_batch, &probe};
        recents_walk(self->live.recents, id, &walk);
    } else if (result == 0 && probe.offset >= saved->backup.first_offset && probe.offset != 0) {
        result = probe_objects(objects, &probe);
    }
    *ret_ts_us = probe.ts_us;
    saved_piece_close(&last);
    saved_objects_close(&objects);
    return result;
}

/* --- one stream --- */

/* The time of a record in the replica; 0: it is not on that disk. */
static uint64_t ask_time(struct left_behind *self, const struct node_answer *replica,
                         uint64_t offset)
{
    const Railgun__ReplicaReport *listed = replica->report;
    if (offset < listed->first_offset) {
        return 0;
    }
    if (offset + 1 == listed->next_offset) { /* if it is evicted, the time is only a bound */
        LOCAL_MESSAGE(Railgun__RepairOk, answer);
        answer = census_ask_replica(&self->census, RAILGUN__REPAIR__STEP__REPORT, replica->node,
                                    listed->log_group);
        if (answer == NULL || offset < answer->replicas[0]->local_from) {
            return 0;
        }
    }
    return census_ask_time(&self->census, replica->node, listed->log_group, &offset);
}

static bool has_same_id(const struct pairing *pairing)
{
    return span_equal(bytes_of(pairing->own->stream->stream_id),
                      uuid_span(&pairing->saved->backup.stream_id));
}

/* Was the stream restored from the last owner's? An earlier take-over may have done that. */
static bool is_restored_from(const struct left_behind *self, const struct pairing *pairing)
{
    return !has_same_id(pairing) && pairing->own->stream->spec->epochs_above != 0 &&
           (self->is_restored_from_former || self->wish.is_own);
}

/* Restored records keep their times, so they are older than their stream. */
static void add_proofs(const struct left_behind *self, const struct pairing *pairing,
                       const Railgun__ReplicaReport *report, struct history_facts *facts)
{
    const Railgun__CatalogStream *own = pairing->own->stream;
    const struct lost_stream *saved = pairing->saved;
    bool is_child = is_restored_from(self, pairing);
    bool shares_uploads = is_child || has_same_id(pairing);
    facts->own_is_empty = report->first_offset >= report->next_offset;
    facts->own_is_restored = is_child && report->last_ts_us < own->created_us;
    facts->own_is_uploaded = shares_uploads && report->shipped_end >= report->next_offset;
    facts->saved_was_here = self->is_last_owner || saved->backup.first_offset >= facts->saved_end ||
                            (shares_uploads && report->shipped_end >= facts->saved_end) ||
                            (is_child && (saved->time_us < own->created_us ||
                                          own->spec->restored_end >= facts->saved_end)) ||
                            (self->is_source_of_former && saved->entry != NULL &&
                             saved->uploads.last_ts_us < saved->entry->stream->created_us);
}

static int compare_records(struct left_behind *self, const struct pairing *pairing,
                           const struct node_answer *replica, struct history_facts *ret_facts)
{
    const Railgun__ReplicaReport *report = replica->report;
    const struct saved_uploads *uploads = &pairing->saved->uploads;
    *ret_facts = (struct history_facts){.own_end = max_u64(report->next_offset, 1)};
    if (uploads->next_offset == ret_facts->own_end && uploads->last_ts_us == report->last_ts_us) {
        ret_facts->saved_end = ret_facts->own_end; /* the usual case needs no further request */
        ret_facts->last_common = HISTORY_EQUAL;
        return 0;
    }
    uint64_t saved_us = 0;
    int result = read_saved(self, pairing->saved, ret_facts, &saved_us);
    uint64_t offset = min_u64(ret_facts->own_end, ret_facts->saved_end) - 1;
    uint64_t own_us = saved_us != 0 ? ask_time(self, replica, offset) : 0;
    ret_facts->last_common = offset == 0 || (own_us != 0 && own_us == saved_us) ? HISTORY_EQUAL
                             : own_us == 0                                      ? HISTORY_UNKNOWN
                                                                                : HISTORY_OTHER;
    add_proofs(self, pairing, report, ret_facts);
    return result;
}

/* Was the stream repaired here after the store's state was saved? */
static bool is_repaired(const struct pairing *pairing)
{
    const Railgun__CatalogRepair *repair = pairing->own->stream->repair;
    return repair != NULL && repair->revision != 0 && pairing->saved->time_us != 0 &&
           !span_equal(bytes_of(repair->sender_id), uuid_span(&pairing->saved->sender));
}

static bool is_given_up(const struct pairing *pairing)
{
    return is_repaired(pairing) && !pairing->own->stream->repair->with_store;
}

static void note_verdict(struct pairing *pairing, const struct history_facts *facts)
{
    const Railgun__CatalogStream *own = pairing->own->stream;
    struct family *family = pairing->family;
    enum history_verdict verdict = histories_compare(facts);
    bool lacks_records = verdict == HISTORY_BEHIND || verdict == HISTORY_DIVERGED;
    bool lacks_settings = pairing->saved->backup.version > own->version;
    family->lacks_records |= lacks_records;
    family->has_records |= lacks_records;
    family->lacks_settings |= lacks_settings;
    family->has_old_streams |= lacks_records || lacks_settings;
    if (own->deleted_us != 0) {
        return;
    }
    if (verdict == HISTORY_DIVERGED) {
        obstruct(family, TEXT("'%s' has the offsets up to %" PRIu64 " in the store, and up to "
                              "%" PRIu64 " here. %s",
                              own->name, facts->saved_end - 1, facts->own_end - 1,
                              facts->last_common == HISTORY_OTHER
                                  ? "Both have records that the other lacks"
                                  : "Removed records prevent a comparison"));
    } else if (verdict == HISTORY_AHEAD) {
        obstruct(family, TEXT("the store has newer records or partitions, but '%s' has the offsets "
                              "from %" PRIu64 " on only here",
                              own->name, facts->saved_end));
    } else if (strcmp(own->name, pairing->saved->backup.name) != 0) {
        obstruct(family,
                 TEXT("the store has newer records, but it is called '%s' here", own->name));
    }
}

static int compare_stream(struct left_behind *self, struct pairing *pairing)
{
    const Railgun__CatalogStream *own = pairing->own->stream;
    struct diagnosis counted = {own, pairing->own->nodes, self->census.node_count, false};
    enum diagnosis_verdict verdict = diagnosis_choose(&counted, 0).verdict;
    const struct node_answer *replica =
        verdict == DIAGNOSIS_HAVE_MAJORITY ? diagnosis_newest(&counted) : NULL;
    bool needs_repair = verdict != DIAGNOSIS_HAVE_MAJORITY && verdict != DIAGNOSIS_SILENT;
    struct family *family = pairing->family;
    self->has_repair |= has_same_id(pairing) && (needs_repair || is_repaired(pairing));
    if (is_given_up(pairing) || (needs_repair && has_same_id(pairing))) {
        obstruct(family, "a repair decides about a part of it"); /* that will ask the store */
        return 0;
    }
    if (replica == NULL) {
        family->lacks_records |= own->deleted_us == 0;
        family->has_records |= own->deleted_us == 0;
        obstruct(family, "it cannot be compared without a majority of its replicas. Start their "
                         "nodes, or run `adminctl stream repair --all`");
        return 0;
    }
    pairing->own_end = max_u64(replica->report->next_offset, 1);
    if (own->spec->restoring && own->deleted_us == 0) {
        family->is_restoring = true;
        return 0;
    }
    struct history_facts facts;
    int result = compare_records(self, pairing, replica, &facts);
    if (result == 0) {
        note_verdict(pairing, &facts);
        enum history_verdict history = histories_compare(&facts);
        self->lacks_records |= history == HISTORY_BEHIND ||
                               (history == HISTORY_DIVERGED && facts.last_common == HISTORY_OTHER);
        self->has_own_records |= history == HISTORY_AHEAD || history == HISTORY_DIVERGED;
        pairing->has_later_groups =
            history != HISTORY_DIVERGED && !self->takes_nothing && !self->is_last_owner &&
            !self->is_source_of_former &&
            (has_same_id(pairing) || pairing->saved->time_us > own->created_us);
    }
    return result;
}

/* --- all streams --- */

static int find_relation(struct left_behind *self, const struct uuid *own)
{
    struct uuid predecessor;
    self->is_restored_from_former =
        lost_predecessor(self->restored, &predecessor) && uuid_equal(&predecessor, &self->former);
    const struct lost_copy *copy = self->live.copies[0];
    int result = 0;
    for (size_t i = 1; result == 0 && copy != NULL && !self->is_source_of_former; i++) {
        result = lost_live_copy(self->ctl, self->masters, &self->live, i, &copy);
        self->is_source_of_former = copy != NULL && uuid_equal(&copy->cluster, own);
    }
    return result;
}

/* Give each saved stream its live relative, or else the one that was made last. */
static void pair_streams(struct left_behind *self)
{
    struct hash64 *relatives = hash64_new();
    for (size_t i = 0; i < self->census.count; i++) {
        struct census_stream *each = &self->census.streams[i];
        if (each->stream == NULL || each->stream->stream_id.len != sizeof(struct uuid)) {
            continue;
        }
        uint64_t key = bytes_get_u64(each->stream->stream_id.data);
        const struct census_stream *earlier = hash64_get(relatives, key);
        if (earlier == NULL || earlier->stream->deleted_us != 0) {
            (void) hash64_put(relatives, key, each); /* the census owns both */
        }
        if (self->restored_us == 0 && each->stream->spec->epochs_above != 0) {
            self->restored_us = each->stream->created_us;
        }
    }
    self->pairings = MEM_NEW_ARRAY(self->live.count + 1, struct pairing);
    for (size_t i = 0; i < self->live.count; i++) {
        struct lost_stream *saved = &self->live.items[i];
        self->pairings[i] = (struct pairing){
            .saved = saved,
            .own = hash64_get(relatives, bytes_get_u64(saved->backup.stream_id.bytes)),
            .family = family_of(self, saved)};
        self->has_given_up |= self->pairings[i].own != NULL && is_given_up(&self->pairings[i]);
    }
    hash64_destroy(&relatives);
}

/* A live stream that the last owner lacks would be deleted with its family, or keeps its name. */
static void note_strangers(struct left_behind *self)
{
    struct hash64 *paired = hash64_new();
    for (size_t i = 0; i < self->live.count; i++) {
        if (self->pairings[i].own != NULL) {
            (void) hash64_put(paired, self->pairings[i].own->log_group, self); /* only a set */
        }
    }
    for (size_t i = 0; i < self->census.count; i++) {
        const Railgun__CatalogStream *own = self->census.streams[i].stream;
        LOCAL_BUF(name);
        if (own == NULL || own->deleted_us != 0 || hash64_get(paired, own->log_group) != NULL) {
            continue;
        }
        put_family_name(span_of(own->namespace_), own->name, own->spec, &name);
        struct named_family *named = hash_get(self->families, buf_span(&name));
        if (named != NULL) {
            obstruct(&named->family,
                     TEXT("the store has records or streams that this cluster lacks, but '%s' was "
                          "created here",
                          own->name));
        }
    }
    hash64_destroy(&paired);
}

/* Does a stream that has no relative here need nothing? Either this cluster has deleted it or given
 * it up, or a later restore still finds it, because this cluster's restore is not complete. */
static bool may_stay(const struct left_behind *self, const struct lost_stream *saved)
{
    if (self->wish.is_own) {
        bool is_of_another =
            self->live.copies[0]->list == NULL && !uuid_equal(&saved->cluster, &self->former);
        return self->uploads || self->has_given_up || is_of_another;
    }
    return self->restored != NULL ? self->is_restored_from_former && !self->restored->streams
                                  : self->census.count == 0;
}

/* Nothing is deleted here unless the store can give all of it back. */
static int check_restorable(struct left_behind *self, const struct pairing *pairing)
{
    struct lost_counts counts = {0};
    int result = lost_records_send(self->ctl, self->masters, self->live.recents, pairing->saved,
                                   NULL, UINT64_MAX, &counts);
    if (counts.incomplete + counts.refused != 0 || pairing->saved->is_older) {
        obstruct(pairing->family, TEXT("the store has newer records, but cannot give all of '%s'",
                                       pairing->saved->backup.name));
    }
    return result;
}

static int compare_all(struct left_behind *self)
{
    struct pairing *end = self->pairings + self->live.count;
    int result = 0;
    for (struct pairing *each = self->pairings; result == 0 && each < end; each++) {
        if (each->own != NULL) {
            result = compare_stream(self, each);
        } else if (!may_stay(self, each->saved)) {
            const struct saved_uploads *uploads = &each->saved->uploads;
            each->family->lacks_records = true;
            each->family->has_records |= uploads->next_offset > max_u64(uploads->first_offset, 1);
        }
    }
    note_strangers(self);
    for (struct pairing *each = self->pairings; result == 0 && each < end; each++) {
        if (self->is_source_of_former) {
            each->family->lacks_records = each->family->has_records;
            obstruct(each->family, "a cluster that was restored from this one has added records");
        } else if (self->takes_nothing) {
            obstruct(each->family, "the store has newer records or streams");
        } else if (family_is_taken(each->family) && pairing_is_live(each) &&
                   !each->own->stream->spec->restoring) {
            result = check_restorable(self, each);
        }
    }
    return result;
}

int left_behind_find(struct left_behind *self)
{
    struct uuid own;
    self->census.ctl = self->ctl;
    self->families = hash_new();
    int result = lost_own_cluster(self->ctl, &own);
    if (result != 0) {
        return result;
    }
    if (uuid_is_nil(&self->former) && !lost_predecessor(self->restored, &self->former)) {
        self->former = own;
    }
    self->wish = (struct lost_wish){
        .cluster = self->former, .is_own = uuid_equal(&self->former, &own), .hides_deleted = true};
    result = lost_live_find(self->ctl, self->masters, &self->wish, &self->live);
    result = result == 0 ? find_relation(self, &own) : result;
    result = result == 0 ? census_take(&self->census) : result;
    if (result != 0) {
        return result;
    }
    pair_streams(self);
    return compare_all(self);
}

/* Each start adds to the revision, and so does the hold. So a copy of the disks that has only been
 * started can have a higher revision than its original after a few changes. */
static bool has_later_revision(const struct left_behind *self, const struct lost_copy *copy)
{
    enum { IDLE_ENTRIES_MAX = 32 };
    bool is_idle = self->census.is_on_hold && !self->has_own_records && !self->is_last_owner;
    return copy->revision + (is_idle ? IDLE_ENTRIES_MAX : 0) > self->census.revision;
}

/* The start of several nodes can add any number of revisions. But newer records also prove that the
 * original has run on. If it had this cluster's mark, it has ended before this copy was started. */
static bool has_outlived_copy(const struct left_behind *self)
{
    return self->is_old_copy ||
           (self->lacks_records && (self->is_last_owner || !self->has_own_records));
}

static bool may_take_catalogue(const struct left_behind *self)
{
    const struct lost_copy *copy = self->live.copies[0];
    return copy->error == 0 && copy->list != NULL && !self->uploads && !self->has_given_up &&
           !self->takes_nothing && !(self->wish.is_own && self->has_repair);
}

bool left_behind_has_catalogue(const struct left_behind *self)
{
    const struct lost_copy *copy = self->live.copies[0];
    return may_take_catalogue(self) &&
           (self->wish.is_own ? has_outlived_copy(self) || has_later_revision(self, copy)
                              : self->is_restored_from_former && self->restored->users &&
                                    copy->list->saved_us > self->restored_us);
}

bool left_behind_has_removals(const struct left_behind *self)
{
    return left_behind_has_catalogue(self) || (may_take_catalogue(self) && self->is_last_owner);
}

void left_behind_put_losses(const struct left_behind *self, struct buf *out)
{
    HASH_EACH (const struct named_family, named, self->families) {
        if (named->family.lacks_records && named->family.obstacle != NULL) {
            buf_printf(out, "\n  stream %s: %s", named->name, named->family.obstacle);
        }
    }
    if (self->live.lacks_key || self->live.unreadable != 0) {
        buf_printf(out, "\n  objects that cannot be read, or need another master key (--key):");
        buf_append(out, buf_span(&self->live.problems));
    }
}

void left_behind_release(struct left_behind *self)
{
    HASH_EACH (struct named_family, named, self->families) {
        mem_free(named->family.obstacle);
    }
    hash_destroy_all(&self->families);
    mem_free(self->pairings);
    lost_live_release(&self->live);
    census_release(&self->census);
}
