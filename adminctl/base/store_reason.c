/* store_reason: see the header. */
#include "adminctl/base/store_reason.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"

#include "adminctl/base/request.h"

void store_reason(const struct ctl *ctl, const char *detail, struct buf *out)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    struct ctl asking = *ctl;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STORE)};
    /* first, because a request overwrites the text of rg_last_error */
    buf_append_text(out,
                    detail != NULL && detail[0] != '\0' ? detail : err_text(ERR_TIER_UNAVAILABLE));
    if (ctl->client != NULL && ASK_QUIETLY(&asking, &request, &answer, NULL) == 0 &&
        answer->store != NULL && answer->store->problem != NULL &&
        strstr(buf_text(out), answer->store->problem) == NULL) {
        buf_printf(out, ": %s", answer->store->problem);
    }
}
