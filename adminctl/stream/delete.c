/* stream delete and undelete. Deletes a stream only after the user has repeated its name. */
#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/show/info.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "adminctl/base/command.h"
#include "adminctl/base/context.h"
#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/preview.h"
#include "adminctl/stream/shred.h"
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
    }
    context_report(out, ctl);
    return report_end(&out);
}

static bool given_now;
static bool given_shred;
static struct shred *shred; /* while --shred runs */
static const struct option_spec stream_delete_specs[] = {
    {"now", 0, OPTION_FLAG, &given_now, NULL,
     "delete it for ever, so that it cannot be undeleted; also works after an ordinary delete"},
    {"shred", 0, OPTION_FLAG, &given_shred, NULL,
     "as --now, and wait until its bytes are gone from the nodes, the store and mirrors"},
    {"id", 0, OPTION_TEXT, &given_id, "ID", "only the stream with this ID"},
    PREVIEW_OPTION};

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

/* Returns 0 and *ret_answer, which stays NULL if the stream was gone already; or an exit code. */
static int send_delete(struct ctl *ctl, Railgun__DeleteOk **ret_answer)
{
    struct uuid id = {{0}};
    LOCAL_MESSAGE(Railgun__Error, refusal);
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
    int result = ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, &request, ret_answer, &refusal);
    if (error == ERR_NOT_FOUND && given_shred && has_id) { /* deleted for good: only wait */
        shred_note_deleted(shred, ctl, uuid_span(&id));
        return 0;
    }
    if (error == 0 && given_shred) {
        shred_note_deleted(shred, ctl, bytes_of((*ret_answer)->stream_id));
    }
    return ask_explain(ctl, error, refusal, ctl->what);
}

static int delete_one(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__DeleteOk, answer);
    int result = send_delete(ctl, &answer);
    return result == 0 && answer != NULL ? show_deleted(ctl, ctl->arguments[0], answer, false)
                                         : result;
}

static Railgun__DeleteOk *shred_answers[KAFKA_PARTITIONS_MAX];

static int delete_to_shred(struct ctl *ctl)
{
    return send_delete(ctl, &shred_answers[ctl->partitions->current]);
}

static int show_shredded(struct ctl *ctl)
{
    const Railgun__DeleteOk *answer = shred_answers[ctl->partitions->current];
    return answer != NULL ? show_deleted(ctl, ctl->arguments[0], answer, true) : 0;
}

/* Each step covers all partitions, so that the command waits only once. */
static int take_shred_steps(struct ctl *ctl)
{
    int result = shred_prepare(shred, ctl, find_id);
    if (result != 0) {
        return result;
    }
    result = partitions_each(ctl, delete_to_shred);
    if (result != 0) {
        return result;
    }
    result = shred_finish(shred, ctl);
    return result == 0 ? partitions_each(ctl, show_shredded) : result;
}

static int shred_all(struct ctl *ctl)
{
    shred = shred_new(ctl);
    int result = take_shred_steps(ctl);
    for (size_t i = 0; i < KAFKA_PARTITIONS_MAX; i++) {
        SCAN_FREE(&shred_answers[i]);
    }
    shred_destroy(&shred);
    return result;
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
           : given_shred ? shred_all(ctl)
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
