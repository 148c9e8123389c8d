/* stream: ls and info. ensure is in configure.c, purge in purge.c, verify in
 * verify.c, export and import in backup/export.c, backup in backup/backup.c, restore in
 * backup/restore.c, delete in delete.c. */
#include <stdio.h>
#include <string.h>

#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/request.h"
#include "adminctl/backup/manifest.h"
#include "adminctl/spec/set.h"
#include "adminctl/backup/export.h"
#include "adminctl/stream/move.h"
#include "adminctl/stream/purge.h"
#include "adminctl/repair/command.h"
#include "adminctl/stream/verify.h"
#include "adminctl/spec/configure.h"
#include "adminctl/base/ctl.h"
#include "adminctl/spec/ensure.h"
#include "adminctl/base/options.h"
#include "adminctl/stream/delete.h"
#include "adminctl/base/verbs.h"

static int stream_ls(struct ctl *ctl, int argc, char **argv)
{
    const char *prefix = NULL;
    bool deleted = false;
    const struct option_spec specs[] = {
        {"prefix", 0, OPTION_TEXT, &prefix, "TEXT", "only names that begin with TEXT"},
        {"deleted", 0, OPTION_FLAG, &deleted, NULL,
         "list streams that were deleted and can be undeleted"}};
    const struct command_help help = {
        "adminctl stream ls [--prefix TEXT] [--deleted]",
        "List the streams by name, with their number of records and size."};
    struct options_result args;

    if (!options_read(&help, specs, OPTIONS_COUNT(specs), argc, argv, 0, 0, &args)) {
        return args.exit_code;
    }
    if (deleted) {
        return retire_list(ctl, prefix);
    }
    Railgun__List request = {MESSAGE(list), .kind = RAILGUN__KIND__KIND_STREAM, .counts = true,
                             .prefix = borrowed(prefix)};
    return ask_list(ctl, &request, "list streams", show_stream_item);
}

static int stream_info(struct ctl *ctl, int argc, char **argv)
{
    const struct command_help help = {
        "adminctl stream info NAME",
        "Show offsets, size, message IDs, groups and configuration "
        "of a stream, and damaged ranges if there are any. If the stream "
        "is unavailable, the error names the nodes of its replicas."};
    struct options_result args;
    char what[320];
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);

    if (!options_read(&help, NULL, 0, argc, argv, 1, 1, &args)) {
        return args.exit_code;
    }
    (void) snprintf(what, sizeof(what), "describe stream '%.255s'", args.arguments[0]);
    int result = ask_describe(ctl, args.arguments[0], NULL, what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = output_new(ctl->format);
    show_stream(out, answer->stream);
    return report_end(&out);
}

int cmd_stream(struct ctl *ctl, int argc, char **argv)
{
    static const struct verb verbs[] = {
        {"ensure", configure_stream_ensure, "create a stream, or check its configuration"},
        {"ls", stream_ls, "list streams"},
        {"info", stream_info, "show offsets, size and configuration"},
        {"set", change_stream_set, "change fields of the configuration"},
        {"lock", change_stream_lock, "lock fields, so that `ensure` cannot change them"},
        {"unlock", change_stream_unlock, "unlock fields"},
        {"move", stream_move, "choose the nodes that have its replicas"},
        {"verify", stream_verify, "compare the records on all nodes, and find damaged ones"},
        {"repair", stream_repair, "continue after the majority of its replicas is lost"},
        {"purge", stream_purge, "remove records"},
        {"export", stream_export, "write the records to a file"},
        {"import", stream_import, "publish the records of a file"},
        {"backup", stream_backup, "write a stream with its groups to a file"},
        {"restore", stream_restore, "make a stream from such a file"},
        {"delete", retire_delete, "delete a stream"},
        {"undelete", retire_undelete, "restore a deleted stream"},
    };
    return VERBS_RUN("stream", verbs, ctl, argc, argv);
}
