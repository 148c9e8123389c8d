/* bits: see the header. */
#include "common/base/bits.h"

#include "common/base/mem.h"

void bits_add(struct bits *self, unsigned number)
{
    size_t at = number / 64;
    if (at >= self->count) {
        self->words = mem_resize(self->words, at + 1, sizeof(uint64_t));
        while (self->count <= at) {
            self->words[self->count++] = 0;
        }
    }
    self->words[at] |= UINT64_C(1) << number % 64;
}

void bits_remove(struct bits *self, unsigned number)
{
    if (number / 64 < self->count) {
        self->words[number / 64] &= ~(UINT64_C(1) << number % 64);
    }
}

bool bits_has(const struct bits *self, unsigned number)
{
    return number / 64 < self->count && (self->words[number / 64] >> number % 64 & 1) != 0;
}

int bits_next(const struct bits *self, unsigned from)
{
    uint64_t mask = UINT64_MAX << from % 64;
    for (size_t at = from / 64; at < self->count; at++, mask = UINT64_MAX) {
        if ((self->words[at] & mask) != 0) {
            return (int) at * 64 + __builtin_ctzll(self->words[at] & mask);
        }
    }
    return -1;
}

void bits_release(struct bits *self)
{
    mem_free(self->words);
    *self = (struct bits){0};
}
