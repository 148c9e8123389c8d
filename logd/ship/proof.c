/* proof: see the header. Owns a page of the list of a stream's objects, and the result. Must never
 * count an object for records that a reader would not take from it (chunk/shipped.h). */
#include "logd/ship/proof.h"

#include <openssl/crypto.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/tier.view.h"
#include "logd/ship/keys.h"
#include "logd/stream/body.h"

enum {
    LIST_MAX = 1000,
    READ_LIST_MAX = 100, /* if all objects are read */
    NEWEST_OBJECTS = 16, /* SHIP_CHECK_NEWEST reads at most so many, */
    NEWEST_BYTES = 32 << 20,
};

struct listed {
    struct chunk_object object;
    uint64_t bytes;
};

struct proof {
    struct store *store;
    bool is_busy;
    struct proof_result result;
    const struct stream *stream;
    enum ship_check depth;
    bool seeks_blanks;
    /* a restored stream has objects in several folders; this one is being listed: */
    struct uuid folder;
    uint64_t folder_first;
    uint64_t folder_end;
    char after[CHUNK_OBJECT_NAME_BYTES];
    bool has_more;
    struct listed *page; /* LIST_MAX */
    size_t count;
    size_t next;
    size_t newest;        /* the objects from this one on are read */
    bool has_blanks;      /* the header of the next object says so */
    bool is_rereading;    /* the next object seemed damaged, */
    uint32_t damaged_crc; /* with this content */
};

bool proof_has_any(const struct ranges *set, uint64_t first, uint64_t last)
{
    struct range range;
    return set != NULL && ranges_find_from(set, first, &range) && range.first <= last;
}

bool proof_has_kept(const struct stream *stream, const struct ranges *set, uint64_t first,
                    uint64_t last)
{
    struct range range;
    while ((first = offset_set_skip(&stream->removal.removed, first)) <= last && set != NULL &&
           ranges_find(set, first, &range)) {
        first = range.last + 1;
    }
    return first > last;
}

void proof_drop_removed(const struct stream *stream, struct ranges *set)
{
    const struct offset_set *removed = &stream->removal.removed;
    struct range range = {0};
    while (removed->total != 0 && ranges_find_from(set, range.last + 1, &range)) {
        uint64_t end = range.last + 1;
        uint64_t kept = end - range.first - offset_set_count(removed, range.first, end);
        (void) ranges_clear_range(set, range.first, range.last); /* any number */
        if (kept != 0) {
            ranges_set(set, offset_set_skip(removed, range.first),
                       offset_set_pass(removed, range.first, kept - 1), 0);
        }
    }
}

void proof_note_missing(struct stream *stream, uint64_t first, uint64_t last)
{
    struct ship_state *ship = &stream->ship;
    if (!proof_has_kept(stream, ship->missing, first, last)) {
        ship->missing = ship->missing != NULL ? ship->missing : ranges_new();
        ranges_set(ship->missing, first, last, 0);
        ship->is_checking = true;
        ship->check_after_ms = 1;
        ship->check_pause_ms = 0;
    }
}

bool proof_seeks_blanks(const struct stream *stream)
{
    return stream->ship.checked_repairs != stream->repairs && stream_may_upload(stream);
}

/* --- the size in a name: 32 random bits, 16 for the size, and 16 that show this form --- */

static uint64_t append_digest(uint64_t bits, uint64_t of)
{
    uint8_t bytes[sizeof(of)];
    bytes_put_u64(bytes, of);
    return bits << 16 | (crc32c_extend(0, span_make(bytes, sizeof(bytes))) & UINT16_MAX);
}

static uint64_t random_with_size(uint32_t random, uint64_t object_bytes)
{
    uint64_t bits = append_digest(random, object_bytes);
    return append_digest(bits, bits);
}

uint64_t proof_random(uint64_t object_bytes)
{
    return random_with_size((uint32_t) entropy_u64(), object_bytes);
}

/* The names of earlier releases say nothing about the size. */
static bool has_wrong_size(const struct listed *self)
{
    uint64_t random = self->object.random;
    bool has_size = random == append_digest(random >> 16, random >> 16);
    return self->bytes < CHUNK_HEADER_BYTES ||
           (has_size && random != random_with_size((uint32_t) (random >> 32), self->bytes));
}

/* --- one object --- */

static uint64_t mark_end(const struct shipped *shipped, size_t i)
{
    return i + 1 < shipped->count ? shipped->marks[i + 1].from : shipped->end;
}

/* Which of its records would a reader take from this object? Returns false if none. */
static bool find_valid(const struct proof *self, const struct chunk_object *object,
                       struct range *ret_valid)
{
    const struct shipped *shipped = &self->stream->shipped;
    for (size_t i = 0; i < shipped->count; i++) {
        const struct shipped_mark *mark = &shipped->marks[i];
        uint64_t last = mark_end(shipped, i) - 1;
        *ret_valid =
            (struct range){.first = mark->from > object->first ? mark->from : object->first,
                           .last = last < object->last ? last : object->last};
        if (mark->mark == object->mark && uuid_equal(&mark->stream, &object->stream) &&
            ret_valid->first <= ret_valid->last) {
            return true;
        }
    }
    return false;
}

/* Add the valid offsets of an intact block to the set, except blanks for kept records. Returns 0;
 * ERR_INCOMPLETE if it has such blanks; or an error of chunk_read. */
static int read_block(const struct stream *stream, const struct chunk *chunk,
                      const struct chunk_block *block, struct span stored,
                      const struct range *valid, struct ranges *intact)
{
    LOCAL_BUF(content);
    struct chunk_records records;
    struct chunk_batch batch;
    uint64_t first = max_u64(block->first, valid->first);
    uint64_t end = min_u64(block->first + block->records, valid->last + 1);
    int result = 0;
    if (first >= end) {
        return 0;
    }
    ranges_set(intact, first, end - 1, 0);
    if (!chunk->has_blanks || stream_has_removed(stream, first, end)) {
        return 0;
    }
    int error = chunk_read_stored(chunk, block, stored, &content, &records);
    while (error >= 0 && (error = chunk_batch_next(&records, &batch)) == 1) {
        uint64_t from = max_u64(batch.base, first);
        uint64_t before = min_u64(batch.base + batch.count, end);
        if (batch.batch.size == 0 && from < before && !stream_has_removed(stream, from, before)) {
            (void) ranges_clear_range(intact, from, before - 1); /* all of them */
            result = ERR_INCOMPLETE;
        }
    }
    if (error != 0) {
        (void) ranges_clear_range(intact, first, end - 1); /* any number */
    }
    return error != 0 ? error : result;
}

/* The same for all blocks. The key protects the head, which has their checksums. Returns 0;
 * ERR_INCOMPLETE: the object is hollow; ERR_CORRUPT: it is damaged, or is another one; or another
 * error, if that cannot be said. */
static int read_blocks(const struct proof *self, const struct chunk_object *object,
                       const struct range *valid, struct span content, struct ranges *intact)
{
    uint8_t key[CHUNK_KEY_BYTES];
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    if (keys_open(self->store, self->stream, key) != 0) {
        return ERR_DENIED;
    }
    int error = chunk_open(&chunk, content, key);
    OPENSSL_cleanse(key, sizeof(key));
    bool is_named = error == 0 && uuid_equal(&chunk.stream, &object->stream) &&
                    chunk.first == object->first && chunk.last == object->last;
    bool is_intact = is_named;
    int result = 0;
    while (is_named && error != ERR_NO_MEMORY && chunk_block_next(&chunk, &block)) {
        bool is_whole = content.size >= (uint64_t) block.position + block.bytes;
        struct span stored =
            is_whole ? span_make(content.data + block.position, block.bytes) : content;
        error = is_whole && crc32c_extend(0, stored) == block.crc
                    ? read_block(self->stream, &chunk, &block, stored, valid, intact)
                    : ERR_CORRUPT;
        result = error == ERR_INCOMPLETE ? error : result;
        is_intact = is_intact && (error == 0 || error == ERR_INCOMPLETE);
    }
    chunk_close(&chunk);
    return error == ERR_NO_MEMORY ? error : is_intact ? result : ERR_CORRUPT;
}

/* An object may be damaged on its way. So it counts as damaged only if the same bytes come twice.
 * Returns ERR_CORRUPT then; ERR_AGAIN: read it again. */
static int confirm_damage(struct proof *self, struct span content)
{
    uint32_t before = self->damaged_crc;
    self->damaged_crc = crc32c_extend(0, content);
    if (!self->is_rereading) {
        return ERR_AGAIN;
    }
    return self->damaged_crc == before ? ERR_CORRUPT : ERR_TIER_UNAVAILABLE;
}

static int take_object(struct proof *self, const struct chunk_object *object, struct span content)
{
    struct proof_result *result = &self->result;
    struct range valid;
    if (!find_valid(self, object, &valid)) {
        return 0; /* its records were removed meanwhile */
    }
    struct ranges *intact = ranges_new();
    int error = read_blocks(self, object, &valid, content, intact);
    error = error == ERR_CORRUPT ? confirm_damage(self, content) : error;
    RANGE_EACH (range, intact) {
        ranges_set(error == 0 ? result->read : result->readable, range.first, range.last, 0);
        if (error == 0) {
            (void) ranges_clear_range(result->gaps, range.first, range.last); /* any number */
        }
    }
    ranges_destroy(&intact);
    if (error == ERR_CORRUPT) {
        buf_append(&result->damaged, span_make(object, sizeof(*object)));
    } else if (error == ERR_INCOMPLETE) {
        struct hollow_object hollow = {*object, valid};
        buf_append(&result->hollow, span_make(&hollow, sizeof(hollow)));
    }
    return error == ERR_CORRUPT || error == ERR_INCOMPLETE ? 0 : error;
}

/* --- all objects --- */

static void go_on(struct proof *self);

static void end(struct proof *self, int error)
{
    self->is_busy = false;
    self->result.has_failed = self->result.has_failed || error != 0;
    /* the stream may have removed records meanwhile */
    (void) ranges_clear_range(self->result.gaps, 0, self->stream->first_offset - 1);
    proof_drop_removed(self->stream, self->result.gaps);
}

static bool is_doubted(const struct proof *self, const struct listed *listed,
                       const struct range *valid)
{
    return has_wrong_size(listed) ||
           proof_has_any(self->stream->ship.missing, valid->first, valid->last);
}

static void on_object(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct proof *self = ud;
    const struct listed *listed = &self->page[self->next];
    bool is_unsure = false;
    struct range valid;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 || error == ERR_TOO_LARGE) {
        struct span content = error == 0 ? reply->body.bytes : (struct span){0};
        error = take_object(self, &listed->object, content);
        is_unsure = error == ERR_AGAIN;
    } else if (store_has_refused(self->store, error) && self->depth != SHIP_CHECK_ALL &&
               find_valid(self, &listed->object, &valid) && !is_doubted(self, listed, &valid)) {
        /* it is not lost, so it counts by its name, as older ones do */
        (void) ranges_clear_range(self->result.gaps, valid.first, valid.last); /* any number */
        error = 0;
    }
    self->has_blanks = false;
    self->is_rereading = is_unsure;
    self->next += !is_unsure;
    /* A list may be out of date. During an erasure, it may also lack the object's successor. */
    const struct cluster_erasures *erasures = &self->stream->logd->mode.erasures;
    if (error != 0 && !is_unsure &&
        (error != ERR_NOT_FOUND || erasures->done != erasures->newest)) {
        end(self, error);
    } else {
        go_on(self);
    }
}

/* Without blanks, the object counts by its name. */
static void on_header(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct proof *self = ud;
    struct range valid;
    if (outcome != BUS_OK || reply->status != 0) {
        on_object(self, outcome, reply);
        return;
    }
    self->has_blanks = chunk_may_have_blanks(reply->body.bytes);
    if (!self->has_blanks && find_valid(self, &self->page[self->next++].object, &valid)) {
        (void) ranges_clear_range(self->result.gaps, valid.first, valid.last); /* any number */
    }
    go_on(self);
}

static size_t find_newest(const struct proof *self)
{
    size_t first = self->count;
    uint64_t bytes = 0;
    while (self->depth == SHIP_CHECK_NEWEST && !self->has_more && first > 0 &&
           self->count - first < NEWEST_OBJECTS &&
           bytes + self->page[first - 1].bytes <= NEWEST_BYTES) {
        bytes += self->page[--first].bytes;
    }
    return first;
}

static void on_page(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct proof *self = ud;
    if (outcome != BUS_OK || reply->status != 0) {
        end(self, ERR_TIER_UNAVAILABLE);
        return;
    }
    self->count = 0;
    self->next = 0;
    struct tier_list_ok_view page = tier_list_ok_view(reply->meta);
    self->has_more = page.more;
    VIEW_EACH (tier_object, item, page.objects) {
        if (self->count < LIST_MAX) {
            struct listed *listed = &self->page[self->count];
            listed->bytes = item.size;
            self->count += str_copy(self->after, sizeof(self->after), item.name) == 0 &&
                           chunk_object_parse(item.name, &listed->object) == 0;
        }
    }
    self->newest = find_newest(self);
    go_on(self);
}

/* Take objects by their names, up to one that has to be read, or whose header has. Returns false at
 * the page's end. */
static bool find_unsure(struct proof *self, bool *ret_only_header)
{
    for (; self->next < self->count; self->next++) {
        const struct listed *listed = &self->page[self->next];
        struct range valid;
        if (!find_valid(self, &listed->object, &valid)) {
            continue;
        }
        if (self->depth == SHIP_CHECK_ALL) {
            if (proof_has_any(self->result.gaps, valid.first, valid.last)) {
                return true;
            }
        } else if (self->next >= self->newest || is_doubted(self, listed, &valid)) {
            return true;
        } else if (self->seeks_blanks) {
            *ret_only_header = true;
            return true;
        } else {
            (void) ranges_clear_range(self->result.gaps, valid.first, valid.last); /* any number */
        }
    }
    return false;
}

/* Go to the folder with the next records that were not found. Returns false if there are none. */
static bool next_folder(struct proof *self)
{
    const struct shipped *shipped = &self->stream->shipped;
    struct range gap;
    uint64_t from = self->folder_end;
    from = from > self->stream->first_offset ? from : self->stream->first_offset;
    if (!ranges_find_from(self->result.gaps, from, &gap)) {
        return false;
    }
    self->folder_first = gap.first > from ? gap.first : from;
    const struct shipped_mark *mark = shipped_find(shipped, self->folder_first);
    if (mark == NULL) {
        return false;
    }
    size_t i = (size_t) (mark - shipped->marks);
    while (i + 1 < shipped->count && (shipped->marks[i + 1].mark == 0 ||
                                      uuid_equal(&shipped->marks[i + 1].stream, &mark->stream))) {
        i++;
    }
    self->folder = mark->stream;
    self->folder_end = mark_end(shipped, i);
    chunk_object_before(&self->folder, self->folder_first, self->after);
    return true;
}

static void go_on(struct proof *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    bool reads_all = self->depth == SHIP_CHECK_ALL;
    bool only_header = false;
    int error = 0;
    if (self->result.has_failed) {
        error = ERR_TIER_UNAVAILABLE;
    } else if (self->is_rereading || self->has_blanks || find_unsure(self, &only_header)) {
        chunk_object_name(&self->page[self->next].object, name);
        error = only_header ? store_get(self->store, name, 0, CHUNK_HEADER_BYTES, on_header, self)
                            : store_get(self->store, name, 0, 0, on_object, self);
    } else if ((self->has_more &&
                (!reads_all ||
                 proof_has_any(self->result.gaps, self->folder_first, self->folder_end - 1))) ||
               next_folder(self)) {
        chunk_object_folder(&self->folder, name);
        error = store_list(self->store, name, self->after, reads_all ? READ_LIST_MAX : LIST_MAX,
                           on_page, self);
    } else {
        end(self, 0);
    }
    if (error != 0) {
        end(self, error);
    }
}

void proof_begin(struct proof *self, const struct stream *stream, uint64_t first, uint64_t end,
                 enum ship_check depth)
{
    struct proof_result *result = &self->result;
    const struct shipped *shipped = &stream->shipped;
    result->has_failed = false;
    ranges_clear(result->gaps);
    ranges_clear(result->read);
    ranges_clear(result->readable);
    buf_reset(&result->damaged);
    buf_reset(&result->hollow);
    for (size_t i = 0; i < shipped->count; i++) {
        uint64_t from = shipped->marks[i].from > first ? shipped->marks[i].from : first;
        uint64_t before = mark_end(shipped, i) < end ? mark_end(shipped, i) : end;
        if (shipped->marks[i].mark != 0 && from < before) {
            ranges_set(result->gaps, from, before - 1, 0);
        }
    }
    self->is_busy = true;
    self->is_rereading = false;
    self->has_blanks = false;
    self->seeks_blanks = proof_seeks_blanks(stream);
    self->stream = stream;
    self->depth = depth;
    self->folder_end = 0;
    self->has_more = false;
    self->count = 0;
    self->next = 0;
    go_on(self);
}

const struct proof_result *proof_result(const struct proof *self)
{
    return self->is_busy ? NULL : &self->result;
}

bool proof_uses(const struct proof *self, const struct stream *stream)
{
    return self->is_busy && self->stream == stream;
}

void proof_outdate(struct proof *self)
{
    self->result.has_failed = true;
}

static void proof_on_end(void *ud)
{
    struct proof *self = ud;
    ranges_destroy(&self->result.gaps);
    ranges_destroy(&self->result.read);
    ranges_destroy(&self->result.readable);
    buf_release(&self->result.damaged);
    buf_release(&self->result.hollow);
    mem_free(self->page);
}

struct proof *proof_new(struct logd *logd, struct store *store)
{
    struct proof *self = OWNER_NEW(logd->owner, struct proof);
    self->store = store;
    self->page = MEM_NEW_ARRAY(LIST_MAX, struct listed);
    self->result =
        (struct proof_result){.gaps = ranges_new(), .read = ranges_new(), .readable = ranges_new()};
    owner_on_end(logd->workers, proof_on_end, self);
    return self;
}
