/* summary_group: `group info`. The short form must never hide that messages were lost. */
#include "adminctl/stream/summary.h"

#include "common/base/str.h"
#include "common/show/changed.h"
#include "common/show/info.h"
#include "common/show/items.h"
#include "common/show/stall.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"

#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

enum { NAMED_MEMBERS_MAX = 3 };

static const char FORM[] =
    "stream group description:? state stalled=why_stalled:? remedy:? paused_by:? problems:? "
    "lag:n oldest:? "
    "in_flight:n waiting=held_back:? dead:n floor kafka_offset:? members consumers:? "
    "owner:? "
    "priorities:? rate:? settings:? differing:? "
    "locked:? partitions=by_partition";
static const char SHOWN[] = " description gateway copied kept_while_delayed push.maker "
                            "push.maker_created_us priorities weights rate rate_per_ms ";

static void add_count(struct buf *out, uint64_t count, const char *what)
{
    if (count != 0) {
        words_add(out, STR_FORMAT(128, "%s %s", COUNT_TEXT(count), what));
    }
}

static void put_consumers(struct output *out, const Railgun__GroupInfo *info)
{
    LOCAL_BUF(text);
    size_t count = 0;
    for (; count < info->n_members && count < NAMED_MEMBERS_MAX; count++) {
        const Railgun__MemberInfo *member = info->members[count];
        words_add(&text, or_empty(member->consumer));
        if (span_or_empty(member->address).size != 0) {
            buf_printf(&text, " at %s", member->address);
        }
    }
    add_count(&text, info->n_members - count, "more");
    output_text(out, "consumers", buf_span(&text));
}

static void put_remarks(const struct ctl *ctl, struct output *out, const Railgun__GroupInfo *info)
{
    LOCAL_BUF(problems);
    LOCAL_BUF(waiting);
    add_count(&problems, info->gap_records, "removed before they were acknowledged");
    add_count(&problems, info->skipped, "damaged and skipped");
    add_count(&problems, info->suspects, "suspected of crashing workers");
    if (info->push_error != NULL && !span_is(span_or_empty(info->push_state), "running")) {
        words_add(&problems, info->push_error);
    }
    add_count(&waiting, info->redelivery, "for redelivery");
    add_count(&waiting, info->delayed, "delayed");
    bool has_priorities = info->spec != NULL && info->spec->priorities;
    add_count(&waiting, has_priorities ? 0 : info->waiting, "for their keys");
    add_count(&waiting, info->dying, "for the dead-letter stream");
    output_text(out, "paused_by", span_or_empty(info->pause_reason));
    output_text(out, "problems", buf_span(&problems));
    output_text(out, "held_back", buf_span(&waiting));
    ensure_put_locked(out, info->locked, info->n_locked);
    if (info->spec != NULL && listing_is_short(ctl)) {
        LOCAL_BUF(priorities);
        LOCAL_BUF(rate);
        setting_of_priorities(info->spec, &priorities);
        setting_of_rate(info->spec, &rate);
        output_text(out, "priorities", buf_span(&priorities));
        output_text(out, "rate", buf_span(&rate));
    }
    if (info->spec != NULL) {
        summary_put_settings(ctl, out, &info->spec->base, SHOWN);
    }
}

/* In JSON, the group's item has these sentences already. */
static void put_stall(struct output *out, const Railgun__ListItem *item)
{
    if (!output_is_json(out)) {
        show_stall(out, item->stall, item->name, item->group);
    }
}

/* `listed` is NULL for a group that is only in memory. */
static int put_one(struct ctl *ctl, struct output *out, const Railgun__ListItem *listed)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    if (listed != NULL && listed->uncommitted != 0) { /* only Kafka knows it so far */
        foreign_show_item(out, listed);
        put_stall(out, listed);
        output_text(out, "floor", span_of("nothing is committed"));
        return 0;
    }
    int result = ask_describe(ctl, ctl->arguments[0], ctl->arguments[1], ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__GroupInfo *info = answer->group;
    Railgun__ListItem item = listed != NULL ? *listed : (Railgun__ListItem){MESSAGE(list_item)};
    item.name = info->stream;
    item.group = info->name;
    item.members = item.has_lag ? item.members : info->n_members;
    item.lag = info->lag;
    item.in_flight = info->in_flight;
    item.dead = info->dead;
    item.paused = info->paused != 0;
    item.stall = info->stall;
    item.unavailable = 0;
    item.has_lag = item.has_dead = item.has_paused = true;
    foreign_show_item(out, &item);
    output_number(out, "floor", info->floor);
    if (item.of_kafka) { /* Kafka counts from 0, and commits the next offset */
        output_number(out, "kafka_offset", info->floor);
    }
    put_stall(out, &item);
    output_text(out, "owner", span_or_empty(info->n_members > 1 ? info->owner : NULL));
    put_consumers(out, info);
    put_remarks(ctl, out, info);
    return 0;
}

static void add_up(Railgun__GroupInfo *sum, const Railgun__GroupInfo *part)
{
    sum->gap_records += part->gap_records;
    sum->skipped += part->skipped;
    sum->suspects += part->suspects;
    sum->redelivery += part->redelivery;
    sum->delayed += part->delayed;
    sum->waiting += part->waiting;
    sum->dying += part->dying;
}

static int put_topic(struct ctl *ctl, struct output *out, const Railgun__ListItem *item)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, first);
    for (size_t i = 0; i < item->n_parts; i++) {
        LOCAL_MESSAGE(Railgun__DescribeOk, other);
        struct list_item_view part = list_item_view(bytes_of(item->parts[i]));
        if (part.unavailable != 0 || part.uncommitted != 0) {
            continue;
        }
        int result = ask_describe(ctl, PARTITION_NAME(ctl->partitions->topic, part.partition),
                                  item->group, ctl->what, first == NULL ? &first : &other);
        if (result != 0) {
            return result;
        }
        if (first != NULL && other != NULL) {
            add_up(first->group, other->group);
        }
    }
    foreign_show_item(out, item);
    put_stall(out, item);
    LOCAL_MESSAGE(Railgun__DescribeOk, topic);
    int result = first != NULL && item->unavailable == 0
                     ? summary_describe_topic(ctl, out, item->group, &topic)
                     : 0;
    if (first != NULL) {
        Railgun__GroupInfo sum = *first->group;
        sum.spec = topic != NULL && topic->group != NULL ? topic->group->spec : NULL;
        put_remarks(ctl, out, &sum);
    }
    show_item_parts(out, item);
    return result;
}

int summary_of_group(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    const Railgun__ListItem *item = NULL;
    bool is_whole = ctl->partitions->is_whole;
    if (!is_whole && !listing_is_short(ctl)) {
        return summary_in_full(ctl);
    }
    int result = summary_find(ctl, ctl->arguments[1], true, &page, &item);
    if (result != 0) {
        return result;
    }
    if (is_whole && (item == NULL || item->n_parts == 0)) { /* in memory */
        return partitions_each(ctl, summary_in_full);
    }
    struct output *out = report_object(ctl);
    result = is_whole ? put_topic(ctl, out, item) : put_one(ctl, out, item);
    if (result != 0) {
        output_discard(&out);
        return result;
    }
    listing_set_form(ctl, FORM);
    return is_whole ? summary_end(&out, item) : report_end(&out);
}
