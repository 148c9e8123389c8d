/* evict: see the header. Owns the batch of files that are to be evicted, and what was read for
 * them. Must never evict a record that it has not read in the store for this batch. */
#include "logd/ship/evict.h"

#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"
#include "logd/stream/disk_room.h"
#include "logd/stream/trim.h"

enum {
    /* Evict 1/16 more than needed. One object has records of many files, and is read only once for
     * a batch. */
    MORE_PARTS = 16,
    BATCH_BYTES = 1 << 30,
    REST_FILES = 100, /* after a search in vain, rest 1 ms for so many files */
    FAILED_LOOKS = 5, /* after a failure, wait for so many intervals */
};

/* Files that are evicted for the same reason. */
struct rank {
    chunks_stored_fn *stored_below;
    uint64_t most;   /* they go if all files have more bytes, */
    uint64_t target; /* until those have a little less */
    /* The files up to this one have had their turn. So an object that the store never returns does
     * not hold up the others. */
    char after[CHUNKS_NAME_BYTES];
};

struct evictor {
    struct logd *logd;
    struct store *store;
    struct proof *proof;
    struct rank first;
    struct rank last;  /* also those of trim_goes_last */
    struct rank *rank; /* of the batch */
    bool is_crowded;
    uint64_t asked_at; /* the journal's position when the sealer was last asked for room */
    uint64_t pause_until_ms;
    uint64_t rest_until_ms; /* unless the disk needs room */
    /* the batch; NULL: none */
    struct chunk_part *parts;
    size_t count;
    size_t file;         /* the first part of the file whose turn it is */
    size_t next;         /* the store has the file's parts before this one */
    bool is_asked;       /* `proof` is about the next part */
    struct hash64 *read; /* struct ranges by log group */
};

static uint64_t stored_below_of_first(void *ud, const struct uuid *id)
{
    const struct logd *logd = ud;
    const struct stream *stream = hash_get(logd->stream_ids, uuid_span(id));
    return stream != NULL && !trim_goes_last(stream) ? trim_stored_below(ud, id) : 0;
}

static void end_batch(struct evictor *self)
{
    struct ranges *read;
    for (size_t at = 0; self->read != NULL && (read = hash64_next(self->read, &at)) != NULL;) {
        ranges_destroy(&read);
    }
    hash64_destroy(&self->read);
    MEM_FREE(self->parts);
    self->is_asked = false;
}

/* Choose the next files. If there are none, begin with the oldest one again next time. */
static bool choose_files(struct evictor *self, struct rank *rank)
{
    struct logd *logd = self->logd;
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t excess = bytes > rank->most ? bytes - rank->target : 0;
    self->count = chunks_find_stored(logd->chunks, rank->stored_below, logd, rank->after,
                                     min_u64(excess, BATCH_BYTES), &self->parts);
    self->rank = rank;
    self->file = 0;
    self->next = 0;
    if (self->count == 0) {
        rank->after[0] = '\0';
    }
    return self->count != 0;
}

static void begin_batch(struct evictor *self)
{
    struct logd *logd = self->logd;
    end_batch(self);
    if (choose_files(self, &self->first) || choose_files(self, &self->last)) {
        self->read = hash64_new();
        return;
    }
    self->is_crowded = chunks_disk_bytes(logd->chunks) > self->first.most;
    self->rest_until_ms =
        self->is_crowded ? loop_now_ms(logd->loop) + chunks_files(logd->chunks) / REST_FILES : 0;
    chunks_set_crowded(logd->chunks, self->is_crowded);
    /* The sealer copies the few records that keep a file. On an idle node, nobody else calls it. */
    uint64_t position = journal_durable_upto(logd->journal);
    if (logd->needs_room || (self->is_crowded && position != self->asked_at)) {
        self->asked_at = position;
        sealer_look(logd->sealer);
    }
}

/* Does the part belong to the file whose turn it is? */
static bool is_in_file(const struct evictor *self, size_t part)
{
    return part < self->count && strcmp(self->parts[part].file, self->parts[self->file].file) == 0;
}

static void pass_file(struct evictor *self)
{
    memcpy(self->rank->after, self->parts[self->file].file, CHUNKS_NAME_BYTES);
}

static void evict_file(struct evictor *self)
{
    struct logd *logd = self->logd;
    chunks_evict(logd->chunks, &self->parts[self->file], self->next - self->file);
    for (size_t i = self->file; i < self->next; i++) {
        struct stream *stream = hash_get(logd->stream_ids, uuid_span(&self->parts[i].stream));
        if (stream != NULL) {
            stream->ship.local_below = min_u64(stream->ship.local_below, self->parts[i].first);
        }
    }
    logd_start_saving(logd); /* this also looks for heads to join */
}

static void next_file(struct evictor *self)
{
    pass_file(self);
    while (is_in_file(self, self->next)) {
        self->next++;
    }
    self->file = self->next;
    if (self->file == self->count || chunks_disk_bytes(self->logd->chunks) <= self->rank->target) {
        begin_batch(self);
    }
}

static void take_result(struct evictor *self, struct stream *stream,
                        const struct proof_result *result)
{
    struct ranges *read = hash64_get(self->read, stream->log_group);
    if (read == NULL) {
        read = ranges_new();
        (void) hash64_put(self->read, stream->log_group, read); /* it is new */
    }
    RANGE_EACH (range, result->read) {
        ranges_set(read, range.first, range.last, 0);
    }
    RANGE_EACH (range, result->gaps) {
        proof_note_missing(stream, range.first, range.last);
    }
}

/* Take the next part, or ask the store for it. */
static void step(struct evictor *self, const struct proof_result *result)
{
    struct logd *logd = self->logd;
    const struct chunk_part *part = &self->parts[self->next];
    struct stream *stream = hash_get(logd->stream_ids, uuid_span(&part->stream));
    bool was_asked = self->is_asked;
    self->is_asked = false;
    if (stream == NULL) {
        next_file(self);
        return;
    }
    if (was_asked && result->has_failed) {
        pass_file(self);
        self->pause_until_ms = loop_now_ms(logd->loop) + logd->options.ship_look_ms * FAILED_LOOKS;
        end_batch(self);
        return;
    }
    if (was_asked) {
        take_result(self, stream, result);
    }
    uint64_t first = part->first > stream->first_offset ? part->first : stream->first_offset;
    const struct ranges *read = hash64_get(self->read, stream->log_group);
    if (proof_has_kept(stream, read, first, part->last)) {
        if (!is_in_file(self, ++self->next)) {
            evict_file(self);
            next_file(self);
        }
    } else if (was_asked || proof_has_any(stream->ship.missing, first, part->last)) {
        next_file(self);
    } else {
        self->is_asked = true;
        proof_begin(self->proof, stream, first, part->last + 1, SHIP_CHECK_ALL);
    }
}

void evictor_turn(struct evictor *self)
{
    const struct proof_result *result;
    if (self->parts != NULL && !store_is_usable(self->store)) {
        evictor_forget(self);
    }
    while (self->parts != NULL && (result = proof_result(self->proof)) != NULL) {
        step(self, result);
    }
}

/* How large all files may be so that `wanted` bytes are free; UINT64_MAX: these are free. */
static uint64_t most_with_free(const struct logd *logd, uint64_t wanted)
{
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t missing = disk_room_missing(logd, wanted);
    return missing != 0 ? bytes - min_u64(bytes, missing) : UINT64_MAX;
}

void evictor_look(struct evictor *self, bool download_waits)
{
    struct logd *logd = self->logd;
    uint64_t wanted = disk_room_wanted(logd);
    uint64_t most = most_with_free(logd, wanted);
    self->last.most = most;
    self->last.target = most - min_u64(most / MORE_PARTS, wanted);
    logd->needs_room = most != UINT64_MAX;
    most = download_waits ? most_with_free(logd, 3 * wanted) : most; /* it leaves 2 * wanted */
    self->first.most = min_u64(disk_room_local(logd), most);
    self->first.target = self->first.most - self->first.most / MORE_PARTS;
    uint64_t due_ms = max_u64(self->pause_until_ms, logd->needs_room ? 0 : self->rest_until_ms);
    if (self->parts == NULL && loop_now_ms(logd->loop) >= due_ms) {
        begin_batch(self);
    } else if (logd->needs_room) {
        sealer_look(logd->sealer);
    }
}

void evictor_forget(struct evictor *self)
{
    if (self->is_asked) { /* this object may be the reason */
        pass_file(self);
    }
    proof_outdate(self->proof);
    end_batch(self);
}

bool evictor_is_crowded(const struct evictor *self)
{
    return self->is_crowded;
}

bool evictor_uses(const struct evictor *self, const struct stream *stream)
{
    return proof_uses(self->proof, stream);
}

static void evictor_on_end(void *ud)
{
    struct evictor *self = ud;
    end_batch(self);
}

struct evictor *evictor_new(struct logd *logd, struct store *store)
{
    struct evictor *self = OWNER_NEW(logd->owner, struct evictor);
    self->logd = logd;
    self->store = store;
    self->first.stored_below = stored_below_of_first;
    self->last.stored_below = trim_stored_below;
    self->proof = proof_new(logd, store);
    owner_on_end(logd->workers, evictor_on_end, self);
    return self;
}
