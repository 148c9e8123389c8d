/* numbers: see the header. In a cluster of several nodes, each node has at most NUMBERS_OWN_MAX
 * instances, so higher numbers belong to other nodes. */
#include "common/bus/numbers.h"

#include "common/bus/nodes.h"
#include "common/bus/presence.h"

int numbers_find(const struct numbers *self, uint32_t name)
{
    if (name_node(name) == 0) {
        return self->names[name] == 0 ? (int) name : -1;
    }
    int number = NUMBERS_MAX - 1;
    while (number >= 0 && self->names[number] != name) {
        number--;
    }
    return number;
}

int numbers_get(struct numbers *self, uint32_t name)
{
    int number = numbers_find(self, name);
    if (number >= 0 || name_node(name) == 0) {
        return number;
    }
    number = NUMBERS_MAX - 1;
    while (number >= NUMBERS_OWN_MAX && self->names[number] != 0) {
        number--;
    }
    if (number < NUMBERS_OWN_MAX) {
        return -1;
    }
    self->names[number] = name;
    return number;
}

uint32_t numbers_name(const struct numbers *self, unsigned number)
{
    return self->names[number] != 0 ? self->names[number] : number;
}

int numbers_find_removed(const struct numbers *self, const struct bus *bus)
{
    unsigned free_count = 0;
    int oldest = -1;
    for (int number = NUMBERS_OWN_MAX; number < NUMBERS_MAX; number++) {
        uint32_t name = self->names[number];
        free_count += name == 0;
        if (name != 0 && bus_next_node(bus, name_node(name) - 1) != name_node(name) &&
            (oldest < 0 || name < self->names[oldest])) {
            oldest = number;
        }
    }
    return free_count < NUMBERS_OWN_MAX ? oldest : -1;
}

void numbers_release(struct numbers *self, unsigned number)
{
    self->names[number] = 0;
}

int numbers_of_link(struct numbers *self, const char *kind, const struct bus_link *link)
{
    int instance = presence_instance(kind, bus_link_name(link));
    return instance < 0 ? -1
                        : numbers_get(self, name_make(bus_link_node(link), (unsigned) instance));
}
