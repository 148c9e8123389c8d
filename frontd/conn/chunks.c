/* chunks: see the header. Owns the current chunk and up to CHUNKS_KEPT_MAX earlier ones, which are
 * reused once nothing refers to them. Must never hand out bytes that a slice refers to. */
#include "frontd/conn/chunks.h"

#include "common/base/invariant.h"
#include "common/base/mem.h"

struct chunks {
    struct payload *current; /* NULL: none yet */
    size_t used;             /* used bytes of the current chunk */
    /* ring, oldest first: the oldest chunk is the most likely one to be free */
    struct payload *kept[CHUNKS_KEPT_MAX];
    size_t kept_first;
    size_t kept_count;
};

struct chunks *chunks_new(void)
{
    return MEM_NEW(struct chunks);
}

void chunks_destroy(struct chunks **self)
{
    if (*self != NULL) {
        payload_unref(&(*self)->current);
        for (size_t i = 0; i < CHUNKS_KEPT_MAX; i++) {
            payload_unref(&(*self)->kept[i]);
        }
        MEM_FREE(*self);
    }
}

static struct payload *kept_pop(struct chunks *self)
{
    struct payload *oldest = self->kept[self->kept_first];
    self->kept[self->kept_first] = NULL;
    self->kept_first = (self->kept_first + 1) % CHUNKS_KEPT_MAX;
    self->kept_count--;
    return oldest;
}

/* Keep the full chunk for later and take a free one. */
static void chunks_turn_over(struct chunks *self)
{
    if (self->current != NULL) {
        if (self->kept_count == CHUNKS_KEPT_MAX) {
            struct payload *oldest = kept_pop(self);
            payload_unref(&oldest); /* the chunk is freed with its last reference */
        }
        self->kept[(self->kept_first + self->kept_count++) % CHUNKS_KEPT_MAX] = self->current;
        self->current = NULL;
    }
    self->used = 0;
    if (self->kept_count != 0 && payload_is_sole(self->kept[self->kept_first])) {
        self->current = kept_pop(self);
    } else {
        self->current = payload_new(CHUNKS_SIZE);
    }
}

struct payload *chunks_room(struct chunks *self, uint8_t **ret_at, size_t *ret_room)
{
    if (self->current != NULL && self->used != 0 && payload_is_sole(self->current)) {
        self->used = 0;
    }
    if (self->current == NULL || CHUNKS_SIZE - self->used < CHUNKS_ROOM_MIN) {
        chunks_turn_over(self);
    }
    if (self->current == NULL) {
        return NULL;
    }
    *ret_at = payload_data(self->current) + self->used;
    *ret_room = CHUNKS_SIZE - self->used;
    return self->current;
}

void chunks_done(struct chunks *self, size_t used)
{
    INVARIANT(used <= CHUNKS_SIZE - self->used);

    self->used = payload_is_sole(self->current) ? 0 : self->used + used;
}
