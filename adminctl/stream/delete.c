/* stream delete and undelete. Deletes a stream only after the user has repeated its name. */
#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/show/info.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/request.h"
#include "adminctl/store/shred.h"
#include "adminctl/store/store.h"

/* Parse a stream's ID, unless `text` is NULL. Returns 0 or an exit code. */
static int id_parse(const char *text, struct uuid *ret_id)
{
    if (text != NULL && uuid_parse(span_of(text), ret_id) != 0) {
        return ctl_usage(
            "stream: --id must be a stream ID as shown by `stream ls --deleted`, not '%s'", text);
    }
    return 0;
}

static int show_deleted(const struct ctl *ctl, const char *name, const Railgun__DeleteOk *answer,
                        bool is_shredded)
{
    struct output *out = report_object(ctl);
    show_stream_deleted(out, name, answer);
    if (is_shredded) {
        output_boolean(out, "shredded", true);
        ctl_note("the nodes' journals, backups and copies of the store still have its records. "
                 "Those of the store cannot be read any more once you have changed the master key "
                 "(`adminctl store key --rotate`) and destroyed the old one");
    }
    return report_end(&out);
}

static bool given_now;
static bool given_shred;
static const char *given_id;
static const struct option_spec stream_delete_specs[] = {
    {"now", 0, OPTION_FLAG, &given_now, NULL,
     "delete it for ever, so that it cannot be undeleted; also works after an ordinary delete"},
    {"shred", 0, OPTION_FLAG, &given_shred, NULL,
     "as --now, and wait until its key and records are deleted in the object store"},
    {"id", 0, OPTION_TEXT, &given_id, "ID", "only the stream with this ID"}};

static int stream_delete(struct ctl *ctl)
{
    struct uuid id = {{0}};
    LOCAL_MESSAGE(Railgun__DeleteOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    struct shred shred = {0};

    int result = id_parse(given_id, &id);
    if (result != 0) {
        return result;
    }
    Railgun__Delete request = {
        MESSAGE(delete),
        .name = borrowed(ctl->arguments[0]),
        WITH(kind, RAILGUN__KIND__KIND_STREAM),
        WITH(reads_unconfirmed, true),
        .has_now = given_now || given_shred,
        .now = given_now || given_shred,
        .has_stream_id = given_id != NULL,
        .stream_id = {sizeof(id.bytes), id.bytes},
    };
    result = given_shred ? store_require(ctl, NULL) : ctl_connect(ctl);
    result =
        result == 0 && given_shred ? shred_begin(ctl, request.name, ctl->what, &shred) : result;
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_NOT_FOUND && given_shred &&
        given_id != NULL) { /* deleted for good: wait for its objects */
        return shred_wait(ctl, &shred, uuid_span(&id));
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, ctl->what);
    }
    result = given_shred ? shred_wait(ctl, &shred, bytes_of(answer->stream_id)) : 0;
    return result == 0 ? show_deleted(ctl, ctl->arguments[0], answer, given_shred) : result;
}

static const struct option_spec stream_undelete_specs[] = {
    {"id", 0, OPTION_TEXT, &given_id, "ID",
     "which one, if several with that name were deleted (see `stream ls --deleted`)"}};

static int stream_undelete(struct ctl *ctl)
{
    struct uuid id = {{0}};
    LOCAL_MESSAGE(Railgun__UndeleteOk, answer);

    int result = id_parse(given_id, &id);
    if (result != 0) {
        return result;
    }
    Railgun__Undelete request = {MESSAGE(undelete), .name = borrowed(ctl->arguments[0]),
                                 .has_stream_id = given_id != NULL,
                                 .stream_id = {sizeof(id.bytes), id.bytes}};
    result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(ctl->arguments[0]));
    output_text(out, "result", span_of("undeleted"));
    ensure_put_stream_id(out, answer->stream_id);
    return report_end(&out);
}

const struct command delete_commands[] = {
    {.usage = "adminctl stream delete NAME --yes NAME [--now | --shred] [--id ID]",
     .summary = "delete a stream",
     .help = "Delete a stream, its records and its groups. Its name is free at once. `adminctl "
             "stream undelete` restores it within its delete_grace_ms (default 24 h).",
     .confirm = "repeat the stream's name to confirm",
     OPTIONS(stream_delete_specs),
     .what = "delete stream '$1'",
     .run = stream_delete},
    {.usage = "adminctl stream undelete NAME [--id ID]",
     .summary = "restore a deleted stream",
     .help = "Restore a deleted stream with its records, groups and their positions.\nExit code 4 "
             "if another stream has got the name meanwhile.",
     OPTIONS(stream_undelete_specs),
     .what = "undelete stream '$1'",
     .run = stream_undelete},
    {0},
};
