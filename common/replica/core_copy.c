/* core_copy: copies committed entries from another member when the leader no longer has the ones
 * that this replica needs next. Owns the copied entries that are being written. Must never write a
 * copy of an entry that this replica already has: in the journal, the copy would also replace all
 * later entries, which this replica may have acknowledged. While the copy is ahead of the core's
 * log, the core takes no entries, because they would replace the copy. */
#include "common/replica/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

struct core_copy {
    struct list link;
    uint64_t wseq;
    struct journal_entry entry; /* with a reference to its payload */
};

uint64_t replica_copy_begin(struct replica *self, uint64_t applied)
{
    struct core *core = self->core;
    struct replica_hard *copied = &core->copied;
    if (!core->is_copying) {
        /* after damage, the log may end before `applied` */
        applied = applied < core->trail.last ? applied : core->trail.last;
        INVARIANT(applied >= core->trail.base);
        *copied = (struct replica_hard){.commit = applied};
        copied->commit_term = raft_trail_reads.term_at(&core->trail, applied);
        copied->members_at = raft_trail_reads.members_at(&core->trail, applied, &copied->members);
    }
    return copied->commit;
}

/* Tell the owner that this replica's own entries from this index on are void. */
static void cut_own(const struct core *self, uint64_t from)
{
    if (from <= self->trail.last) {
        self->replica->set->handlers.cut(self->replica->ud, from);
    }
}

/* Prepare for a copied entry that comes after a gap. First remove this replica's own entries that
 * are not known to be committed, because after the copy nobody could tell whether they are right.
 * No committed entry is lost: the leader has committed newer entries without this replica, so the
 * other replicas have all committed ones. Returns 0 when this is done. */
static int skip(struct core *self)
{
    if (self->copy_has_gap) {
        return 0;
    }
    if (self->trail.last != self->copied.commit || self->trail.base != self->trail.last) {
        int error = core_restart(self, &self->copied);
        if (error == 0) {
            cut_own(self, self->copied.commit + 1);
        }
        return error == 0 ? ERR_AGAIN : error;
    }
    self->copy_has_gap = true;
    return 0;
}

static int copy_write(struct core *self, const struct journal_entry *entry)
{
    const struct raft_trail_entry *last = raft_trail_at(&self->trail, self->trail.last);
    if (!self->is_copying && last != NULL && last->place == 0) {
        return ERR_AGAIN; /* own entries are still unwritten and would come after the copy */
    }
    struct core_copy *copy = MEM_NEW(struct core_copy);
    /* A new replica's first hard state voids all entries before it, so it must come first. */
    int error = self->hard.restored ? core_write_hard(self, &copy->wseq) : 0;
    error = error == 0 ? journal_append(self->replica->set->journal, entry, &copy->wseq) : error;
    if (error != 0) {
        mem_free(copy);
        return error;
    }
    if (!self->is_copying) {
        cut_own(self, entry->index);
    }
    copy->entry = *entry;
    copy->entry.payload = slice_ref(&entry->payload);
    list_push_back(&self->copies, &copy->link);
    self->is_copying = true;
    return 0;
}

/* Write the entry, or apply this replica's own entry if it is the same. */
static int copy_take(struct core *self, const struct journal_entry *entry)
{
    const struct raft_trail_entry *own = raft_trail_at(&self->trail, entry->index);
    if (own == NULL || own->term != entry->term) {
        return copy_write(self, entry);
    }
    if (own->place == 0 || !list_is_empty(&self->copies)) {
        return ERR_AGAIN; /* an entry is still being written */
    }
    self->replica->set->handlers.apply(self->replica->ud, entry, own->place, own->place_bytes);
    return 0;
}

int replica_copy(struct replica *self, const struct journal_entry *entry)
{
    struct core *core = self->core;
    struct raft_members members;
    if (core_is_busy(core)) {
        return ERR_AGAIN;
    }
    struct replica_hard *copied = &core->copied;
    bool is_config = entry->kind == REPLICA_KIND_MEMBERS;
    int error = 0;
    if (entry->index <= copied->commit) {
        return 0;
    }
    if (is_config &&
        raft_members_decode(entry->payload.bytes.data, entry->payload.bytes.size, &members) != 0) {
        return ERR_BAD_FORMAT;
    }
    if (entry->index > copied->commit + 1) {
        error = skip(core);
    }
    error = error == 0 ? copy_take(core, entry) : error;
    if (error == 0) {
        copied->commit = entry->index;
        copied->commit_term = entry->term;
        copied->members_at = is_config ? entry->index : copied->members_at;
        copied->members = is_config ? members : copied->members;
    }
    return error;
}

static void copy_free(struct core_copy *copy)
{
    list_remove(&copy->link);
    slice_release(&copy->entry.payload);
    mem_free(copy);
}

bool core_copy_done(struct core *self, const struct journal_done *done)
{
    if (list_is_empty(&self->copies)) {
        return false;
    }
    struct core_copy *copy = LIST_ENTRY(self->copies.next, struct core_copy, link);
    if (copy->wseq != done->wseq) {
        return false;
    }
    struct replica_found *found = &self->after_gap;
    if (!self->copy_has_gap) {
        self->replica->set->handlers.apply(self->replica->ud, &copy->entry, done->position,
                                           done->frame_bytes);
    } else if (found->count == 0 || !extent_add(&found->extents[found->count - 1], &copy->entry,
                                                done->position, done->frame_bytes)) {
        struct extent extent = extent_of(&copy->entry, done->position, done->frame_bytes);
        replica_found_extent(found, &extent);
    }
    copy_free(copy);
    return true;
}

void core_copy_drop(struct core *self)
{
    while (!list_is_empty(&self->copies)) {
        copy_free(LIST_ENTRY(self->copies.next, struct core_copy, link));
    }
    replica_found_release(&self->after_gap);
}

int replica_copy_end(struct replica *self, bool is_complete)
{
    struct core *core = self->core;
    if (core->must_load) {
        return 0;
    }
    if (core_is_busy(core) || !list_is_empty(&core->copies)) {
        return ERR_AGAIN;
    }
    if (core->copy_has_gap && !is_complete) { /* the copy is void: the next own entry replaces it */
        core->is_copying = false;
        core->copy_has_gap = false;
        replica_found_release(&core->after_gap);
    }
    int error = core->is_copying ? core_restart(core, &core->copied) : 0;
    return error == 0 && core->copy_has_gap ? ERR_AGAIN : error; /* see replica_copy_gap */
}

const struct replica_found *replica_copy_gap(const struct replica *self)
{
    return self->core != NULL && self->core->must_load ? &self->core->after_gap : NULL;
}

void replica_copy_resume(struct replica *self)
{
    struct core *core = self->core;
    INVARIANT(core->must_load);
    core->must_load = false;
    core->copy_has_gap = false;
    replica_found_release(&core->after_gap);
    if (core_begin(core, 0, core->hard.commit) != 0) {
        replica_set_poison(self->set);
    }
}
