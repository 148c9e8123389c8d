/* purge: removes records. Not repeated, so after a lost connection the outcome is unknown. */

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

int rg_stream_purge(struct rg_client *client, const char *stream, const struct rg_purge *what,
                    struct rg_purged *ret_purged)
{
    return rg_stream_purge_with(client, stream, what, 0, ret_purged);
}

int rg_stream_purge_with(struct rg_client *client, const char *stream, const struct rg_purge *what,
                         unsigned flags, struct rg_purged *ret_purged)
{
    int result = admin_check(client, "rg_stream_purge", stream != NULL && what != NULL);
    result = result < 0 ? result : admin_check_flags(flags, RG_ALL_PARTITIONS);
    if (result < 0) {
        return result;
    }
    if (what->before != 0 && what->keep != 0) {
        return error_note(ERR_USAGE, "rg_stream_purge: give `before` or `keep`, not both");
    }
    Railgun__Purge request = {MESSAGE(purge),
                              .stream = borrowed(stream),
                              WITH(scope, admin_scope(flags)),
                              UNLESS_0(before, what->before),
                              UNLESS_0(keep, what->keep),
                              UNLESS_0(forget_ids, what->forget_ids)};
    LOCAL_MESSAGE(Railgun__PurgeOk, ok);
    result = ADMIN_ASK(client, PURGE, &request, &ok);
    if (result == 0 && ret_purged != NULL) {
        *ret_purged = (struct rg_purged){
            .purged = ok->purged,
            .first_offset = ok->first_offset,
            .next_offset = ok->next_offset,
        };
    }
    return result;
}

int admin_check_removal(struct rg_client *client, const char *function, const char *stream,
                        const struct rg_remove *what)
{
    int result = admin_check(client, function,
                             stream != NULL && what != NULL &&
                                 (what->key.data != NULL || what->key.size == 0));
    if (result < 0) {
        return result;
    }
    int choices = (what->first != 0 || what->last != 0) + (what->key.size != 0) +
                  (span_of_text(what->filter).size != 0);
    return choices == 1 ? 0 : error_note(ERR_USAGE, "give either offsets, a key or a filter");
}

int rg_stream_remove(struct rg_client *client, const char *stream, const struct rg_remove *what,
                     uint64_t *ret_removed)
{
    uint64_t unused = 0;
    ret_removed = ret_removed != NULL ? ret_removed : &unused;
    *ret_removed = 0;
    int result = admin_check_removal(client, "rg_stream_remove", stream, what);
    if (result < 0) {
        return result;
    }
    bool has_range = what->first != 0 || what->last != 0;
    bool has_filter = span_of_text(what->filter).size != 0;
    Railgun__OffsetRange range = {MESSAGE(offset_range), WITH(first, what->first),
                                  WITH(last, what->last != 0 ? what->last : what->first)};
    Railgun__OffsetRange *ranges = &range;
    Railgun__Remove request = {MESSAGE(remove),
                               .stream = borrowed(stream),
                               .n_ranges = has_range,
                               .ranges = &ranges,
                               .has_key = what->key.size != 0,
                               .key = binary_of(what->key.data, what->key.size),
                               .filter = has_filter ? borrowed(what->filter) : NULL,
                               UNLESS_0(before, what->before),
                               UNLESS_0(keep, what->keep)};
    LOCAL_BUF(resume);
    do {
        LOCAL_MESSAGE(Railgun__RemoveOk, ok);
        result = ADMIN_ASK(client, REMOVE, &request, &ok);
        if (result == 0) {
            *ret_removed += ok->removed;
            buf_set(&resume, span_make(ok->resume.data, ok->resume.len));
            request.has_resume = ok->has_resume;
            request.resume = binary_of(resume.data, resume.size);
        }
    } while (result == 0 && request.has_resume);
    return result;
}
