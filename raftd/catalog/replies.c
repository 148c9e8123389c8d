/* replies: see the header. Must never put a secret into a reply: replies are stored and copied. */
#include "raftd/catalog/replies.h"

#include "common/base/err.h"
#include "common/bus/bus.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/stamp.view.h"
#include "raftd/catalog/private.h"

struct result catalog_refusal(int error, const char *detail, struct buf *out)
{
    VIEW_WRITE(out, error, .code = (uint32_t) -error, .text = span_of(err_text(error)),
               .detail = span_or_empty(detail));
    return (struct result){.status = error, .reply = buf_span(out)};
}

static void put_diffs(const struct ensure_decision *decision, uint32_t field, struct buf *out)
{
    for (unsigned i = 0; i < decision->diff_count; i++) {
        const struct ensure_diff *diff = &decision->diffs[i];
        size_t item = pb_begin(out, field);
        VIEW_WRITE(out, diff, .path = span_of(diff->path), .effect = span_of(diff->class_),
                   WITH(current, span_of(diff->current)), WITH(wanted, span_of(diff->wanted)));
        pb_end(out, item);
    }
}

/* Append an EnsureOk or an Error. */
static void put_ensure(const struct catalog *self, const struct ensure_decision *decision,
                       struct buf *out)
{
    const struct uuid *id = &decision->stream_id;
    if (decision->error == 0) {
        VIEW_WRITE(out, ensure_ok, .result = decision->result);
        put_diffs(decision, ENSURE_OK__DIFF, out);
        VIEW_WRITE(out, ensure_ok, WITH(version, decision->version),
                   .stream_id = uuid_is_nil(id) ? span_of("") : uuid_span(id),
                   WITH(revision, self->applied));
    } else {
        (void) catalog_refusal(decision->error, decision->detail, out); /* `out` has it */
        put_diffs(decision, ERROR__DIFF, out);
    }
}

static void put_steps(const struct catalog *self, const struct catalog_outcome *outcome,
                      size_t diffs_max, struct buf *out)
{
    const struct catalog_steps *steps = &outcome->steps;
    bool is_applied = !outcome->is_unchanged && !catalog_steps_are_refused(steps);
    for (size_t i = 0; i < steps->count; i++) {
        struct ensure_decision shown = steps->items[i].decision;
        shown.diff_count = out->size < diffs_max ? shown.diff_count : 0;
        if (!is_applied && shown.action == ENSURE_DO_CREATE) {
            shown.stream_id = (struct uuid){0};
        }
        size_t item = pb_begin(out, ENSURE_ALL_OK__OUTCOMES);
        size_t field =
            pb_begin(out, shown.error == 0 ? ENSURE_OUTCOME__OK : ENSURE_OUTCOME__REFUSAL);
        put_ensure(self, &shown, out);
        pb_end(out, field);
        VIEW_WRITE(out, ensure_outcome, .version_before = steps->items[i].version_before);
        pb_end(out, item);
    }
    VIEW_WRITE(out, ensure_all_ok, WITH(revision, self->applied));
}

static void put_lock(const struct catalog *self, const struct catalog_outcome *outcome,
                     struct buf *out)
{
    char *paths[SPEC_FIELDS_MAX];
    Railgun__LockOk ok = {MESSAGE(lock_ok),
                          .n_locked = lock_paths(outcome->kind, outcome->locked, paths),
                          .locked = paths, WITH(revision, self->applied)};
    scan_pack(out, &ok.base);
}

/* Append the reply to a command that was not refused, or to an Ensure. Returns its BusType. */
static uint32_t put_reply(const struct catalog *self, const struct catalog_outcome *outcome,
                          size_t diffs_max, struct buf *out)
{
    const struct uuid *id = &outcome->stream_id;
    switch (outcome->command) {
    case CATALOG_ENSURE:
        put_ensure(self, &outcome->ensure, out);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE;
    case CATALOG_STEPS:
        put_steps(self, outcome, diffs_max, out);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_ENSURE_ALL;
    case CATALOG_DELETE:
        VIEW_WRITE(out, delete_ok, WITH(revision, self->applied),
                   .stream_id = uuid_is_nil(id) ? span_of("") : uuid_span(id),
                   .undelete_until_us = outcome->due_us);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_DELETE;
    case CATALOG_UNDELETE:
        VIEW_WRITE(out, undelete_ok, .stream_id = uuid_span(id), WITH(revision, self->applied));
        return RAILGUN__BUS_TYPE__BUS_CATALOG_UNDELETE;
    case CATALOG_LOCK:
        put_lock(self, outcome, out);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_LOCK;
    case CATALOG_ACCESS:
        VIEW_WRITE(out, access_ok, WITH(revision, self->applied));
        return RAILGUN__BUS_TYPE__BUS_CATALOG_ACCESS;
    case CATALOG_ERASE:
        VIEW_WRITE(out, erase_ok, .erasure = self->mode.erasures.newest);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_ERASE;
    case CATALOG_ROSTER:
        VIEW_WRITE(out, catalog_watch_ok, WITH(revision, self->applied));
        return RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION;
    case CATALOG_MODE:
    case CATALOG_AMENDMENT:
        VIEW_WRITE(out, cluster_ok, WITH(level, self->mode.level),
                   WITH(unchanged, outcome->is_unchanged), WITH(revision, self->applied));
        cluster_settings_write(&self->mode.settings, CLUSTER_OK__SETTINGS, out);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER;
    case CATALOG_CLUSTER:
        buf_append(out, kept_result_view(outcome->answer).reply);
        return RAILGUN__BUS_TYPE__BUS_CATALOG_CLUSTER;
    case CATALOG_REPLICAS:
        return RAILGUN__BUS_TYPE__BUS_CATALOG_REPLICAS;
    case CATALOG_ANSWER:
    case CATALOG_BOOTSTRAP:
    case CATALOG_NOTHING:
    case CATALOG_REAP:
    case CATALOG_LOST:
        break;
    }
    return 0;
}

struct result catalog_reply(const struct catalog *self, const struct catalog_outcome *outcome,
                            size_t diffs_max, struct buf *out)
{
    if (outcome->command == CATALOG_ANSWER) {
        struct kept_result_view answer = kept_result_view(outcome->answer);
        return (struct result){-(int) (answer.error & INT32_MAX), answer.type, answer.reply};
    }
    if (outcome->command == CATALOG_CLUSTER && outcome->error != 0) {
        const char *detail = outcome->error == ERR_QUOTA       ? "there are 64 tokens: revoke some"
                             : outcome->error == ERR_NOT_FOUND ? CATALOG_NO_NODE_OR_TOKEN
                                                               : NULL;
        return catalog_refusal(outcome->error, detail, out);
    }
    if (outcome->command != CATALOG_ENSURE && outcome->error != 0) {
        return catalog_refusal(outcome->error, outcome->detail, out);
    }
    uint32_t type = put_reply(self, outcome, diffs_max, out);
    int status = outcome->command == CATALOG_ENSURE ? outcome->ensure.error : 0;
    return (struct result){status, type, buf_span(out)};
}

bool catalog_lacks_room(const struct catalog_outcome *outcome)
{
    bool lacks = outcome->command == CATALOG_ENSURE && outcome->ensure.error == ERR_QUOTA;
    for (size_t i = 0; i < outcome->steps.count; i++) {
        lacks |= outcome->steps.items[i].decision.error == ERR_QUOTA;
    }
    return lacks;
}

struct results **catalog_results(struct catalog *self)
{
    return &self->results;
}

void catalog_keep_result(struct catalog *self, struct span command,
                         const struct catalog_outcome *outcome)
{
    struct stamp stamp = stamp_read(command);
    if (stamp.origin != 0 && !catalog_lacks_room(outcome)) {
        LOCAL_BUF(reply);
        struct result result = catalog_reply(self, outcome, CATALOG_KEPT_DIFFS_MAX, &reply);
        results_put(&self->results, &stamp, &result, bus_clock_ms());
    }
}

int catalog_take_results(struct catalog *self, const Railgun__CatalogState *state)
{
    return results_read(&self->results, bytes_of(state->results), bus_clock_ms());
}
