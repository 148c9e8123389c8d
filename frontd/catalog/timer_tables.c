/* timer_tables: see the header. Owns nothing. Must never take a stream for a table because of its
 * name. */
#include "frontd/catalog/timer_tables.h"

#include "common/base/hint.h"
#include "common/gateways/kafka_topic.h"
#include "common/gateways/timer_table.h"
#include "common/wire/client.view.h"

const struct catalog_stream *timer_tables_find(const struct catalog *catalog,
                                               const struct catalog_stream *stream)
{
    char room[NAME_SIZE_MAX];
    const struct catalog_stream *table =
        catalog_find_stream(catalog, stream->namespace_, timer_table_name(stream->name, room));
    return table != NULL && span_equal(timer_tables_target(table), stream->name) ? table : NULL;
}

struct span timer_tables_target(const struct catalog_stream *table)
{
    return timer_table_may_be(table->name) ? stream_spec_view(table->spec).timers_of : span_of("");
}

const struct catalog_stream *timer_tables_target_by_name(const struct catalog *catalog,
                                                         struct span namespace_, struct span name)
{
    char room[NAME_SIZE_MAX];
    struct span target = timer_table_target(name, room);
    return target.size != 0 ? catalog_find_stream(catalog, namespace_, target) : NULL;
}

struct span timer_tables_given_name(const struct batch_record *record)
{
    return timer_view(record->timer).has_change ? span_of("") : record->key;
}

const char *timer_tables_explain(const struct catalog_stream *stream, struct buf *out)
{
    struct span topic;
    bool is_partition = kafka_partition_of(stream->name, &topic) != 0 ||
                        stream_spec_view(stream->spec).partitions > 1;
    if (timer_tables_target(stream).size != 0) {
        buf_append_text(out, "this is a table of timers: name its stream, ");
        buf_append(out, timer_tables_target(stream));
    } else if (stream_spec_view(stream->spec).timers) {
        buf_append_text(out, "the stream's timers are not copied or restored yet");
    } else {
        buf_printf(out, "the stream has no timers: turn them on with `%s`",
                   HINT("adminctl stream set %.*s --timers %-s", (int) topic.size,
                        (const char *) topic.data, is_partition ? "--all-partitions" : ""));
    }
    return buf_text(out);
}
