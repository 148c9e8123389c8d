/* erase: removes records, has their bytes destroyed, and waits for that. Must never take an empty
 * key for a request without a selector: that would succeed, and leave the records. */
#include "client/admin/erase.h"

#include <poll.h>

#include "client/admin/admin.h"
#include "client/base/to_wire.h"
#include "common/base/clock.h"

enum { LOOK_MS = 500 };

int erase_send(struct rg_client *client, const char *stream, const struct rg_remove *what,
               bool hurries, struct erase_outcome *ret_outcome)
{
    *ret_outcome = (struct erase_outcome){0};
    int result = admin_check_removal(client, "rg_stream_erase", stream, what);
    if (result < 0) {
        return result;
    }
    if (what->before != 0 || what->keep != 0) {
        return error_note(ERR_USAGE, "an erasure takes neither `before` nor `keep`");
    }
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, what->first),
                                  WITH(last, what->last != 0 ? what->last : what->first)};
    Railgun__OffsetRange *ranges = &range;
    ProtobufCBinaryData key = binary_of(what->key.data, what->key.size);
    Railgun__Erase request = {
        MESSAGE(erase),
        .stream = borrowed(stream),
        .n_ranges = range.last != 0,
        .ranges = &ranges,
        .n_keys = key.len != 0,
        .keys = &key,
        .filter = span_of_text(what->filter).size != 0 ? borrowed(what->filter) : NULL,
        UNLESS_0(hurries, hurries)};
    LOCAL_BUF(resume);
    do {
        LOCAL_MESSAGE(Railgun__EraseOk, ok);
        result = ADMIN_ASK(client, ERASE, &request, &ok);
        if (result == 0) {
            ret_outcome->removed += ok->removed;
            ret_outcome->number = ok->erasure;
            buf_set(&resume, span_make(ok->resume.data, ok->resume.len));
            request.has_resume = ok->has_resume;
            request.resume = binary_of(resume.data, resume.size);
        }
    } while (result == 0 && request.has_resume);
    return result;
}

int erase_check(struct rg_client *client, const char *stream, uint64_t number)
{
    Railgun__Erasures request = {MESSAGE(erasures), .stream = borrowed(stream)};
    LOCAL_MESSAGE(Railgun__ErasuresOk, ok);
    int result = ADMIN_ASK(client, ERASURES, &request, &ok);
    if (result < 0 || ok->done >= number) {
        return result;
    }
    if (ok->newest < number) {
        return error_note(ERR_TIMEOUT, "the catalogue has lost this erasure: repeat it");
    }
    return ok->n_left != 0 && clock_real_us() > ok->due_us
               ? error_note(ERR_TIMEOUT, "the erasure is overdue: see `adminctl erasure status`")
               : ERR_AGAIN;
}

int rg_stream_erase(struct rg_client *client, const char *stream, const struct rg_remove *what,
                    bool wait, uint64_t *ret_removed)
{
    struct erase_outcome outcome;
    int result = erase_send(client, stream, what, wait, &outcome);
    if (ret_removed != NULL) {
        *ret_removed = outcome.removed;
    }
    if (result < 0 || !wait) {
        return result;
    }
    do {
        (void) poll(NULL, 0, LOOK_MS);
        result = erase_check(client, stream, outcome.number);
    } while (result == ERR_AGAIN);
    return result;
}
