/* stream: ls and info. ensure is in configure.c, purge in purge.c, verify in
 * verify.c, export and import in backup/export.c, backup in backup/backup.c, restore in
 * backup/restore.c, delete in delete.c. */
#include <stdio.h>
#include <string.h>

#include "adminctl/base/command.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/backup/manifest.h"
#include "adminctl/repair/command.h"
#include "adminctl/spec/configure.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/stream/delete.h"

static const char *given_prefix;
static bool given_deleted;
static const struct option_spec stream_ls_specs[] = {
    {"prefix", 0, OPTION_TEXT, &given_prefix, "TEXT", "only names that begin with TEXT"},
    {"deleted", 0, OPTION_FLAG, &given_deleted, NULL,
     "list streams that were deleted and can be undeleted"}};

static int stream_ls(struct ctl *ctl)
{
    if (given_deleted) {
        return delete_list_streams(ctl, given_prefix);
    }
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, .counts = true,
                             .prefix = borrowed(given_prefix)};
    return ask_list(ctl, &request, "list streams", show_stream_item);
}

static int stream_info(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);

    int result = ask_describe(ctl, ctl->arguments[0], NULL, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = output_new(ctl->format);
    show_stream(out, answer->stream);
    return report_end(&out);
}

const struct command stream_commands[] = {
    {.usage = "adminctl stream VERB ...",
     .summary = "create, list, change and delete streams",
     .order = "ensure ls info set lock unlock move verify repair purge export import backup "
              "restore delete undelete"},
    {.usage = "adminctl stream ls [--prefix TEXT] [--deleted]",
     .summary = "list streams",
     .help = "List the streams by name, with their number of records and size.",
     OPTIONS(stream_ls_specs),
     .run = stream_ls},
    {.usage = "adminctl stream info NAME",
     .summary = "show offsets, size and configuration",
     .help = "Show offsets, size, message IDs, groups and configuration of a stream, and damaged "
             "ranges if there are any. If the stream is unavailable, the error names the nodes of "
             "its replicas.",
     .what = "describe stream '$1'",
     .run = stream_info},
    {0},
};
