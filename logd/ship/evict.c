/* evict: see the header. Owns the batch of files that are to be evicted, and what was read for
 * them. Must never evict a record that it has not read in the store for this batch. */
#include "logd/ship/evict.h"

#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum {
    /* Evict 1/16 more than needed. One object has records of many files, and is read only once for
     * a batch. */
    MORE_PARTS = 16,
    BATCH_BYTES = 1 << 30,
    REST_FILES = 100, /* after a search in vain, rest 1 ms for so many files */
    FAILED_LOOKS = 5, /* after a failure, wait for so many intervals */
};

struct evictor {
    struct logd *logd;
    struct store *store;
    struct proof *proof;
    uint64_t most;   /* bytes that the files may have */
    uint64_t target; /* a little less */
    bool is_crowded;
    uint64_t asked_at; /* the journal's position when the sealer was last asked for room */
    uint64_t pause_until_ms;
    uint64_t rest_until_ms; /* unless the disk needs room */
    /* The files up to this one have had their turn. So an object that the store never returns does
     * not hold up the others. */
    char after[CHUNKS_NAME_BYTES];
    /* the batch; NULL: none */
    struct chunk_part *parts;
    size_t count;
    size_t file;         /* the first part of the file whose turn it is */
    size_t next;         /* the store has the file's parts before this one */
    bool is_asked;       /* `proof` is about the next part */
    struct hash64 *read; /* struct ranges by log group */
};

/* How many bytes are missing until the disk has enough room for publishers and for a new journal
 * file. */
static uint64_t missing_bytes(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    uint64_t wanted = chunks_reserve(logd->chunks) + journal->disk_free_min + journal->file_bytes;
    uint64_t free_bytes = 0;
    int error = fs_free_bytes(logd->dir_fd, &free_bytes);
    return error == 0 && free_bytes < wanted ? wanted - free_bytes : 0;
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
static void begin_batch(struct evictor *self)
{
    struct logd *logd = self->logd;
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t excess = bytes > self->most ? bytes - self->target : 0;
    end_batch(self);
    self->count = chunks_find_stored(logd->chunks, trim_stored_below, logd, self->after,
                                     excess < BATCH_BYTES ? excess : BATCH_BYTES, &self->parts);
    self->file = 0;
    self->next = 0;
    if (self->count != 0) {
        self->read = hash64_new();
        return;
    }
    self->after[0] = '\0';
    self->is_crowded = bytes > self->most;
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

static void next_file(struct evictor *self)
{
    memcpy(self->after, self->parts[self->file].file, sizeof(self->after));
    while (is_in_file(self, self->next)) {
        self->next++;
    }
    self->file = self->next;
    if (self->file == self->count || chunks_disk_bytes(self->logd->chunks) <= self->target) {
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
        memcpy(self->after, part->file, sizeof(self->after));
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
            chunks_evict(logd->chunks, &self->parts[self->file], self->next - self->file);
            logd_start_saving(logd); /* this also looks for heads to join */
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

void evictor_look(struct evictor *self)
{
    struct logd *logd = self->logd;
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t missing = missing_bytes(logd);
    uint64_t left = bytes > missing ? bytes - missing : 0;
    uint64_t most = logd->options.local_bytes;
    most = most != 0 ? most : fs_total_bytes(logd->options.data_dir) / 2;
    self->most = most < left ? most : left;
    self->target = self->most - self->most / MORE_PARTS;
    logd->needs_room = missing != 0;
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
        memcpy(self->after, self->parts[self->file].file, sizeof(self->after));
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
    self->proof = proof_new(logd, store);
    owner_on_end(logd->workers, evictor_on_end, self);
    return self;
}
