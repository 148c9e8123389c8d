/* found: see the header. Owns what was found until recovery is done. */
#include "logd/recovery/found.h"

#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/stream/body.h"

struct found { /* what the journal has of one stream */
    uint64_t log_group;
    struct replica_found found;
    bool is_damaged;
    unsigned unknown_before; /* founds.unknown when this replica began */
    bool is_sent_again;      /* the leader sends all entries after `intact` again */
    uint64_t intact;
    uint64_t end_offset; /* the offset after the last record that is kept */
};

struct founds {
    struct logd *logd;
    struct hash64 *found;   /* table of struct found by log group */
    struct hash64 *damaged; /* a set of log groups that have lost control entries or hard states */
    /* how many damaged ranges may have held control entries or hard states of any log group */
    unsigned unknown;
};

struct founds *founds_new(struct logd *logd)
{
    struct founds *self = MEM_NEW(struct founds);
    self->logd = logd;
    self->found = hash64_new();
    self->damaged = hash64_new();
    return self;
}

void founds_destroy(struct founds **self)
{
    HASH64_EACH (struct found, found, (*self)->found) {
        (void) hash64_remove((*self)->found, found->log_group);
        replica_found_release(&found->found);
        mem_free(found);
    }
    hash64_destroy(&(*self)->found);
    hash64_destroy(&(*self)->damaged);
    MEM_FREE(*self);
}

static struct found *founds_get(const struct founds *self, const struct stream *stream)
{
    return hash64_get(self->found, stream->log_group);
}

bool founds_has(const struct founds *self, const struct stream *stream)
{
    return founds_get(self, stream) != NULL;
}

bool founds_is_removed(const struct founds *self, const struct stream *stream)
{
    const struct found *found = founds_get(self, stream);
    uint32_t removed = removed_upto(self->logd, stream->log_group);
    return removed != 0 && stream->incarnation <= removed &&
           (found == NULL || !found->found.has_hard || found->found.hard.id.incarnation <= removed);
}

bool founds_is_damaged(const struct founds *self, const struct stream *stream)
{
    const struct found *found = founds_get(self, stream);
    return self->unknown > (found != NULL ? found->unknown_before : 0) ||
           hash64_get(self->damaged, stream->log_group) != NULL;
}

/* --- from the journal's visitor --- */

/* The journal shows for the first time that the stream has several replicas: collect its extents
 * here, and no longer in the stream. */
static struct found *founds_make(struct founds *self, struct stream *stream)
{
    struct found *found = founds_get(self, stream);
    if (found == NULL) {
        found = MEM_NEW(struct found);
        found->log_group = stream->log_group;
        /* the stream was not in the table */
        (void) hash64_put(self->found, stream->log_group, found);
        for (size_t i = 0; i < stream->extents.count; i++) {
            replica_found_extent(&found->found, &stream->extents.items[i]);
        }
        extents_release(&stream->extents);
    }
    return found;
}

bool founds_take_extent(struct founds *self, struct stream *stream, const struct extent *extent)
{
    bool replaces = extent->first_index <= extents_last_index(&stream->extents);
    struct found *found = replaces ? founds_make(self, stream) : founds_get(self, stream);
    if (found != NULL) {
        replica_found_extent(&found->found, extent);
    }
    return found != NULL;
}

int founds_take_hard(struct founds *self, const struct journal_entry *entry)
{
    if (removed_is_deleted(self->logd, entry->group)) {
        return 0;
    }
    struct found *found = founds_make(self, streams_get_or_make(self->logd, entry->group));
    int error = replica_found_hard(&found->found, entry);
    if (error == 0 && found->found.hard.restored && found->found.hard.commit == 0) {
        /* a new replica began here, so earlier damage does not matter */
        found->unknown_before = self->unknown;
        (void) hash64_remove(self->damaged, entry->group); /* it may not be in the set */
    }
    return error;
}

void founds_note_damage(struct founds *self, const struct journal_entry *known)
{
    if (known == NULL) {
        self->unknown++;
    } else if (known->type != JOURNAL_ENTRY || known->count == 0) {
        (void) hash64_put(self->damaged, known->group, self); /* only the key matters */
    }
    if (known != NULL && known->type == JOURNAL_HARD_STATE &&
        !removed_is_deleted(self->logd, known->group)) {
        (void) founds_make(self, streams_get_or_make(self->logd, known->group));
    }
}

/* --- when the journal is open --- */

uint64_t founds_committed(const struct founds *self, const struct stream *stream)
{
    /* The hard state is not written for each committed entry, so the database may know a later
     * committed entry. */
    uint64_t committed = replica_found_committed(&founds_get(self, stream)->found);
    return committed > stream->applied_saved ? committed : stream->applied_saved;
}

static int on_entry(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    struct stream *stream = ud;
    if (entry->index <= extents_last_index(&stream->extents) ||
        (entry->count != 0 && entry->base < extents_end_offset(&stream->extents))) {
        return 1;
    }
    extents_add(&stream->extents, entry, position, frame_bytes);
    return 0;
}

/* Give the stream the entries of the extent up to index `last`. */
static int take_part(struct found *found, struct stream *stream, struct extent extent,
                     uint64_t last)
{
    bool is_damaged = false;
    extent.last_index = extent.last_index < last ? extent.last_index : last;
    int error = cold_walk(stream->logd->journal, &extent, on_entry, stream, &is_damaged);
    if (error == 0 && extents_last_index(&stream->extents) != extent.last_index) {
        found->is_damaged = true;
        return is_damaged ? 0 : ERR_BAD_FORMAT;
    }
    return error;
}

static int on_intact(void *ud, const struct journal_entry *entry, uint64_t position,
                     uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    uint64_t *last = ud;
    *last = entry->index;
    return 0;
}

static int on_member_change(void *ud, const struct journal_entry *entry, uint64_t position,
                            uint32_t frame_bytes)
{
    (void) position;
    (void) frame_bytes;
    struct replica_hard *hard = ud;
    if (entry->kind != REPLICA_KIND_MEMBERS || entry->index <= hard->commit) {
        return 0;
    }
    hard->members_at = entry->index;
    struct span bytes = entry->payload.bytes;
    return raft_members_decode(bytes.data, bytes.size, &hard->members) != 0;
}

/* If this replica is the only member at the end of its log, the whole log is committed. Note this
 * in the hard state, and return true. */
static bool commit_alone(struct replica_found *self, struct journal *journal)
{
    struct replica_hard hard = self->hard;
    bool is_damaged = false;
    for (size_t i = 0; i < self->count && !is_damaged; i++) {
        const struct extent *extent = &self->extents[i];
        hard.commit_term = extent->term > hard.commit_term ? extent->term : hard.commit_term;
        if (extent->has_control && extent->last_index > hard.commit &&
            cold_walk(journal, extent, on_member_change, &hard, &is_damaged) != 0) {
            return false;
        }
    }
    if (is_damaged || hard.members.count != 1 || hard.members.member[0].set != RAFT_VOTER ||
        !raft_id_equal(hard.members.member[0].id, hard.id)) {
        return false;
    }
    hard.commit = replica_found_last(self);
    self->hard = hard;
    return true;
}

/* Look for damage after the saved commit index. */
static void look_for_damage(struct found *self, struct journal *journal)
{
    const struct replica_found *found = &self->found;
    self->intact = found->hard.commit;
    self->is_sent_again =
        found->has_hard &&
        replica_found_read(found, journal, self->log_group, found->hard.commit,
                           replica_found_last(found), on_intact, &self->intact) == ERR_CORRUPT &&
        !commit_alone(&self->found, journal);
}

int founds_take_extents(struct founds *self, struct stream *stream)
{
    struct found *found = founds_get(self, stream);
    found->found.applied = stream->applied_saved;
    replica_found_end(&found->found);
    look_for_damage(found, stream->logd->journal);
    uint64_t committed = founds_committed(self, stream);
    if (found->is_sent_again && committed > found->intact) {
        committed = found->intact;
    }
    int error = 0;
    for (size_t i = 0; i < found->found.count && error == 0; i++) {
        const struct extent *extent = &found->found.extents[i];
        if (extent->first_index > committed) {
            break;
        }
        error = extent->is_cut || extent->last_index > committed
                    ? take_part(found, stream, *extent, committed)
                    : extents_push(&stream->extents, extent);
    }
    if (error == 0 && !found->found.has_hard && !founds_is_damaged(self, stream)) {
        /* entries were replaced, which needs several replicas: the hard state must exist */
        error = ERR_BAD_FORMAT;
    }
    if (error != 0) {
        log_error("the journal's entries are out of order",
                  "log_group=%" PRIu64 " error=%s action=\"not started\"", stream->log_group,
                  err_name(error));
    }
    found->end_offset = extents_end_offset(&stream->extents);
    return error;
}

uint64_t founds_end_offset(const struct founds *self, const struct stream *stream)
{
    const struct found *found = founds_get(self, stream);
    return found != NULL && found->is_sent_again ? found->end_offset : stream->next_offset;
}

void founds_give_up(struct stream *stream)
{
    stream_mark_damaged(stream);
    stream_follow(stream); /* a leader without a replica would make a new, empty one */
    log_error("a replica of a stream is damaged",
              "log_group=%" PRIu64 " action=\"not used; the other nodes serve the stream\"",
              stream->log_group);
}

int founds_open(struct founds *self, struct stream *stream, bool is_damaged)
{
    struct found *found = founds_get(self, stream);
    uint32_t incarnation = found != NULL ? found->found.hard.id.incarnation : 0;
    if (incarnation == 0 || incarnation < stream->incarnation || found->is_damaged || is_damaged ||
        founds_is_damaged(self, stream)) {
        stream->incarnation = incarnation > stream->incarnation ? incarnation : stream->incarnation;
        founds_give_up(stream);
        return 0;
    }
    if (replica_found_is_new(&found->found)) {
        return 0; /* the replica begins when the catalogue names its group's founders */
    }
    int error = place_open(stream, found->found.hard.id, &found->found, NULL);
    replica_found_release(&found->found); /* now, or all extents would be in memory twice */
    if (error != 0) {
        log_error("a replica of a stream cannot be opened",
                  "log_group=%" PRIu64 " error=%s action=\"not started\"", stream->log_group,
                  err_name(error));
    }
    return error;
}
