/* stream delete and undelete. Deletes a stream only after the user has repeated its name. */
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/chunk/relatives.h"
#include "common/show/info.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/preview.h"
#include "adminctl/store/reader.h"
#include "adminctl/store/saved_catalog.h"
#include "adminctl/store/store.h"
#include "adminctl/stream/topic_members.h"

static const char *given_id;
static struct uuid parsed_id;
static struct topic_members members; /* as they were before the question */

static int check_id(struct ctl *ctl)
{
    (void) ctl;
    if (given_id != NULL && uuid_parse(span_of(given_id), &parsed_id) != 0) {
        return ctl_usage(
            "stream: --id must be a stream ID as shown by `stream ls --deleted`, not '%s'",
            given_id);
    }
    return 0;
}

/* Returns false if any stream with the name will do. */
static bool find_id(const struct ctl *ctl, struct uuid *ret_id)
{
    *ret_id = ctl->partitions->is_whole ? members.of[ctl->partitions->current].id : parsed_id;
    return ctl->partitions->is_whole || given_id != NULL;
}

static int show_deleted(const struct ctl *ctl, const char *name, const Railgun__DeleteOk *answer,
                        bool is_shredded)
{
    static uint64_t until_us; /* a topic can be undeleted as long as all of its partitions can */
    Railgun__DeleteOk shown = *answer;
    until_us =
        until_us != 0 ? min_u64(until_us, answer->undelete_until_us) : answer->undelete_until_us;
    shown.undelete_until_us = until_us;
    struct output *out = report_object(ctl);
    show_stream_deleted(out, name, &shown);
    if (is_shredded) {
        output_boolean(out, "shredded", true);
        ctl_note("the nodes' journals, backups and copies of the store still have its records. "
                 "Those of the store cannot be read any more once you have changed the master key "
                 "(`adminctl store key --rotate`) and destroyed the old one");
    }
    context_report(out, ctl);
    return report_end(&out);
}

static bool given_now;
static bool given_shred;
static const struct option_spec stream_delete_specs[] = {
    {"now", 0, OPTION_FLAG, &given_now, NULL,
     "delete it for ever, so that it cannot be undeleted; also works after an ordinary delete"},
    {"shred", 0, OPTION_FLAG, &given_shred, NULL,
     "as --now, and wait until its key and records are deleted in the object store"},
    {"id", 0, OPTION_TEXT, &given_id, "ID", "only the stream with this ID"},
    PREVIEW_OPTION};

/* Waits until the object store has nothing of a stream that is deleted for good: neither its own
 * objects, nor those of the streams that it was restored from, or that drills have made of it.
 * Functions return 0, or an exit code after printing the error. Deletes nothing: logd does that
 * (logd/ship/clean.h). */

enum { SHRED_STREAMS_MAX = 256 };

/* Zeroed is empty. */
struct shred {
    struct uuid stream; /* that has the name; nil: it was deleted before */
    struct uuid ids[SHRED_STREAMS_MAX];
    size_t count;
};

static void add(struct shred *self, const struct uuid *id)
{
    size_t i = 0;
    while (i < self->count && !uuid_equal(&self->ids[i], id)) {
        i++;
    }
    if (i == self->count && i < SHRED_STREAMS_MAX) {
        self->ids[self->count++] = *id;
    }
}

struct looking {
    struct shred *shred;
    struct uuid found;
    bool has_found;
};

static bool on_name(void *ud, const char *name)
{
    struct looking *self = ud;
    self->has_found = relatives_stream_of(span_of(name), &self->found) &&
                      relatives_are(&self->found, &self->shred->stream);
    return false;
}

/* Add the stream and its relatives, as far as they have objects. */
static int add_relatives(struct ctl *ctl, struct shred *self)
{
    static const char *const folders[] = {"h/", "s/"};
    int result = 0;
    for (size_t i = 0; i < sizeof(folders) / sizeof(folders[0]); i++) {
        struct looking looking = {self, relatives_first(&self->stream), true};
        while (result == 0 && looking.has_found) {
            char after[CHUNK_OBJECT_NAME_BYTES];
            relatives_behind(&looking.found, folders[i][0], after);
            struct uuid before = looking.found;
            looking.has_found = false;
            result = lost_walk(ctl, folders[i], after, on_name, &looking);
            looking.has_found = looking.has_found && !uuid_equal(&before, &looking.found);
            if (looking.has_found) {
                add(self, &looking.found);
            }
        }
    }
    return result;
}

/* Call it before the stream is deleted. For `what`, see ask. */
static int shred_begin(struct ctl *ctl, char *name, const char *what, struct shred *ret_shred)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    struct uuid id;
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = name};
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_NOT_FOUND || error == ERR_STREAM_DELETED) {
        return 0;
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, what);
    }
    const Railgun__StreamInfo *info = answer->stream;
    (void) uuid_from_bytes(bytes_of(info->stream_id), &ret_shred->stream); /* the server sends it */
    /* The ID of a stream that was restored in format 2 does not show its origin. */
    for (size_t i = 0; i < info->n_restored_from; i++) {
        if (uuid_from_bytes(bytes_of(info->restored_from[i]), &id) == 0) {
            add(ret_shred, &id);
        }
    }
    bool is_closed = info->spec != NULL && info->spec->restoring;
    add(ret_shred, &ret_shred->stream);
    int result = is_closed ? add_relatives(ctl, ret_shred) : 0;
    if (result == 0 && is_closed && ret_shred->count > 1) {
        result =
            ctl_refuse(ERR_DIFFERS,
                       "stream '%s' is still being restored, so the store would keep the objects "
                       "of the lost stream. Repeat `adminctl restore` first",
                       name);
    }
    return result;
}

/* The stream with this ID is deleted. */
static int shred_wait(struct ctl *ctl, struct shred *self, struct span id)
{
    struct uuid deleted = {{0}};
    (void) uuid_from_bytes(id, &deleted);          /* the server sends it */
    if (!relatives_are(&deleted, &self->stream)) { /* it was deleted before */
        self->count = 0;
    }
    self->stream = deleted;
    add(self, &deleted);
    int result = add_relatives(ctl, self);
    result = result == 0 ? store_wait_erased(ctl, self->ids, self->count) : result;
    result = result == 0 ? lost_copy_wait(ctl) : result;
    if (result != 0) {
        ctl_note("the stream is deleted, but may not be shredded yet. To wait for that, repeat "
                 "the command with %s%s",
                 HINT("--id %s", UUID_TEXT(&deleted)),
                 ctl->partitions->is_whole ? STR_FORMAT(64, ", and only for --partition %u",
                                                        (unsigned) ctl->partitions->current)
                                           : "");
    }
    return result;
}

static int find_to_delete(struct ctl *ctl, struct partitions *chosen)
{
    const struct topic_wish wish = {given_id != NULL ? &parsed_id : NULL,
                                    .with_deleted = given_now || given_shred,
                                    .is_for_good = given_now || given_shred};
    int result = topic_members_find(&members, ctl, wish, chosen);
    if (chosen->wants_whole && members.strangers != 0 && given_id == NULL) {
        ctl_note("%u other streams are named like partitions of '%s', and stay. To delete them, "
                 "too, repeat the command%s",
                 (unsigned) members.strangers, chosen->topic,
                 wish.is_for_good ? ", first without --now and --shred" : "");
    }
    return result;
}

static const char *delete_question(const struct ctl *ctl)
{
    (void) ctl;
    return given_now || given_shred ? "Delete for good" : "Delete";
}

/* A partition that no list has is deleted already, unless the user's rules hide it. */
static int check_gone(struct ctl *ctl)
{
    struct rg_stream_info info;
    int error = rg_stream_describe(ctl->client, CURRENT_ADDRESS(ctl), &info);
    return error == ERR_DENIED ? CTL_FAIL_CALL(ctl, error, "cannot %s", ctl->what) : 0;
}

static int delete_one(struct ctl *ctl)
{
    struct uuid id = {{0}};
    LOCAL_MESSAGE(Railgun__DeleteOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    struct shred shred = {0};

    bool has_id = find_id(ctl, &id);
    if (ctl->partitions->is_whole && uuid_is_nil(&id)) {
        return check_gone(ctl);
    }
    Railgun__Delete request = {
        MESSAGE(delete),
        .name = borrowed(ctl->arguments[0]),
        WITH(kind, RAILGUN__KIND__KIND_STREAM),
        WITH(reads_unconfirmed, true),
        .has_now = given_now || given_shred,
        .now = given_now || given_shred,
        .has_stream_id = has_id,
        .stream_id = {sizeof(id.bytes), id.bytes},
    };
    int result = given_shred ? store_require(ctl, NULL) : ctl_connect(ctl);
    result =
        result == 0 && given_shred ? shred_begin(ctl, request.name, ctl->what, &shred) : result;
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, &request, &answer, &refusal);
    if (error == ERR_NOT_FOUND && given_shred &&
        has_id) { /* deleted for good: wait for its objects */
        return shred_wait(ctl, &shred, uuid_span(&id));
    }
    if (error != 0) {
        return ask_explain(ctl, error, refusal, ctl->what);
    }
    result = given_shred ? shred_wait(ctl, &shred, bytes_of(answer->stream_id)) : 0;
    return result == 0 ? show_deleted(ctl, ctl->arguments[0], answer, given_shred) : result;
}

static int stream_delete(struct ctl *ctl)
{
    Railgun__Delete request = {MESSAGE(delete),
                               WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = borrowed(ctl->arguments[0]),
                               UNLESS_0(now, given_now || given_shred),
                               .has_stream_id = given_id != NULL,
                               .stream_id = {sizeof(parsed_id.bytes), parsed_id.bytes},
                               UNLESS_0(scope, preview_scope(ctl))};
    return preview_given
               ? preview_show(ctl, &(Railgun__Preview){MESSAGE(preview), .delete_ = &request})
               : partitions_each(ctl, delete_one);
}

static const char *given_as;
static const struct option_spec stream_undelete_specs[] = {
    {"as", 0, OPTION_TEXT, &given_as, "NAME", "restore it under this name"},
    {"id", 0, OPTION_TEXT, &given_id, "ID",
     "which one, if several with that name were deleted (see `stream ls --deleted`)"}};

static int undelete_one(struct ctl *ctl)
{
    struct uuid id = {{0}};
    LOCAL_MESSAGE(Railgun__UndeleteOk, answer);

    const struct partitions *chosen = ctl->partitions;
    const char *as =
        given_as != NULL && chosen->is_whole ? PARTITION_NAME(given_as, chosen->current) : given_as;
    bool has_id = find_id(ctl, &id);
    if (chosen->is_whole &&
        (uuid_is_nil(&id) || members.of[chosen->current].deleted_us == TOPIC_STREAM_LIVES)) {
        return 0;
    }
    Railgun__Undelete request = {MESSAGE(undelete), .name = borrowed(ctl->arguments[0]),
                                 .new_name = borrowed(as), .has_stream_id = has_id,
                                 .stream_id = {sizeof(id.bytes), id.bytes}};
    int result = ASK(ctl, &request, ctl->what, &answer);
    if (result != 0) {
        return result;
    }
    struct output *out = report_object(ctl);
    output_text(out, "stream", span_of(as != NULL ? as : ctl->arguments[0]));
    output_text(out, "result", span_of("undeleted"));
    ensure_put_stream_id(out, answer->stream_id);
    return report_end(&out);
}

static int find_to_undelete(struct ctl *ctl, struct partitions *chosen)
{
    const struct topic_wish wish = {given_id != NULL ? &parsed_id : NULL, .with_deleted = true,
                                    .prefers_deleted = given_as != NULL};
    int result = topic_members_find(&members, ctl, wish, chosen);
    chosen->count = members.deleted != 0 ? chosen->count : 0;
    chosen->new_name = given_as;
    return result;
}

static void mark_taken(void *ud, uint32_t partition, const Railgun__ListItem *item)
{
    (void) item;
    ((bool *) ud)[partition] = true;
}

/* Checks all names first, so that two topics are never mixed. */
static int undelete_topic(struct ctl *ctl)
{
    bool is_taken[KAFKA_PARTITIONS_MAX] = {false};
    const struct partitions *chosen = ctl->partitions;
    const char *name = given_as != NULL ? given_as : chosen->topic;
    unsigned lost = 0;
    if (given_as != NULL && kafka_topic_problem(span_of(name)) != NULL) {
        return ctl_usage("stream undelete: --as: %s", kafka_topic_problem(span_of(name)));
    }
    if (given_as != NULL && members.living != 0) {
        return ctl_refuse(ERR_DIFFERS,
                          "cannot %s under a new name: some partitions are not deleted. "
                          "Delete them first, with --all-partitions",
                          ctl->what);
    }
    int result = partitions_walk(ctl, name, PARTITIONS_LIVING, mark_taken, is_taken);
    for (uint32_t i = 0; result == 0 && i < chosen->count; i++) {
        if (uuid_is_nil(&members.of[i].id)) {
            lost += !is_taken[i];
        } else if (is_taken[i] && members.of[i].deleted_us != TOPIC_STREAM_LIVES) {
            result = ctl_refuse(ERR_STREAM_CHANGED,
                                "cannot %s: another stream has the name '%s'. "
                                "Give a new name with --as",
                                ctl->what, PARTITION_NAME(name, i));
        }
    }
    result = result == 0 ? partitions_each(ctl, undelete_one) : result;
    return result == 0 && lost != 0
               ? ctl_refuse(ERR_NOT_FOUND,
                            "'%s' lacks %u of its partitions: they are deleted for "
                            "good, or you may not see them",
                            name, lost)
               : result;
}

static int stream_undelete(struct ctl *ctl)
{
    return ctl->partitions->is_whole ? undelete_topic(ctl) : undelete_one(ctl);
}

const struct command delete_commands[] = {
    {.usage = "adminctl stream delete NAME --yes NAME [--now | --shred] [--id ID]",
     .summary = "delete a stream",
     .help = "Delete a stream, its records and its groups. Its name is free at once. `adminctl "
             "stream undelete` restores it within its delete_grace_ms (default 24 h).",
     .confirm = "repeat the stream's name to confirm",
     OPTIONS(stream_delete_specs),
     PARTITIONS(.runs_once = true, .question_of = delete_question, .ends_with_first = true,
                .is_brief = true, .check = check_id, .recount = find_to_delete),
     .what = "delete stream '$1'",
     .run = stream_delete},
    {.usage = "adminctl stream undelete NAME [--as NAME] [--id ID]",
     .summary = "restore a deleted stream",
     .help = "Restore a deleted stream with its records, groups and their positions.\nExit code 4 "
             "if another stream has got the name meanwhile: then use --as.",
     OPTIONS(stream_undelete_specs),
     PARTITIONS(.runs_once = true, .ends_with_first = true, .is_brief = true, .check = check_id,
                .recount = find_to_undelete),
     .what = "undelete stream '$1'",
     .run = stream_undelete},
    {0},
};
