/* erase: BUS_CATALOG_ERASE begins an erasure, and BUS_CATALOG_ERASURES says how far they are. Must
 * never put a key or a filter into the catalogue's log. */
#include "raftd/requests/handle.h"

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "raftd/base/level.h"
#include "raftd/base/raftd.h"
#include "raftd/health/erasures.h"
#include "raftd/health/survey.h"

/* Returns 0, or an error with its reason. */
static int check_form(struct call *call, const char **ret_namespace)
{
    const Railgun__Erase *what = call->erase->erase;
    const char *reason = NULL;
    if (what == NULL || ensure_name_problem(what->stream) != NULL) {
        return call_refuse(call, ERR_BAD_REQUEST, "stream: not a valid name");
    }
    if (what->stream_id.len != 0 && what->stream_id.len != sizeof(struct uuid)) {
        return call_refuse(call, ERR_BAD_REQUEST, "stream_id: must have 16 bytes");
    }
    int error = ensure_namespace(call->erase->namespace_, ret_namespace, &reason);
    if (error != 0) {
        buf_printf(&call->detail, "namespace: %s", reason);
    }
    return error;
}

/* Do outputs wait for the stream, or for its table of timers? */
static bool has_waiting_outputs(const struct raftd *self, const Railgun__CatalogErase *command)
{
    const struct reports *reports = survey_reports(raftd_survey(self));
    uint64_t log_groups[2];
    size_t count = catalog_erasure_targets(raftd_catalog(self), command, log_groups);
    for (size_t i = 0; reports != NULL && i < count; i++) {
        if (erasures_target_refuses(reports, log_groups[i])) {
            return true;
        }
    }
    return false;
}

int handle_erase(struct raftd *self, struct call *call)
{
    const char *namespace_ = NULL;
    int error = level_need_seven(raftd_catalog(self), "an erasure", &call->detail);
    if (error != 0) {
        return error;
    }
    error = check_form(call, &namespace_);
    if (error != 0) {
        return error;
    }
    const Railgun__Erase *asked = call->erase->erase;
    Railgun__Erase what = {MESSAGE(erase), .stream = asked->stream,
                           .has_stream_id = asked->stream_id.len != 0,
                           .stream_id = asked->stream_id, UNLESS_0(hurries, asked->hurries)};
    Railgun__CatalogErase command = {MESSAGE(catalog_erase), .namespace_ = borrowed(namespace_),
                                     .erase = &what};
    if (call->erase->by_content && has_waiting_outputs(self, &command)) {
        (void) raftd_propose_own(self, RAFTD_COMMAND(.erase = &command)); /* the client repeats */
        /* After a TIMEOUT, frontd would ask again, without removing the outputs that arrive. */
        return call_refuse(call, ERR_DIFFERS, ERASURE_OUTPUTS_WAIT);
    }
    raftd_propose(self, RAFTD_COMMAND(.erase = &command), call->ticket, span_of("erasure"));
    return 0;
}

/* A request that waits for the reports of the nodes. */
struct question {
    struct raftd *raftd;
    uint64_t ticket;
};

static void on_reports(void *ud, const struct reports *reports)
{
    struct question *question = ud;
    if (reports != NULL) {
        LOCAL_BUF(meta);
        erasures_write(raftd_catalog(question->raftd), reports, &meta);
        raftd_reply(question->raftd, question->ticket, RAILGUN__BUS_TYPE__BUS_CATALOG_ERASURES,
                    buf_span(&meta));
    }
    mem_free(question);
}

int handle_erasures(struct raftd *self, struct call *call)
{
    struct question question = {self, call->ticket};
    survey_ask(raftd_survey(self), on_reports, mem_copy(&question, sizeof(question)));
    return 0;
}
