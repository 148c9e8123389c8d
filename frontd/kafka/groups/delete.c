/* delete: DeleteGroups. Must not delete a group that has members or native consumers. */
#include "frontd/kafka/groups/groups.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/kafka/groups/group_settings.h"
#include "frontd/kafka/groups/share_members.h"
#include "frontd/kafka/groups/share_type.h"

struct deletion {
    struct span name;
    const struct known_group *group;
    int error;
};

struct deletions {
    struct deletion *items;
    int64_t count;
    int64_t stored; /* so many need nothing more */
};

/* The answer to a Describe or a Delete. */
static void deletion_answer(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct deletion *deletion = ud;
    (void) call;
    if (answer->error != 0 && answer->error != ERR_NOT_FOUND) {
        deletion->error = groups_error_of(answer->error);
    }
}

static void deletion_look(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct deletion *deletion = ud;
    struct span info = describe_ok_view(answer->body).group;
    deletion_answer(call, ud, answer);
    if (answer->error == 0 &&
        (deletion->group->is_share ? share_is_at_work(answer->body)
                                   : group_info_view(info).members.count != 0)) {
        deletion->error = KAFKA_NON_EMPTY_GROUP;
    }
}

static void deletions_ask(struct kafka_call *call, uint32_t type, kafka_answer_fn *answer)
{
    const struct deletions *all = call->state;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        struct deletion *deletion = &all->items[i];
        for (const struct partition *each = deletion->error == 0 ? deletion->group->positions.first
                                                                 : NULL;
             each != NULL; each = each->next) {
            kafka_ask_about(call, type, each->stream, deletion->group->name, answer, deletion);
        }
    }
}

static void deletions_reply(struct kafka_call *call)
{
    const struct deletions *all = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(ARRAY, all->count));
    for (int64_t i = 0; i < all->count; i++) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, all->items[i].name),
                    PUT(I16, all->items[i].error), PUT_TAGS());
    }
    kafka_reply(call);
}

static kafka_step_fn deletions_store;

static void deletion_stored(struct kafka_call *call, int error)
{
    struct deletions *all = call->state;
    all->items[all->stored++].error = error;
    kafka_then(call, deletions_store);
}

static bool has_roster(const struct kafka_call *call, const struct deletion *deletion)
{
    return deletion->error == 0 && deletion->group->past.is_known &&
           empty_find(call->frontd, call->session->namespace_, deletion->group->name).is_known;
}

/* Mark each roster that the catalogue does not show as deleted yet, and wait for the outcome. */
static void deletions_store(struct kafka_call *call)
{
    struct deletions *all = call->state;
    for (; all->stored < all->count && !call->in.is_bad; all->stored++) {
        const struct deletion *deletion = &all->items[all->stored];
        if (has_roster(call, deletion)) {
            handover_set_exists(groups_handover(call), deletion->name, false);
            handover_await(groups_handover(call), deletion->name, call, deletion_stored);
            return;
        }
    }
    deletions_reply(call);
}

/* The offsets are gone. Write all rosters at once, so that they share the catalogue's syncs. The
 * first one is written last: when deletions_store has waited for it, the others are stored too. */
static void deletions_mark(struct kafka_call *call)
{
    const struct deletions *all = call->state;
    bool is_first = true;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        if (has_roster(call, &all->items[i])) {
            if (!is_first) {
                handover_set_exists(groups_handover(call), all->items[i].name, false);
            }
            is_first = false;
        }
    }
    deletions_store(call);
}

static void deletions_apply(struct kafka_call *call)
{
    const struct deletions *all = call->state;
    for (int64_t i = 0; i < all->count && !call->in.is_bad; i++) {
        if (all->items[i].error == 0) {
            group_settings_mark_share(call, all->items[i].name, false, &all->items[i].error);
        }
    }
    deletions_ask(call, BODY(DELETE), deletion_answer);
    kafka_then(call, deletions_mark);
}

static bool is_in_others_stream(const struct kafka_call *call, struct span native)
{
    const struct catalog_group **all = kafka_group_set(call, native)->all;
    bool is_in = false;
    for (size_t i = 0; all[i] != NULL && !is_in; i++) {
        is_in = !span_is(all[i]->stream, KAFKA_GROUP_SETTINGS) &&
                !kafka_allows_in(call, NEED_DELETE, all[i]->stream, native);
    }
    return is_in;
}

/* For a user who may delete the group only in some streams. */
static bool may_delete(struct kafka_call *call, const struct known_group *group)
{
    for (const struct partition *each = group->positions.first; each != NULL; each = each->next) {
        if (!kafka_allows_in(call, NEED_DELETE, each->stream, group->name)) {
            return false;
        }
    }
    return group->positions.first != NULL || (kafka_may_by_name(call, NEED_DELETE, group->name) &&
                                              !is_in_others_stream(call, group->name));
}

static void deletions_begin(struct kafka_call *call)
{
    struct deletions *all = call->state = KAFKA_NEW(call, 1, struct deletions);
    KAFKA_READ(&call->in, GET(ARRAY, &all->count));
    all->items = KAFKA_NEW(call, all->count, struct deletion);
    struct known_groups known = {.by_native = hash_new()};
    for (int64_t i = 0; i < all->count; i++) {
        struct deletion *deletion = &all->items[i];
        struct span native;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &deletion->name));
        deletion->error = groups_check_for(call, NEED_DELETE, deletion->name, &native);
        known.sees_all = kafka_may_in(call, NEED_DELETE, span_of("#"), native);
        deletion->group =
            deletion->error == 0 ? groups_take(call, &known, deletion->name, native) : NULL;
        if (deletion->error == 0 && deletion->group == NULL) {
            deletion->error = groups_why_missing(&known, native);
        } else if (deletion->error == 0 &&
                   (deletion->group->members != NULL || share_has_members(call, deletion->name))) {
            deletion->error = KAFKA_NON_EMPTY_GROUP;
        } else if (deletion->error == 0 && !known.sees_all && !may_delete(call, deletion->group)) {
            deletion->error = KAFKA_GROUP_AUTHORIZATION_FAILED;
        }
    }
    hash_destroy(&known.by_native);
    deletions_ask(call, BODY(DESCRIBE), deletion_look);
    kafka_then(call, deletions_apply);
}

void groups_delete(struct kafka_call *call)
{
    kafka_prepare_change(call, deletions_begin);
}
