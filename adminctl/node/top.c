/* top: see the header. */
#include "adminctl/node/top.h"

#include <stdlib.h>

#include "adminctl/base/report.h"
#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/wire/client.pb-c.h"

static struct top_row *add(struct top_sample *self, enum top_kind kind, const char *name)
{
    struct top_list *list = &self->lists[kind];
    list->rows = mem_resize(list->rows, list->count + 1, sizeof(list->rows[0]));
    struct top_row *row = &list->rows[list->count++];
    *row = (struct top_row){.name = mem_strdup(name != NULL ? name : "")};
    return row;
}

void top_add_item(struct top_sample *self, const Railgun__ListItem *item)
{
    bool is_group = item->group != NULL && item->group[0] != '\0';
    struct top_row *row = add(self, is_group ? TOP_GROUPS : TOP_STREAMS, item->name);
    row->is_known = item->has_next_offset;
    row->total = item->next_offset;
    if (is_group) {
        row->group = mem_strdup(item->group);
        row->state = item->stall != NULL ? mem_strdup(or_empty(item->stall->cause)) : NULL;
        row->count = item->lag;
        row->in_flight = item->in_flight;
        row->members = item->members;
        row->total -= item->lag < row->total ? item->lag : row->total;
    } else {
        row->count = item->records;
        row->size = item->bytes;
    }
}

static uint64_t sum(const Railgun__DaemonInfo *daemon, const char *one, const char *other)
{
    uint64_t value = 0;
    for (size_t i = 0; i < daemon->n_counters; i++) {
        const char *name = daemon->counters[i]->name;
        if (name != NULL && (strcmp(name, one) == 0 || strcmp(name, other) == 0)) {
            value += daemon->counters[i]->value;
        }
    }
    return value;
}

/* raftd's status has the state of the cluster as a number. */
static void take_health(struct top_sample *self, const Railgun__DaemonInfo *daemon)
{
    static const char *const states[] = {"ok", "degraded", "no quorum"};
    for (size_t i = 0; i < daemon->n_counters; i++) {
        const Railgun__Counter *counter = daemon->counters[i];
        if (counter->name != NULL && strcmp(counter->name, "railgun_health") == 0 &&
            counter->value < sizeof(states) / sizeof(states[0])) {
            self->health = states[counter->value];
        }
    }
}

void top_add_daemon(struct top_sample *self, uint32_t node, const char *name,
                    const Railgun__DaemonInfo *daemon)
{
    take_health(self, daemon);
    struct top_row *row = add(self, TOP_DAEMONS, name);
    row->node = node;
    row->state = mem_strdup(daemon->state != NULL ? daemon->state : "unknown");
    row->is_known = daemon->n_counters != 0;
    row->size = daemon->rss_bytes;
    row->total = sum(daemon, "railgun_bus_received_bytes_total", "railgun_bytes_in_total");
    row->total_out = sum(daemon, "railgun_bus_sent_bytes_total", "railgun_bytes_out_total");
}

void top_add_connection(struct top_sample *self, const Railgun__ConnectionInfo *connection)
{
    struct top_row *row = add(self, TOP_CONNECTIONS, connection->id);
    LOCAL_BUF(client);
    buf_printf(&client, "%s %s%s%s %s", or_empty(connection->protocol), or_empty(connection->user),
               connection->user != NULL ? "@" : "", or_empty(connection->address),
               or_empty(connection->client));
    row->client = mem_strdup(buf_text(&client));
    row->is_known = connection->has_bytes_in_per_s;
    row->rate = (double) connection->bytes_in_per_s;
    row->rate_out = (double) connection->bytes_out_per_s;
}

/* --- rates --- */

static int compare_names(const void *a, const void *b)
{
    const struct top_row *one = a;
    const struct top_row *other = b;
    if (one->node != other->node) {
        return one->node < other->node ? -1 : 1;
    }
    int result = strcmp(one->name, other->name);
    return result != 0 || one->group == NULL ? result : strcmp(one->group, other->group);
}

static int compare_rates(const void *a, const void *b)
{
    const struct top_row *one = a;
    const struct top_row *other = b;
    double more = (other->rate + other->rate_out) - (one->rate + one->rate_out);
    int result = (more > 0) - (more < 0);
    return result != 0 ? result : compare_names(a, b);
}

static void sort(struct top_list *list, int (*compare)(const void *a, const void *b))
{
    sort_items(list->rows, list->count, sizeof(list->rows[0]), compare);
}

/* The rate per second. 0 if the total is lower than before: then the stream is new, or the daemon
 * was restarted. */
static double per_second(uint64_t now, uint64_t before, uint64_t ms)
{
    return now > before && ms > 0 ? (double) (now - before) * 1000 / (double) ms : 0;
}

void top_compare(struct top_sample *self, struct top_sample *before)
{
    uint64_t ms = self->at_ms - before->at_ms;
    for (size_t kind = 0; kind < TOP_KINDS; kind++) {
        struct top_list *list = &self->lists[kind];
        struct top_list *old = &before->lists[kind];
        sort(old, compare_names);
        for (size_t i = 0; kind != TOP_CONNECTIONS && i < list->count; i++) {
            struct top_row *row = &list->rows[i];
            const struct top_row *was =
                old->count == 0
                    ? NULL
                    : bsearch(row, old->rows, old->count, sizeof(old->rows[0]), compare_names);
            if (was != NULL && was->is_known && row->is_known) {
                row->rate = per_second(row->total, was->total, ms);
                row->rate_out = per_second(row->total_out, was->total_out, ms);
            }
        }
        sort(list, kind == TOP_DAEMONS ? compare_names : compare_rates);
    }
    self->has_rates = true;
}

/* --- printing --- */

static void put_rate(const struct top_sample *self, const struct top_row *row, struct output *out,
                     const char *name, double rate)
{
    if (self->has_rates && row->is_known) {
        output_real(out, name, rate, 1);
    } else {
        output_unknown(out, name);
    }
}

static void put_row(const struct top_sample *self, enum top_kind kind, const struct top_row *row,
                    struct output *out)
{
    if (kind == TOP_GROUPS) {
        put_rate(self, row, out, "done_per_s", row->rate);
        report_number_if(out, "lag", row->is_known, row->count);
        report_number_if(out, "in_flight", row->is_known, row->in_flight);
        report_number_if(out, "members", row->is_known, row->members);
        output_text(out, "stream", span_of(row->name));
        output_text(out, "group", span_of(row->group));
        report_text(out, "stalled", row->state);
        return;
    }
    if (kind == TOP_CONNECTIONS) {
        put_rate(self, row, out, "bytes_in_per_s", row->rate);
        put_rate(self, row, out, "bytes_out_per_s", row->rate_out);
        output_text(out, "id", span_of(row->name));
        output_text(out, "client", span_of(row->client));
        return;
    }
    if (kind == TOP_STREAMS) {
        put_rate(self, row, out, "new_per_s", row->rate);
        report_number_if(out, "records", row->is_known, row->count);
    } else {
        put_rate(self, row, out, "bytes_in_per_s", row->rate);
        put_rate(self, row, out, "bytes_out_per_s", row->rate_out);
    }
    const char *size = kind == TOP_STREAMS ? "bytes" : "rss_bytes";
    report_bytes_if(out, size, row->is_known, row->size);
    output_text(out, kind == TOP_STREAMS ? "name" : "daemon", span_of(row->name));
    if (kind == TOP_DAEMONS) {
        output_text(out, "state", span_of(row->state));
    }
    if (row->node != 0) {
        output_number(out, "node", row->node);
    }
}

void top_put(const struct top_sample *self, struct output *out, const size_t rows_max[TOP_KINDS])
{
    static const char *const names[TOP_KINDS] = {"streams", "groups", "connections", "daemons"};
    report_text(out, "health", self->health);
    for (size_t kind = 0; kind < TOP_KINDS; kind++) {
        const struct top_list *list = &self->lists[kind];
        if (kind == TOP_CONNECTIONS && rows_max[kind] == 0) {
            continue;
        }
        output_list(out, names[kind]);
        for (size_t i = 0; i < list->count && i < rows_max[kind]; i++) {
            output_object(out, NULL);
            put_row(self, (enum top_kind) kind, &list->rows[i], out);
            output_end(out);
        }
        output_end(out);
    }
}

void top_release(struct top_sample *self)
{
    for (size_t kind = 0; kind < TOP_KINDS; kind++) {
        struct top_list *list = &self->lists[kind];
        for (size_t i = 0; i < list->count; i++) {
            mem_free(list->rows[i].name);
            mem_free(list->rows[i].group);
            mem_free(list->rows[i].state);
            mem_free(list->rows[i].client);
        }
        mem_free(list->rows);
    }
    *self = (struct top_sample){0};
}
