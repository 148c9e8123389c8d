/* take_newer: see the header. Records cannot be added to an open stream with their old times. So a
 * stream that is behind is deleted, with its grace period, and restored. Must never replace a
 * stream that has got a record since it was compared. */
#include "adminctl/repair/take_newer.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/wire/log.view.h"
#include "common/wire/rewind.h"

#include "adminctl/backup/rebuild.h"
#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/store/cmd_restore.h"
#include "adminctl/store/store_hold.h"

typedef bool pairing_test_fn(const struct pairing *pairing);
typedef int pairing_fn(struct ctl *inside, const struct pairing *pairing);

/* The pairings are in the order of their namespaces, so each needs only one connection. */
static int each_pairing(struct left_behind *found, pairing_test_fn *is_chosen, pairing_fn *visit)
{
    const char *namespace_ = NULL;
    struct ctl inside;
    int result = 0;
    for (size_t i = 0; result == 0 && i < found->live.count; i++) {
        const struct pairing *pairing = &found->pairings[i];
        if (!is_chosen(pairing)) {
            continue;
        }
        if (namespace_ == NULL || strcmp(namespace_, pairing->own->stream->namespace_) != 0) {
            if (namespace_ != NULL) {
                namespaces_leave(found->ctl, &inside);
            }
            namespace_ = pairing->own->stream->namespace_;
            result = restore_enter(found->ctl, namespace_, &inside);
        }
        result = result == 0 ? visit(&inside, pairing) : result;
    }
    if (namespace_ != NULL) {
        namespaces_leave(found->ctl, &inside);
    }
    return result;
}

/* --- deleting --- */

static bool is_replaced(const struct pairing *pairing)
{
    const struct family *family = pairing->family;
    return pairing_is_live(pairing) && family_is_taken(family) &&
           (family->has_old_streams || !family->is_restoring);
}

/* A table of timers is deleted and undeleted with its stream. */
static bool is_deleted_by_name(const struct pairing *pairing)
{
    return is_replaced(pairing) && backup_timers_of(&pairing->saved->backup).size == 0;
}

static ProtobufCBinaryData id_for_clients(const Railgun__CatalogStream *stream)
{
    return stream->repair != NULL ? stream->repair->sender_id : stream->stream_id;
}

static int delete_stream(struct ctl *inside, const struct pairing *pairing)
{
    const Railgun__CatalogStream *own = pairing->own->stream;
    Railgun__Delete request = {MESSAGE(delete), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               .name = own->name, WITH(stream_id, id_for_clients(own)),
                               WITH(allow_data_loss, true)};
    ctl_note("stream '%s' is replaced by the store's newer one, and gets a new ID",
             pairing->saved->path);
    return ASK(inside, &request, STR_FORMAT(320, "replace stream '%.255s'", own->name), NULL);
}

/* An empty queue has no grace period. The next run restores it. */
static int undelete_stream(struct ctl *inside, const struct pairing *pairing)
{
    const Railgun__CatalogStream *own = pairing->own->stream;
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Undelete request = {MESSAGE(undelete), .name = own->name,
                                 WITH(stream_id, id_for_clients(own))};
    int error = ASK_QUIETLY(inside, &request, NULL, &refusal);
    return ask_explain(inside, error == ERR_NOT_FOUND ? 0 : error, refusal,
                       STR_FORMAT(320, "undelete stream '%.255s'", own->name));
}

static bool has_grown(struct census *census, const struct pairing *pairing)
{
    bool has = false;
    for (size_t i = 0; !has && i < census->node_count; i++) {
        const struct node_answer *node = &pairing->own->nodes[i];
        LOCAL_MESSAGE(Railgun__RepairOk, answer);
        if (diagnosis_is_replica(node->report)) {
            answer = census_ask_replica(census, RAILGUN__REPAIR__STEP__REPORT, node->node,
                                        pairing->own->log_group);
        }
        has = answer != NULL && answer->replicas[0]->next_offset > pairing->own_end;
    }
    return has;
}

static int delete_replaced(struct left_behind *found)
{
    int result = each_pairing(found, is_deleted_by_name, delete_stream);
    result = result == 0 ? census_refresh(&found->census) : result;
    for (size_t i = 0; result == 0 && i < found->live.count; i++) {
        const struct pairing *pairing = &found->pairings[i];
        if (is_replaced(pairing) && has_grown(&found->census, pairing)) {
            (void) each_pairing(found, is_deleted_by_name,
                                undelete_stream); /* errors are printed */
            result =
                ctl_refuse(ERR_DIFFERS,
                           "cannot take the store over: stream '%s' has just got records, so "
                           "no stream is replaced. Stop its publishers, and repeat the command",
                           pairing->saved->path);
        }
    }
    return result;
}

/* --- restoring --- */

/* The comparison has used up some of the states, so read them again. They may also be newer. */
static int restore_taken(struct left_behind *found, bool *ret_is_complete)
{
    struct hash *pairings = hash_new();
    struct lost_live live = {0};
    for (size_t i = 0; i < found->live.count; i++) {
        struct pairing *pairing = &found->pairings[i];
        (void) hash_put(pairings, span_of(pairing->saved->path), pairing); /* each comes once */
    }
    int result = lost_live_find(found->ctl, found->masters, &found->wish, &live);
    for (size_t i = 0; i < live.count; i++) {
        const struct pairing *pairing = hash_get(pairings, span_of(live.items[i].path));
        bool is_taken = pairing != NULL && family_is_taken(pairing->family);
        /* Its end tells the restored streams which of their moves have arrived. */
        bool stays = pairing != NULL && pairing->family->obstacle == NULL &&
                     pairing_is_live(pairing) && !(is_taken && is_replaced(pairing));
        live.items[i].is_open = !is_taken || (stays && !pairing->own->stream->spec->restoring);
        live.items[i].end = stays ? pairing->own_end : 0;
        if (is_taken && !pairing_is_live(pairing)) {
            ctl_note("stream '%s' is restored from the store", live.items[i].path);
        }
    }
    result =
        result == 0 ? restore_streams(found->ctl, found->masters, &live, ret_is_complete) : result;
    lost_live_release(&live);
    hash_destroy(&pairings);
    return result;
}

/* --- groups --- */

static bool takes_groups(const struct pairing *pairing)
{
    const Railgun__StreamSpec *spec = pairing_is_live(pairing) ? pairing->own->stream->spec : NULL;
    return spec != NULL && pairing->has_later_groups && !family_is_taken(pairing->family) &&
           pairing->saved->backup.group_count != 0 && or_empty(spec->copy_of)[0] == '\0' &&
           spec->frozen == 0;
}

static uint64_t has_nothing(void *ud, struct span target)
{
    (void) ud;
    (void) target;
    return 0;
}

/* The position up to which all outputs of the group were stored in their targets. */
static uint64_t safe_position(const struct lost_stream *saved, const struct backup_group *group)
{
    struct span state = buf_span(&saved->outbox);
    uint64_t safe = rewind_floor(state, group->id, has_nothing, NULL);
    VIEW_EACH (txn_output, output, stream_state_view(state).outbox) {
        safe = output.group_id == group->id ? min_u64(safe, output.floor) : safe;
    }
    return safe;
}

/* A group never goes back, and never passes a message whose outputs may be missing here. */
static int take_group(struct ctl *inside, const struct pairing *pairing, struct backup_group *group)
{
    const struct backup *backup = &pairing->saved->backup;
    const char *name = pairing->own->stream->name;
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    LOCAL_MESSAGE(Railgun__Error, refusal);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_GROUP),
                                 .name = borrowed(name), .group = group->name};
    int error = ASK_QUIETLY(inside, &request, &answer, &refusal);
    if (error != 0 && error != ERR_NOT_FOUND) {
        return ask_explain(inside, error, refusal, "compare a group with the store");
    }
    uint64_t safe = safe_position(pairing->saved, group);
    group->position = min_u64(min_u64(group->position, safe), pairing->own_end - 1);
    if (error == 0 && (answer->group == NULL || answer->group->floor >= group->position)) {
        return 0;
    }
    buf_reset(&group->dead_list); /* only a stream that is being restored takes it */
    ctl_note("stream '%s': group '%s' continues after offset %" PRIu64 ", as in the store",
             pairing->saved->path, group->name, group->position);
    return rebuild_group(inside, name, backup, group, &backup->stream_id);
}

static int take_groups(struct ctl *inside, const struct pairing *pairing)
{
    int result = 0;
    for (size_t i = 0; result == 0 && i < pairing->saved->backup.group_count; i++) {
        result = take_group(inside, pairing, &pairing->saved->backup.groups[i]);
    }
    return result;
}

int take_newer_streams(struct left_behind *found, bool *ret_is_complete)
{
    bool takes_any = false;
    for (size_t i = 0; i < found->live.count; i++) {
        takes_any |= family_is_taken(found->pairings[i].family);
    }
    *ret_is_complete = true;
    int result = takes_any ? store_hold_replace(found->ctl) : 0;
    result = result == 0 && takes_any ? delete_replaced(found) : result;
    result = result == 0 && takes_any ? restore_taken(found, ret_is_complete) : result;
    return result == 0 ? each_pairing(found, takes_groups, take_groups) : result;
}
