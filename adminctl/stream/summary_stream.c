/* summary_stream: `stream info`. The short form must never hide damage. */
#include "adminctl/stream/summary.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/info.h"
#include "common/show/items.h"
#include "common/show/timers.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"

#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { PROBLEMS_SIZE_MAX = 300, LATE_MS = 10000 };

#define FORM(replicas)                                                                             \
    "name description:? kind type flags:? state problems:? ready:n held:n consumers:n dying:n? "   \
    "records:n offsets keys size=bytes keeps " replicas                                            \
    " groups timers=timers_in_words last_write:t copy_lag transactions arguments:? policy:? "      \
    "settings:? differing:? locked:? bindings"
static const char SHOWN[] = " description replicas partitions copy_of table frozen restoring "
                            "gateway queue bindings ";

static void add_problems(struct buf *out, const Railgun__StreamInfo *info)
{
    if (info->n_corrupt != 0) {
        words_add(out,
                  STR_FORMAT(64, "damaged records from offset %" PRIu64, info->corrupt[0]->first));
    }
    if (info->n_missing != 0) {
        words_add(out, "the object store has lost records");
    }
    if (info->unmatched_offset != 0) {
        words_add(out,
                  STR_FORMAT(160,
                             "offset %" PRIu64
                             " stays: no group's filter matches it, or the groups have skipped it",
                             info->unmatched_offset));
    }
    for (size_t i = 0; i < info->n_outbox; i++) {
        if (info->outbox[i]->code != 0) {
            words_add(out,
                      STR_FORMAT(400, "outputs wait for %s (%s)", or_empty(info->outbox[i]->target),
                                 err_name((int) info->outbox[i]->code)));
        }
    }
    if (info->outputs_dropped != 0) {
        words_add(out, STR_FORMAT(64, "%" PRIu64 " outputs were dropped", info->outputs_dropped));
    }
    if (info->timers != NULL && span_or_empty(info->timers->held).size != 0) {
        words_add(out, STR_FORMAT(400, "timers are held: %s", info->timers->held));
    } else if (info->timers != NULL && info->timers->late_ms > LATE_MS) {
        words_add(out, STR_FORMAT(64, "timers are %s late", AGE_TEXT(info->timers->late_ms)));
    }
    if (info->copy != NULL && span_or_empty(info->copy->problem).size != 0) {
        words_add(out, info->copy->problem);
    }
}

static void add_nodes(struct buf *out, const Railgun__StreamInfo *info)
{
    LOCAL_BUF(text);
    for (size_t i = 0; i < info->n_nodes; i++) {
        const char *remark = info->nodes[i] == info->leader ? " (leader)" : "";
        for (size_t k = 0; k < info->n_behind; k++) {
            const Railgun__ReplicaBehind *behind = info->behind[k];
            if (behind->node == info->nodes[i] && (behind->down || behind->lags)) {
                remark = behind->down ? " (down)" : " (behind)";
            }
        }
        words_add(&text, STR_FORMAT(32, "%" PRIu32 "%s", info->nodes[i], remark));
    }
    buf_printf(out, "%s%s", buf_text(&text), info->copying ? "; it is being moved there" : "");
}

static void put_nodes(struct output *out, const Railgun__StreamInfo *info, uint32_t up)
{
    LOCAL_BUF(line);
    LOCAL_BUF(text);
    add_nodes(&text, info);
    buf_printf(&line, "%" PRIu64 "/%zu on %s %s", min_u64(up, info->n_nodes), info->n_nodes,
               info->n_nodes == 1 ? "node" : "nodes", buf_text(&text));
    output_text(out, "nodes", buf_span(&line));
}

static void put_settings(const struct ctl *ctl, struct output *out, const Railgun__StreamInfo *info)
{
    ensure_put_locked(out, info->locked, info->n_locked);
    if (info->spec != NULL) {
        summary_put_settings(ctl, out, &info->spec->base, SHOWN);
    }
}

static void put_timers(struct output *out, const Railgun__TimersState *state)
{
    LOCAL_BUF(text);
    if (state == NULL || !state->has_waiting) {
        return;
    }
    buf_printf(&text, "%s waiting", COUNT_TEXT(state->waiting));
    if (state->next_due_us != 0) {
        buf_append_text(&text, ", the next at ");
        show_timer_due(&text, state->next_due_us, NULL);
    }
    output_text(out, "timers_in_words", buf_span(&text));
}

static void put_remarks(struct output *out, const Railgun__StreamInfo *info)
{
    LOCAL_BUF(text);
    add_problems(&text, info);
    output_text(out, "problems", buf_span(&text));
    buf_reset(&text);
    if (info->first_offset < info->next_offset) {
        buf_printf(&text, "%" PRIu64 " to %" PRIu64, info->first_offset, info->next_offset - 1);
    } else {
        buf_printf(&text, "the next is %" PRIu64, info->next_offset);
    }
    output_text(out, "offsets", buf_span(&text));
    if (info->has_keys) {
        buf_set(&text, span_of(COUNT_TEXT(info->keys - info->deleted_keys)));
        if (info->deleted_keys != 0) {
            buf_printf(&text, " (and %s deleted)", COUNT_TEXT(info->deleted_keys));
        }
        output_text(out, "keys", buf_span(&text));
    }
    if (info->copy != NULL && info->copy->has_lag_ms && !info->copy->has_fork) {
        output_text(out, "copy_lag", span_of(AGE_TEXT(info->copy->lag_ms)));
    }
    if (info->n_transactions != 0) {
        output_text(out, "transactions",
                    span_of(STR_FORMAT(96, "%zu open, the oldest for %s", info->n_transactions,
                                       AGE_TEXT(info->transactions[0]->age_ms))));
    }
}

static int summarise_one(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__ListOk, page);
    const Railgun__ListItem *listed = NULL;
    int result = ask_describe(ctl, ctl->arguments[0], NULL, ctl->what, &answer);
    result = result != 0 ? result : summary_find(ctl, NULL, false, &page, &listed);
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    Railgun__ListItem item = listed != NULL ? *listed : (Railgun__ListItem){MESSAGE(list_item)};
    item.name = info->name;
    item.spec = info->spec;
    item.copy = info->copy;
    item.records = info->records;
    item.bytes = info->bytes;
    item.groups = item.has_groups ? item.groups : info->groups;
    item.last_ts_us = info->last_ts_us;
    item.replicas_up = info->n_behind == 0;
    for (size_t i = 0; i < info->n_behind; i++) {
        item.replicas_up += !info->behind[i]->down && !info->behind[i]->lags;
    }
    item.has_records = item.has_groups = item.has_replicas_up = true;
    struct output *out = report_object(ctl);
    foreign_show_item(out, &item);
    put_remarks(out, info);
    summary_put_amqp(ctl, out, info);
    put_timers(out, info->timers);
    put_nodes(out, info, item.replicas_up);
    put_settings(ctl, out, info);
    listing_set_form(ctl, FORM("replicas=nodes"));
    return report_end(&out);
}

/* Describe each partition that is available. */
static int put_partitions(struct ctl *ctl, struct output *out, const Railgun__ListItem *item)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, topic);
    LOCAL_BUF(problems);
    LOCAL_BUF(nodes);
    for (size_t i = 0; i < item->n_parts; i++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        LOCAL_BUF(own);
        struct list_item_view part = list_item_view(bytes_of(item->parts[i]));
        const char *name = PARTITION_NAME(ctl->partitions->topic, part.partition);
        if (part.unavailable != 0) {
            words_add(&own, part.has_spec ? "no leader" : "its stream was deleted");
        } else {
            int result = ask_describe(ctl, name, NULL, ctl->what, &answer);
            if (result != 0) {
                return result;
            }
            add_problems(&own, answer->stream);
            add_nodes(&nodes, answer->stream);
        }
        buf_append_byte(&nodes, '\n');
        if (own.size != 0) {
            buf_printf(&problems, "%spartition %" PRIu32 ": %s", problems.size != 0 ? "; " : "",
                       part.partition, buf_text(&own));
        }
    }
    LOCAL_BUF(beginning);
    words_begin(&beginning, buf_span(&problems), PROBLEMS_SIZE_MAX);
    output_text_as(out, "problems", buf_span(&problems), buf_text(&beginning));
    int result =
        summary_count_missing(item) == 0 ? summary_describe_topic(ctl, out, NULL, &topic) : 0;
    if (topic != NULL && topic->stream != NULL) {
        put_settings(ctl, out, topic->stream);
    }
    show_item_parts_on(out, item, output_is_json(out) ? span_of("") : buf_span(&nodes));
    return result;
}

static int summarise_topic(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    const Railgun__ListItem *item = NULL;
    int result = summary_find(ctl, NULL, true, &page, &item);
    if (result != 0 || item == NULL || item->n_parts == 0) {
        return result != 0 ? result : partitions_each(ctl, summary_in_full);
    }
    struct output *out = report_object(ctl);
    foreign_show_item(out, item);
    if (item->has_keys && listing_is_short(ctl)) {
        output_text(out, "keys", span_of(COUNT_TEXT(item->keys)));
    }
    result = put_partitions(ctl, out, item);
    if (result != 0) {
        output_discard(&out);
        return result;
    }
    if (listing_is_short(ctl) && item->spec != NULL && item->replicas_up < item->spec->replicas &&
        summary_count_missing(item) == 0) {
        ctl_note("some replicas are down or behind: --all shows the nodes of each partition");
    }
    listing_set_form(ctl, FORM("replicas"));
    return summary_end(&out, item);
}

int summary_of_stream(struct ctl *ctl)
{
    if (ctl->partitions->is_whole) {
        return summarise_topic(ctl);
    }
    return listing_is_short(ctl) ? summarise_one(ctl) : summary_in_full(ctl);
}
