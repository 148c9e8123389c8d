/* numbers: see the header. The numbers of the nodes that were removed last are kept, because routes
 * and open requests may still have them. */
#include "common/bus/numbers.h"

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/bus/nodes.h"
#include "common/bus/presence.h"

enum { REMOVED_KEPT = 32 };

void numbers_clear(struct numbers *self)
{
    hash64_destroy(&self->by_name);
    mem_free(self->names);
    *self = (struct numbers){0};
}

int numbers_find(const struct numbers *self, uint32_t name)
{
    if (name_node(name) == 0) {
        return (int) name;
    }
    const void *number = self->by_name != NULL ? hash64_get(self->by_name, name) : NULL;
    return number != NULL ? (int) (uintptr_t) number : -1;
}

int numbers_get(struct numbers *self, uint32_t name)
{
    int known = numbers_find(self, name);
    uintptr_t at = 0;
    if (known >= 0) {
        return known;
    }
    while (at < self->count && self->names[at] != 0) {
        at++;
    }
    if (NUMBERS_REMOTE + at == NUMBERS_MAX) {
        return -1;
    }
    if (at == self->count) {
        self->names = mem_resize(self->names, ++self->count, sizeof(self->names[0]));
    }
    self->names[at] = name;
    self->by_name = self->by_name != NULL ? self->by_name : hash64_new();
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the value is a number; the name is new */
    (void) hash64_put(self->by_name, name, (void *) (NUMBERS_REMOTE + at));
    return (int) (NUMBERS_REMOTE + at);
}

uint32_t numbers_name(const struct numbers *self, unsigned number)
{
    return numbers_is_remote(self, number) ? self->names[number - NUMBERS_REMOTE] : number;
}

int numbers_find_removed(const struct numbers *self, const struct bus *bus)
{
    unsigned removed = 0;
    unsigned oldest = 0;
    for (unsigned at = 0; at < self->count; at++) {
        uint32_t name = self->names[at];
        if (name != 0 && bus_next_node(bus, name_node(name) - 1) != name_node(name)) {
            oldest = removed++ == 0 || name < self->names[oldest] ? at : oldest;
        }
    }
    return removed > REMOVED_KEPT ? (int) (NUMBERS_REMOTE + oldest) : -1;
}

void numbers_release(struct numbers *self, unsigned number)
{
    (void) hash64_remove(self->by_name, numbers_name(self, number)); /* the value is `number` */
    self->names[number - NUMBERS_REMOTE] = 0;
}

int numbers_of_link(struct numbers *self, const char *kind, const struct bus_link *link)
{
    int instance = presence_instance(kind, bus_link_name(link));
    return instance < 0 ? -1
                        : numbers_get(self, name_make(bus_link_node(link), (unsigned) instance));
}
