/* group: ls, info and pending. ensure is in configure.c; pause, resume, seek, release and delete
 * are in group_control.c. */
#include "common/gateways/kafka_group.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/stream/summary.h"

static int list_groups(struct ctl *ctl)
{
    bool sums = ctl->partitions->wants_whole && (!listing_wants_all() || ctl->argument_count != 0 ||
                                                 options_has(span_of("all-partitions")));
    Railgun__List request = {MESSAGE(list),       .kind = RAILGUN__KIND__KIND_GROUP,
                             .counts = true,      .stream = borrowed(ctl->arguments[0]),
                             WITH(details, true), WITH(sums, sums)};
    return ask_list(ctl, &request, ctl->what, foreign_show_item);
}

/* Kafka's tools name a group without a topic, so its users give a group in place of the stream. */
static void note_if_group(struct ctl *ctl, const char *name)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    LOCAL_BUF(stored);
    kafka_group_native(&stored, span_of(name));
    Railgun__List request = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                             .prefix = borrowed(buf_text(&stored))};
    bool is_listed = ctl->client != NULL && ASK_QUIETLY(ctl, &request, &page, NULL) == 0;
    for (size_t i = 0; is_listed && i < page->n_items; i++) {
        if (strcmp(or_empty(page->items[i]->group), request.prefix) == 0) {
            ctl_note("'%s' is a group: `adminctl group ls`, without a stream, lists its streams. "
                     "The dashboard shows all topics of a Kafka group at /#/groups?kafka=%s",
                     name, request.prefix);
            return;
        }
    }
}

static int group_ls(struct ctl *ctl)
{
    /* JSON calls the age lag_ms */
    listing_set_form(ctl,
                     "stream group state stalled:? lag:n oldest oldest=lag_ms in_flight:n dead:n "
                     "members partition");
    int result = list_groups(ctl);
    if (ctl->argument_count != 0 && result == CTL_NOT_FOUND) {
        note_if_group(ctl, ctl->arguments[0]);
    }
    return result;
}

static struct command_page given_page = {.cursor = "last", .limit = UINT64_MAX};
static const struct option_spec group_pending_specs[] = {
    {"after", 0, OPTION_NUMBER, &given_page.after, "OFFSET", "start after this offset"},
    {"limit", 'n', OPTION_NUMBER, &given_page.limit, "N",
     "at most N ranges of offsets (default: all)"},
};

const struct command group_commands[] = {
    {.usage = "adminctl group VERB ...",
     .summary = "create, list and control consumer groups",
     .order = "ensure ls info pending set lock unlock pause resume seek floor release delete"},
    {.usage = "adminctl group ls [STREAM]",
     .summary = "list groups and their lag",
     .help = "List the consumer groups of a stream, or of the namespace: their state, how many "
             "messages are not acknowledged (lag), the age of the oldest, dead letters and "
             "members. A group without members is idle. If messages have waited too long, "
             "the column STALLED says why, and `group info` gives the remedy.",
     .what = "list groups",
     .more_options = listing_both_options,
     PARTITIONS(.runs_once = true),
     .run = group_ls},
    {.usage = "adminctl group info STREAM GROUP",
     .summary = "show position, lag and members",
     .help = "Show the position of a group and its members. floor: all records up to this offset "
             "are acknowledged; lag: number of records that are not.",
     .what = "describe group '$2' of stream '$1'",
     .more_options = listing_all_option,
     PARTITIONS(.runs_once = true, .may_lack = true, .sums = "lag in_flight dead"),
     .run = summary_of_group},
    {.usage = "adminctl group pending STREAM GROUP [--after OFFSET] [--limit N]",
     .summary = "show messages that are not acknowledged, and who has them",
     .help = "List the messages that are not acknowledged: offsets, the member that has them, for "
             "how long, and the attempt.",
     OPTIONS(group_pending_specs),
     PARTITIONS(.offsets = "after", .may_lack = true),
     .what = "show what is pending in group '$2' of stream '$1'",
     .request = "pending stream=$1 group=$2",
     .part = "ranges",
     .page = &given_page,
     .columns = "first last state consumer attempt failed age_ms:duration due=due_us:time_if_set "
                "deadline_in=deadline_ms:duration_if_set"},
    {0},
};
