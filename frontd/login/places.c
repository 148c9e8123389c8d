/* places: see the header. Owns the lanes, none of which is empty. */
#include "frontd/login/places.h"

#include "common/base/mem.h"

struct lane {
    struct list link;
    uint64_t address;
    struct list items;
    size_t count;
};

void places_init(struct places *self)
{
    self->count = 0;
    list_init(&self->lanes);
}

static struct list *remove_item(struct places *self, struct lane *lane, struct list *item)
{
    list_remove(item);
    self->count--;
    if (--lane->count == 0) {
        list_remove(&lane->link);
        mem_free(lane);
    }
    return item;
}

static struct lane *lane_of(struct places *self, uint64_t address)
{
    LIST_EACH (struct lane, lane, &self->lanes, link) {
        if (lane->address == address) {
            return lane;
        }
    }
    struct lane *lane = MEM_NEW(struct lane);
    lane->address = address;
    list_init(&lane->items);
    list_push_back(&self->lanes, &lane->link);
    return lane;
}

struct list *places_add(struct places *self, uint64_t address, struct list *item)
{
    struct lane *own = lane_of(self, address);
    list_push_back(&own->items, item);
    own->count++;
    if (++self->count <= PLACES_MAX) {
        return NULL;
    }
    struct lane *longest = own;
    LIST_EACH (struct lane, lane, &self->lanes, link) {
        longest = lane->count > longest->count ? lane : longest;
    }
    return remove_item(self, longest, longest->items.previous);
}

struct list *places_take(struct places *self)
{
    struct lane *lane = LIST_PEEK(&self->lanes, struct lane, link);
    if (lane == NULL) {
        return NULL;
    }
    list_move_back(&self->lanes, &lane->link);
    return remove_item(self, lane, lane->items.next);
}
