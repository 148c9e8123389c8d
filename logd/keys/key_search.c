/* key_search: see the header. The summaries keep all progress, so a search can begin again at any
 * time. Must never answer while a gap or a broken summary may hide a newer record. */
#include "logd/keys/key_search.h"

#include "logd/chunk/chunks.h"
#include "logd/keys/private.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum {
    TURN_WORK = 1 << 20,
    PROBES_MAX = 512,      /* each may read a page from the disk */
    PIECE_BYTES = 4 << 20, /* a gap is read from its end, in pieces of about this size */
    SOUGHT_MS = 10000,     /* so long after a request, the reading goes on for its repetition */
};

/* The progress of a long lookup: the key has no kept record from `first` to before `end`. */
struct lookup {
    uint64_t first;
    uint64_t end;
    uint64_t until_ms;
    size_t key_size;
    uint8_t key[SUMMARY_KEY_BYTES];
};

struct step {
    const struct lookup *known; /* may be NULL */
    size_t probes;              /* that are left */
    uint64_t paused_at;         /* the offsets below it were not looked at; 0: it has not paused */
};

static struct step step_begin(const struct summaries *self, struct span key)
{
    return (struct step){.known = self->lookups != NULL ? hash_get(self->lookups, key) : NULL,
                         .probes = self->probes_max != 0 ? self->probes_max : PROBES_MAX};
}

/* Is this summary to be asked now? */
static bool step_takes(struct step *self, const struct summary *summary)
{
    if (self->known != NULL && self->known->first <= summary->first &&
        summary->end <= self->known->end) {
        return false;
    }
    if (self->probes == 0) {
        self->paused_at = summary->end;
        return false;
    }
    self->probes--;
    return true;
}

static void note_absent(struct summaries *self, struct span key, uint64_t first, uint64_t end)
{
    uint64_t now_ms = loop_now_ms(self->stream->logd->loop);
    self->lookups = self->lookups != NULL ? self->lookups : hash_new();
    struct lookup *lookup = hash_get(self->lookups, key);
    if (lookup == NULL) {
        HASH_EACH (const struct lookup, old, self->lookups) {
            if (old->until_ms <= now_ms) {
                mem_free(hash_remove(self->lookups, span_make(old->key, old->key_size)));
            }
        }
        lookup = MEM_NEW(struct lookup);
        lookup->key_size = key.size;
        memcpy(lookup->key, key.data, key.size);
        (void) hash_put(self->lookups, span_make(lookup->key, key.size), lookup); /* it is new */
    }
    lookup->first = first;
    lookup->end = end;
    lookup->until_ms = now_ms + SOUGHT_MS;
}

static struct kept kept_from(const struct stream *stream, uint64_t from)
{
    return (struct kept){max_u64(from, stream->first_offset), stream_stable_offset(stream),
                         removal_hidden(stream)};
}

/* Look for the key from the end backwards. With `gap`, stop at the first gap that has kept records,
 * and set it. No record has the empty key. */
static uint64_t look_back(struct summaries *self, struct span key, const struct kept *kept,
                          struct step *step, struct range *gap)
{
    uint64_t hash = summary_hash(key);
    uint64_t offset = draft_newest(&self->draft, key, kept);
    uint64_t end = self->draft.first != 0 ? min_u64(self->draft.first, kept->end) : kept->end;
    for (size_t i = self->count; offset == 0 && end > kept->first && step->paused_at == 0; i--) {
        struct summary *summary = i != 0 ? &self->items[i - 1]->summary : NULL;
        uint64_t first = summary != NULL ? max_u64(summary->end, kept->first) : kept->first;
        if (gap != NULL && first < end && offset_set_skip(kept->removed, first) < end) {
            *gap = (struct range){.first = first, .last = end - 1};
            break;
        }
        if (summary == NULL || summary->end <= kept->first) {
            break;
        }
        if (key.size != 0 && summary->first < kept->end && step_takes(step, summary) &&
            summary_may_have(summary, hash)) {
            offset = summary_newest(summary, key, kept);
        }
        end = min_u64(end, summary->first);
    }
    return offset;
}

/* Read a part of the gap's last piece. ERR_CORRUPT: it ends with damaged records, now in *gap. */
static int fill_end(struct summaries *self, struct range *gap)
{
    struct stream *stream = self->stream;
    uint64_t end = gap->last + 1;
    uint64_t newest = offset_set_skip(removal_hidden(stream), removal_newest(stream, end, 1));
    uint64_t average = trim_live_bytes(stream) / (removal_kept(stream, 0, UINT64_MAX) + 1) + 1;
    uint64_t from = max_u64(gap->first, removal_newest(stream, end, PIECE_BYTES / average + 1));
    const struct chunk_place *place = chunks_find(stream->logd->chunks, &stream->id, newest);
    /* A piece never reaches into an older chunk, which only the object store may have. */
    uint64_t border = place != NULL ? place->first : chunks_end(stream->logd->chunks, &stream->id);
    from = border <= newest ? max_u64(from, border) : from;
    int error;
    do {
        gap->first = offset_set_skip(removal_hidden(stream), from);
        error = summaries_fill(self, gap->first, end, &self->work, &gap->last);
        from = gap->last + 1;
    } while (error == ERR_CORRUPT && from <= newest);
    return error;
}

bool key_search_may_work(const struct stream *stream)
{
    return stream->summaries->work < TURN_WORK;
}

int key_search_pause(struct stream *stream, uint64_t work)
{
    stream->summaries->work += work;
    stream->has_fresh = true;
    logd_mark_dirty(stream->logd, stream);
    return ERR_OVERLOADED;
}

static int seek(struct summaries *self, struct span key, uint64_t from, uint64_t *ret_offset,
                struct range *gap)
{
    struct kept kept = kept_from(self->stream, from);
    for (;;) {
        *gap = (struct range){0};
        struct step step = step_begin(self, key);
        uint64_t offset = look_back(self, key, &kept, &step, gap);
        if (summaries_drop_broken(self)) {
            continue;
        }
        if (step.paused_at != 0) {
            note_absent(self, key, step.paused_at, kept.end);
        } else if (gap->first == 0) {
            *ret_offset = offset;
            return 0;
        }
        if (step.paused_at != 0 || !key_search_may_work(self->stream)) {
            return key_search_pause(self->stream, 0);
        }
        int error = fill_end(self, gap);
        if (error == ERR_CORRUPT && key.size == 0) {
            kept.end = gap->first;
        } else if (error != 0) { /* after ERR_AGAIN the stream is woken */
            return error == ERR_CORRUPT || error == ERR_QUOTA ? error : ERR_OVERLOADED;
        }
    }
}

int key_search_newest(struct stream *stream, struct span key, uint64_t from, uint64_t *ret_offset,
                      struct range *ret_damaged)
{
    struct summaries *self = summaries_of(stream);
    uint8_t room[SUMMARY_KEY_BYTES];
    key = summary_fold(key, room);
    self->is_asked = true;
    int error = seek(self, key, from, ret_offset, ret_damaged);
    if (error == ERR_OVERLOADED) {
        buf_set(&self->sought, key);
        self->sought_from = from;
        self->sought_until_ms = loop_now_ms(stream->logd->loop) + SOUGHT_MS;
    } else if (error == ERR_QUOTA) {
        summaries_note_refusal(self);
    }
    return error;
}

int key_search_prepare(struct stream *stream, uint64_t from)
{
    struct range damaged;
    uint64_t offset;
    return key_search_newest(stream, span_of(""), from, &offset, &damaged);
}

uint64_t key_search_between(struct stream *stream, struct span key, uint64_t from, uint64_t end)
{
    struct kept kept = kept_from(stream, from);
    kept.end = min_u64(kept.end, end);
    return look_back(stream->summaries, key, &kept, &(struct step){.probes = SIZE_MAX}, NULL);
}

void key_search_turn(struct stream *stream)
{
    struct summaries *self = stream->summaries;
    struct range damaged;
    uint64_t offset;
    if (self == NULL) {
        return;
    }
    self->work = 0;
    if (loop_now_ms(stream->logd->loop) >= self->sought_until_ms || !stream_leads(stream) ||
        stream_is_gone(stream) ||
        seek(summaries_of(stream), buf_span(&self->sought), self->sought_from, &offset, &damaged) !=
            ERR_OVERLOADED) {
        self->sought_until_ms = 0;
    }
}
