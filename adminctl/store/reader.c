/* reader: see the header. */
#include "adminctl/store/reader.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/scan.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/request.h"
#include "adminctl/store/store.h"

int lost_list(struct ctl *ctl, const char *folder, const char *after,
              Railgun__ClusterOk **ret_answer)
{
    Railgun__Cluster request = RAILGUN__CLUSTER__INIT;
    request.op = RAILGUN__CLUSTER__OP__STORE_LIST;
    request.object = (char *) (uintptr_t) folder; /* only read */
    request.after = (char *) (uintptr_t) after;
    return store_send(ctl, &request, "list what is in the store", ret_answer);
}

int lost_walk(struct ctl *ctl, const char *folder, const char *after, lost_name_fn *visit, void *ud)
{
    char *last = mem_strdup(after);
    int result = 0;
    for (bool more = true; more;) {
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        result = lost_list(ctl, folder, last, &answer);
        more = result == 0 && answer->n_objects != 0;
        for (size_t i = 0; more && i < answer->n_objects; i++) {
            more = visit(ud, answer->objects[i]);
        }
        if (more) {
            mem_free(last);
            last = mem_strdup(answer->objects[answer->n_objects - 1]);
        }
    }
    mem_free(last);
    return result;
}

int lost_read(struct ctl *ctl, const char *name, uint64_t begin, size_t size, struct buf *out,
              char **ret_problem)
{
    while (out->size < size) {
        Railgun__Cluster request = RAILGUN__CLUSTER__INIT;
        LOCAL_MESSAGE(Railgun__ClusterOk, answer);
        Railgun__Error *refusal = NULL;
        request.has_op = request.has_position = 1;
        request.op = RAILGUN__CLUSTER__OP__STORE_READ;
        request.object = (char *) (uintptr_t) name; /* only read */
        request.position = begin + out->size;
        int error = ask_quietly(ctl, ASK_CLUSTER, &request.base, &railgun__cluster_ok__descriptor,
                                (ProtobufCMessage **) (void *) &answer, &refusal);
        if (error == ERR_TIER_UNAVAILABLE) {
            bool has_reason = refusal != NULL && refusal->detail != NULL;
            *ret_problem = mem_strdup(has_reason ? refusal->detail : err_text(error));
        }
        if (error == ERR_TIER_UNAVAILABLE || error == ERR_NOT_FOUND) { /* it was just deleted */
            SCAN_FREE(&refusal);
            return 0;
        }
        if (error != 0) {
            return ask_explain(ctl, error, refusal, "read the store");
        }
        size_t got = answer->content.len;
        buf_append(out, span_make(answer->content.data, got));
        if (got == 0) {
            break;
        }
    }
    return 0;
}
