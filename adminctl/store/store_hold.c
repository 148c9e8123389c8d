/* store_hold: see the header. */
#include "adminctl/store/store_hold.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/wire/mode.h"

#include "adminctl/base/request.h"
#include "adminctl/store/saved_catalog.h"

/* Below level 7, a restore has no hold, and a node of 0.5.0 would end any hold for a RESUME. */
static int ask_level(struct ctl *ctl, bool *ret_has_causes)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster status = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__SET)};
    int result = ASK(ctl, &status, "ask for the cluster's level", &answer);
    *ret_has_causes = result == 0 && answer->level >= CLUSTER_LEVEL_SEVEN;
    return result;
}

static int begin(struct ctl *ctl, const char *note)
{
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__HOLD)};
    bool has_causes = false;
    int result = ask_level(ctl, &has_causes);
    if (!has_causes) {
        return result;
    }
    result = ASK(ctl, &request, "put the cluster on hold", NULL);
    if (result == 0) {
        ctl_note("the cluster is on hold until %s", note);
    }
    return result;
}

int store_hold_begin(struct ctl *ctl)
{
    struct uuid own;
    struct uuid owner = {{0}};
    int result = lost_own_cluster(ctl, &own);
    result = result == 0 ? lost_owner(ctl, &owner) : result;
    if (result != 0 || uuid_equal(&own, &owner)) {
        return result;
    }
    return begin(ctl, "`adminctl store take-over --yes`: nothing expires, no timer fires, and the "
                      "restored users cannot log in. To end the hold in a drill: adminctl cluster "
                      "resume");
}

int store_hold_replace(struct ctl *ctl)
{
    return begin(ctl, "this command has succeeded");
}

/* A lone node puts an old copy of its disks on hold at any level. */
static int ask_is_alone(struct ctl *ctl, bool *ret_is_alone)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster status = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__STATUS)};
    int result = ASK(ctl, &status, "ask for the cluster's nodes", &answer);
    *ret_is_alone = result == 0 && answer->n_nodes <= 1;
    return result;
}

int store_hold_end(struct ctl *ctl)
{
    LOCAL_MESSAGE(Railgun__ClusterOk, answer);
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__RESUME),
                                WITH(hold, HOLD_OLD_COPY)};
    bool has_causes = false;
    int result = ask_level(ctl, &has_causes);
    if (result == 0 && !has_causes) {
        result = ask_is_alone(ctl, &has_causes);
    }
    if (!has_causes) {
        return result;
    }
    result = ASK(ctl, &request, "end the hold", &answer);
    return result == 0 && answer->n_unconfirmed != 0
               ? ctl_refuse(ERR_TIMEOUT,
                            "the store is taken over, but node %" PRIu32 " may still be on hold. "
                            "Start that node: it then follows the others",
                            answer->unconfirmed[0])
               : result;
}
