/* timer_table: see the header. Stored names depend on this file: they must never change. */
#include "common/gateways/timer_table.h"

#include <string.h>

#include "common/gateways/kafka_topic.h"

struct span timer_table_name(struct span stream, char room[NAME_SIZE_MAX])
{
    const struct span suffix = span_of(TIMER_TABLE_SUFFIX);
    struct span first;
    if (stream.size == 0 || stream.size + suffix.size > NAME_SIZE_MAX) {
        return span_of("");
    }
    (void) kafka_partition_of(stream, &first); /* its number is copied as text */
    memcpy(room, first.data, first.size);
    memcpy(room + first.size, suffix.data, suffix.size);
    memcpy(room + first.size + suffix.size, stream.data + first.size, stream.size - first.size);
    struct span name = span_make(room, stream.size + suffix.size);
    return name_check(name) == NULL ? name : span_of("");
}

struct span timer_table_target(struct span table, char room[NAME_SIZE_MAX])
{
    struct span first;
    if (table.size > NAME_SIZE_MAX || !timer_table_may_be(table)) {
        return span_of("");
    }
    (void) kafka_partition_of(table, &first); /* its number is copied as text */
    size_t size = first.size - span_of(TIMER_TABLE_SUFFIX).size;
    memcpy(room, first.data, size);
    memcpy(room + size, table.data + first.size, table.size - first.size);
    struct span target = span_make(room, size + table.size - first.size);
    char again[NAME_SIZE_MAX]; /* "jobs._p3._timers" belongs to no stream */
    return span_equal(timer_table_name(target, again), table) ? target : span_of("");
}

bool timer_table_may_be(struct span stream)
{
    const size_t size = strlen(TIMER_TABLE_SUFFIX);
    struct span first;
    (void) kafka_partition_of(stream, &first); /* any partition */
    return first.size > size && span_is(span_after(first, first.size - size), TIMER_TABLE_SUFFIX);
}
