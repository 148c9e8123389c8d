/* dead_letters: lists, replays and drops the dead letters of a group. */
#include "common/base/err.h"
#include "common/base/mem.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"
#include "common/base/minmax.h"

/* Send a request about dead letters. Free *ret_ok with SCAN_FREE. */
static int dead_ask(struct rg_client *client, const char *stream, const char *group,
                    Railgun__DeadLetters *request, Railgun__DeadLetters__Op op,
                    Railgun__DeadLettersOk **ret_ok)
{
    int result = admin_check(client, "rg_dead_letters_*", stream != NULL && group != NULL);
    if (result < 0) {
        return result;
    }
    request->stream = borrowed(stream);
    request->group = borrowed(group);
    request->has_op = true;
    request->op = op;
    return ADMIN_ASK(client, DEAD_LETTERS, request, ret_ok);
}

int rg_dead_letters_list(struct rg_client *client, const char *stream, const char *group,
                         uint64_t after, uint32_t limit, struct rg_dead_letters *ret_letters)
{
    Railgun__DeadLetters request = {MESSAGE(dead_letters), WITH(after, after),
                                    UNLESS_0(limit, limit)};
    LOCAL_MESSAGE(Railgun__DeadLettersOk, ok);
    if (ret_letters == NULL) {
        return error_note(ERR_USAGE, "rg_dead_letters_list: ret_letters is NULL");
    }
    int result = dead_ask(client, stream, group, &request, RAILGUN__DEAD_LETTERS__OP__LIST, &ok);
    if (result < 0) {
        return result;
    }
    struct rg_dead_letters letters = {
        .dlq_stream = text_copy(ok->dlq_stream),
        .items = mem_new_array(ok->n_items, sizeof(*letters.items)),
        .count = ok->n_items,
        .more = ok->more,
    };
    for (size_t i = 0; i < ok->n_items; i++) {
        const Railgun__DeadLetter *item = ok->items[i];
        letters.items[i] = (struct rg_dead_letter){
            .offset = item->offset,
            .dlq_offset = item->dlq_offset,
            .reason = text_copy(item->reason),
            .failed = item->failed,
            .attempts = item->attempts,
            .last_error = text_copy(item->last_error),
            .dlq_stream = text_copy(item->dlq_stream != NULL ? item->dlq_stream : ok->dlq_stream),
        };
    }
    *ret_letters = letters;
    return result;
}

void rg_dead_letters_free(struct rg_dead_letters *letters)
{
    if (letters == NULL) {
        return;
    }
    for (size_t i = 0; i < letters->count; i++) {
        mem_free(letters->items[i].reason);
        mem_free(letters->items[i].last_error);
        mem_free(letters->items[i].dlq_stream);
    }
    mem_free(letters->items);
    mem_free(letters->dlq_stream);
    *letters = (struct rg_dead_letters){0};
}

static int dead_change(struct rg_client *client, const char *stream, const char *group,
                       Railgun__DeadLetters__Op op, uint64_t first, uint64_t last,
                       uint64_t *ret_changed)
{
    LOCAL_MESSAGE(Railgun__DeadLettersOk, ok);
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, max_u64(first, 1)),
                                  WITH(last, last)};
    Railgun__OffsetRange *ranges[] = {&range};
    Railgun__DeadLetters request = {MESSAGE(dead_letters), .ranges = ranges, .n_ranges = last != 0,
                                    UNLESS_0(all, last == 0)};
    int result = dead_ask(client, stream, group, &request, op, &ok);
    if (result == 0 && ret_changed != NULL) {
        *ret_changed = ok->changed;
    }
    return result;
}

int rg_dead_letters_replay(struct rg_client *client, const char *stream, const char *group,
                           uint64_t first, uint64_t last, uint64_t *ret_changed)
{
    return dead_change(client, stream, group, RAILGUN__DEAD_LETTERS__OP__REPLAY, first, last,
                       ret_changed);
}

int rg_dead_letters_drop(struct rg_client *client, const char *stream, const char *group,
                         uint64_t first, uint64_t last, uint64_t *ret_changed)
{
    return dead_change(client, stream, group, RAILGUN__DEAD_LETTERS__OP__DROP, first, last,
                       ret_changed);
}
