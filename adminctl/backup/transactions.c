/* transactions: see the header. Changes nothing. Must never wait for a transaction that began after
 * the command: a busy topic always has an open one. */
#include "adminctl/backup/transactions.h"

#include <inttypes.h>
#include <poll.h>

#include "common/base/err.h"
#include "common/base/hint.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "adminctl/base/partitions.h"
#include "adminctl/base/request.h"
#include "adminctl/records/message.h"

enum { WAIT_MS = 30000, LOOK_MS = 100 };

static uint64_t deadline_ms(const struct ctl *ctl)
{
    return ctl_now_ms() + (options_has(span_of("timeout")) ? ctl->timeout_ms : WAIT_MS);
}

/* Returns false if the wait is over. */
static bool pause_before(uint64_t until_ms)
{
    if (ctl_now_ms() >= until_ms || message_is_stopped()) {
        return false;
    }
    (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
    return true;
}

static int describe(struct ctl *ctl, const char *stream, Railgun__DescribeOk **ret_answer)
{
    const char *what = STR_FORMAT(320, "%s stream '%.255s'",
                                  strcmp(ctl->verb, "backup") == 0 ? "back up" : ctl->verb, stream);
    return ask_describe(ctl, stream, NULL, what, ret_answer);
}

/* --- open transactions --- */

/* Lower *end to the stream's end. Set it to 0 if readers get all records below it. */
static int look(struct ctl *ctl, const char *stream, uint64_t *end, uint64_t *ret_stable)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    int result = describe(ctl, stream, &answer);
    if (result != 0) {
        return result;
    }
    const Railgun__StreamInfo *info = answer->stream;
    *ret_stable = info->has_stable_offset ? info->stable_offset : info->next_offset;
    *end = min_u64(*end, info->next_offset);
    *end = *end > *ret_stable ? *end : 0;
    return 0;
}

static int await_end(struct ctl *ctl, const char *stream, uint64_t end, uint64_t until_ms)
{
    while (end != 0) {
        uint64_t stable = 0;
        int result = look(ctl, stream, &end, &stable);
        if (result != 0) {
            return result;
        }
        if (end != 0 && !pause_before(until_ms)) {
            return ctl_refuse(ERR_TIMEOUT,
                              "an open transaction holds back the offsets %" PRIu64 " to %" PRIu64
                              " of stream '%s'. Repeat the command when the transaction has "
                              "ended, or raise --timeout. `%s` shows it",
                              stable, end - 1, stream, HINT("adminctl stream info %s", stream));
        }
    }
    return 0;
}

int transactions_await(struct ctl *ctl, const char *stream, uint64_t below)
{
    return await_end(ctl, stream, below, deadline_ms(ctl));
}

/* All ends are noted first. Otherwise each partition would wait for a new transaction. */
int transactions_await_chosen(struct ctl *ctl, uint64_t below)
{
    const struct partitions *chosen = ctl->partitions;
    if (!chosen->is_whole) {
        return transactions_await(ctl, ctl->arguments[0], below);
    }
    uint64_t *ends = MEM_NEW_ARRAY(chosen->count, uint64_t);
    int result = 0;
    for (uint32_t i = 0; result == 0 && i < chosen->count; i++) {
        ends[i] = below;
        result = look(ctl, PARTITION_NAME(chosen->topic, i), &ends[i], &(uint64_t){0});
    }
    uint64_t until_ms = deadline_ms(ctl);
    for (uint32_t i = 0; result == 0 && i < chosen->count; i++) {
        result = await_end(ctl, PARTITION_NAME(chosen->topic, i), ends[i], until_ms);
    }
    mem_free(ends);
    return result;
}

/* --- waiting outputs --- */

static bool has_inputs(struct ctl *ctl, const struct backup *backup)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    Railgun__ReadState request = {MESSAGE(read_state), .stream = backup->name,
                                  WITH(head_only, true)};
    return backup->removed == 0 && ASK_QUIETLY(ctl, &request, &answer, NULL) == 0 &&
           answer->state != NULL && answer->state->owed_from >= backup->first_offset;
}

int transactions_await_outputs(struct ctl *ctl, const struct backup *backup)
{
    for (uint64_t until_ms = deadline_ms(ctl);;) {
        LOCAL_MESSAGE(Railgun__DescribeOk, answer);
        int result = describe(ctl, backup->name, &answer);
        if (result != 0 || answer->stream->n_outbox == 0 || has_inputs(ctl, backup)) {
            return result;
        }
        if (!pause_before(until_ms)) {
            return ctl_refuse(ERR_TIMEOUT,
                              "outputs of transactions wait in stream '%s', and their inputs may "
                              "be removed, so no file would have them. Repeat the command when "
                              "the outputs are stored. `%s` says why they wait",
                              backup->name, HINT("adminctl stream info %s", backup->name));
        }
    }
}
