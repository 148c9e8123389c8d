/* summary: what the summaries of streams and groups share. */
#include "adminctl/stream/summary.h"

#include "common/base/err.h"
#include "common/show/changed.h"
#include "common/show/fields.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_show.h"
#include "common/show/info.h"
#include "common/show/words.h"
#include "common/wire/client.view.h"

#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"

int summary_find(struct ctl *ctl, const char *group, bool with_counts, Railgun__ListOk **ret_page,
                 const Railgun__ListItem **ret_item)
{
    const char *stream = ctl->arguments[0];
    Railgun__List request = {
        MESSAGE(list),
        WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .stream = borrowed(group != NULL ? stream : NULL),
        .prefix = borrowed(group != NULL ? group : stream),
        WITH(limit, 1),
        WITH(counts, with_counts),
        WITH(details, true),
        WITH(sums, ctl->partitions->wants_whole),
        WITH(parts, with_counts)};
    int result = ASK(ctl, &request, ctl->what, ret_page);
    const Railgun__ListItem *item =
        result == 0 && (*ret_page)->n_items != 0 ? (*ret_page)->items[0] : NULL;
    bool is_wanted = item != NULL && strcmp(or_empty(group != NULL ? item->group : item->name),
                                            request.prefix) == 0;
    *ret_item = is_wanted ? item : NULL;
    return result;
}

void summary_put_settings(const struct ctl *ctl, struct output *out, const ProtobufCMessage *spec,
                          const char *shown)
{
    LOCAL_BUF(text);
    if (listing_is_short(ctl)) {
        setting_list_changed(spec, shown, &text);
        output_text(out, "settings", buf_span(&text));
    } else {
        output_object(out, "spec");
        setting_show(out, spec);
        output_end(out);
    }
}

int summary_describe_topic(struct ctl *ctl, struct output *out, const char *group,
                           Railgun__DescribeOk **ret_answer)
{
    LOCAL_BUF(differing);
    Railgun__Describe request = {
        MESSAGE(describe),
        WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .name = borrowed(PARTITION_NAME(ctl->partitions->topic, 0)),
        .group = borrowed(group),
        WITH(scope, RAILGUN__SCOPE__SCOPE_TOPIC),
        WITH(only_settings, true)};
    int result = ASK(ctl, &request, ctl->what, ret_answer);
    for (size_t i = 0; result == 0 && i < (*ret_answer)->n_differing; i++) {
        words_add(&differing, (*ret_answer)->differing[i]);
    }
    output_text(out, "differing", buf_span(&differing));
    return result;
}

void summary_put_amqp(struct ctl *ctl, struct output *out, const Railgun__StreamInfo *info)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    const Railgun__ListItem *group = NULL;
    struct amqp_shown shown = amqp_shown_of(info->name, info->spec);
    if (shown.is_queue && summary_find(ctl, AMQP_GROUP, true, &page, &group) == 0 &&
        group != NULL) {
        shown.counts = group->queue;
    }
    (listing_is_short(ctl) ? amqp_show_fields : amqp_show)(out, &shown);
}

uint32_t summary_count_missing(const Railgun__ListItem *topic)
{
    uint32_t count = 0;
    for (size_t i = 0; topic->spec != NULL && i < topic->n_parts; i++) {
        struct list_item_view part = list_item_view(bytes_of(topic->parts[i]));
        count += part.unavailable != 0 && !part.has_spec;
    }
    return count;
}

int summary_end(struct output **out, const Railgun__ListItem *topic)
{
    int result = report_end(out);
    const char *remedy = summary_count_missing(topic) == 0 ? "see `adminctl cluster status`"
                         : topic->spec->restoring
                             ? "if its restore was interrupted, repeat that"
                             : "bring them back with `adminctl stream undelete`, or add empty ones "
                               "with `adminctl stream ensure --partitions`";
    return result != 0 || topic->unavailable == 0
               ? result
               : ctl_refuse(ERR_NO_QUORUM,
                            "some partitions are unavailable, so the sums are unknown: %s", remedy);
}

int summary_in_full(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = ask_describe(ctl, ctl->arguments[0], ctl->arguments[1], ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = output_new(ctl->format);
    if (ctl->arguments[1] != NULL) {
        show_group(out, answer->group);
    } else {
        show_stream(out, answer->stream);
        summary_put_amqp(ctl, out, answer->stream);
    }
    return report_end(&out);
}
