/* stream: ls and info. ensure is in configure.c, purge in purge.c, verify in
 * verify.c, export and import in backup/export.c, backup in backup/backup.c, restore in
 * backup/restore.c, delete in delete.c. */
#include "common/show/info.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/command.h"
#include "adminctl/base/foreign.h"
#include "adminctl/base/listing.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/stream/deleted_list.h"
#include "adminctl/stream/summary.h"

static void put_deleted(struct output *out, const Railgun__ListItem *item)
{
    output_text(out, "name", span_of(item->name));
    ensure_put_stream_id(out, item->stream_id);
    report_columns(out, &item->base,
                   "deleted=deleted_us:time undelete_until=undelete_until_us:time description");
}

static const char *given_prefix;
static bool given_deleted;
static bool given_sums;
static const struct option_spec stream_ls_specs[] = {
    {"prefix", 0, OPTION_TEXT, &given_prefix, "TEXT", "only names that begin with TEXT"},
    {"all-partitions", 0, OPTION_FLAG, &given_sums, NULL,
     "one row with sums for each Kafka topic, even with --all"},
    {"deleted", 0, OPTION_FLAG, &given_deleted, NULL,
     "list streams that were deleted and can be undeleted"}};

static int stream_ls(struct ctl *ctl)
{
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM,
                             .counts = !given_deleted, .prefix = borrowed(given_prefix)};
    if (given_deleted) {
        request.has_kind = request.has_deleted = request.deleted = request.has_limit = true;
        request.limit = UINT32_MAX;
        return given_sums || !listing_wants_all()
                   ? deleted_list_show(ctl, &request)
                   : ask_list(ctl, &request, "list deleted streams", put_deleted);
    }
    request.has_details = request.details = request.has_sums = true;
    request.sums = given_sums || !listing_wants_all();
    listing_set_form(ctl,
                     "name kind records:n size=bytes keeps replicas groups last_write:t state:?");
    return ask_list(ctl, &request, "list streams", foreign_show_item);
}

const struct command stream_commands[] = {
    {.usage = "adminctl stream VERB ...",
     .summary = "create, list, change and delete streams",
     .order = "ensure plan ls info set lock unlock move verify repair purge remove erase "
              "end-transaction export import backup restore freeze delete undelete"},
    {.usage = "adminctl stream ls [--prefix TEXT] [--deleted]",
     .summary = "list streams",
     .help = "List the streams by name, with kind, size, limits, working replicas and last write. "
             "A Kafka "
             "topic is one row; with --all, each of its partitions is. At a terminal, the column "
             "STATE appears if a stream is not ok. "
             "A script gets the tables of timers only with --all.",
     .more_options = listing_both_options,
     OPTIONS(stream_ls_specs),
     .run = stream_ls},
    {.usage = "adminctl stream info NAME",
     .summary = "show offsets, size and configuration",
     .help = "Show offsets, size, message IDs, groups and configuration of a stream, and damaged "
             "ranges if there are any. If the stream is unavailable, the error names the nodes of "
             "its replicas. At a terminal, only the main facts and the changed settings are shown.",
     .what = "describe stream '$1'",
     .more_options = listing_all_option,
     PARTITIONS(.runs_once = true, .sums = "records bytes keys"),
     .run = summary_of_stream},
    {0},
};
