/* store: sends a request about the object store to the cluster. */
#include "adminctl/store/store.h"

#include "common/base/err.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"

int store_send(struct ctl *ctl, Railgun__Cluster *request, const char *what,
               Railgun__ClusterOk **ret_answer)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    bool is_for_root = request->op != RAILGUN__CLUSTER__OP__STORE &&
                       request->op != RAILGUN__CLUSTER__OP__CHECK_STORE;
    request->has_op = 1;
    int result = is_for_root ? access_connect_root(ctl, NULL) : ctl_connect(ctl);
    if (result != 0) {
        return result;
    }
    int error = ASK_QUIETLY(ctl, request, ret_answer, &refusal);
    if (refusal != NULL &&
        (error == ERR_TIER_UNAVAILABLE || error == ERR_BAD_CONFIG || error == ERR_NOT_FOUND)) {
        return ctl_fail_with(error, refusal->detail, "correct this, then run the command again",
                             "cannot %s", what);
    }
    return ask_explain(ctl, error, refusal, what);
}

int store_ask(struct ctl *ctl, Railgun__Cluster__Op op, const char *what,
              Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = {MESSAGE(cluster), .op = op};
    return store_send(ctl, &request, what, ret_answer);
}
