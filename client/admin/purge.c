/* purge: removes records. Not repeated, so after a lost connection the outcome is unknown. */
#include <string.h>

#include "common/base/err.h"

#include "client/admin/admin.h"
#include "client/base/to_wire.h"

int rg_stream_purge(struct rg_client *client, const char *stream, const struct rg_purge *what,
                    struct rg_purged *ret_purged)
{
    int result = admin_check(client, "rg_stream_purge", stream != NULL && what != NULL);
    if (result < 0) {
        return result;
    }
    Railgun__Purge request = RAILGUN__PURGE__INIT;
    LOCAL_MESSAGE(Railgun__PurgeOk, ok);
    request.stream = text_of(stream);
    request.has_before = what->before != 0;
    request.before = what->before;
    request.has_keep = what->before == 0 && what->keep != 0;
    request.keep = what->keep;
    request.has_forget_ids = what->forget_ids;
    request.forget_ids = what->forget_ids;
    result = ADMIN_ASK(client, PURGE, &request, false, &ok);
    if (result == 0 && ret_purged != NULL) {
        *ret_purged = (struct rg_purged){
            .purged = ok->purged,
            .first_offset = ok->first_offset,
            .next_offset = ok->next_offset,
        };
    }
    return result;
}
