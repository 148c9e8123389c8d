/* ensure_all: BUS_CATALOG_ENSURE_ALL. A dry run tries the command that a real run proposes. */
#include "raftd/requests/ensure.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "raftd/base/fence.h"
#include "raftd/base/raftd.h"

struct part {
    Railgun__CatalogEnsure message;
    struct ensure_request request;
    struct founding founding;
    int error;        /* the leader refuses it */
    int change_error; /* the same, but only if it changes something */
    struct buf problem;
};

struct parts {
    char *namespace_;
    struct part *items;
    size_t count;
    bool has_errors;
    bool has_news; /* an object is missing, or gets a higher version */
};

/* Check levels and choose nodes, in case the part changes its object. Returns whether that is
 * likely. */
static bool part_prepare(struct raftd *self, struct part *part)
{
    const struct ensure_request *request = &part->request;
    const struct spec *stored = NULL;
    uint64_t version =
        catalog_stored(raftd_catalog(self), request->namespace_, part->message.ensure, &stored);
    bool keeps_dlq = stored != NULL && request->kind == SPEC_GROUP &&
                     spec_text(stored, SPEC_GROUP_DLQ_STREAM)[0] != '\0';
    const struct ensure_decision assumed = {.action = stored != NULL ? ENSURE_DO_UPDATE
                                                                     : ENSURE_DO_CREATE,
                                            .effective = keeps_dlq ? *stored : request->wanted};
    part->change_error =
        handle_ensure_prepare(self, request, &assumed, &part->founding, &part->problem);
    return request->version > version;
}

static struct parts parts_read(struct raftd *self, struct span namespace_, struct view_list ensures)
{
    struct parts parts = {.namespace_ = mem_text(namespace_.data, namespace_.size),
                          .items = MEM_NEW_ARRAY(ensures.count + 1, struct part)};
    for (struct span bytes; view_next_bytes(&ensures, &bytes);) {
        struct part *part = &parts.items[parts.count++];
        part->message =
            (Railgun__CatalogEnsure){MESSAGE(catalog_ensure), .namespace_ = parts.namespace_};
        part->error = SCAN_UNPACK(bytes, railgun__ensure, &part->message.ensure);
        if (part->error == 0) {
            scan_drop_unknown(&part->message.ensure->base);
            part->error = handle_ensure_read(self, &part->message, &part->request, &part->problem);
        }
        parts.has_news |= part->error == 0 && part_prepare(self, part);
        parts.has_errors |= part->error != 0 || part->change_error != 0;
    }
    return parts;
}

static void parts_release(struct parts *self)
{
    for (size_t i = 0; i < self->count; i++) {
        ensure_request_release(&self->items[i].request);
        SCAN_FREE(&self->items[i].message.ensure);
        buf_release(&self->items[i].problem);
    }
    mem_free(self->items);
    mem_free(self->namespace_);
}

/* Write them as a CatalogSteps. */
static struct span parts_write(const struct parts *self, struct buf *out)
{
    VIEW_WRITE(out, catalog_steps, .namespace_ = span_of(self->namespace_));
    for (size_t i = 0; i < self->count; i++) {
        struct part *part = &self->items[i];
        struct ensure_command command = {.message = RAILGUN__CATALOG_COMMAND__INIT};
        if (part->error == 0) {
            handle_ensure_command(&part->message, &part->founding, &command);
        }
        scan_pack_field(out, CATALOG_STEPS__COMMANDS, &command.message.base);
    }
    return buf_span(out);
}

/* Try the parts, and add the leader's refusals. Returns whether they would change something. */
static bool parts_try(struct raftd *self, const struct parts *parts, struct span message,
                      struct catalog_steps *ret_steps)
{
    bool may_change = false;
    int result = raftd_try_steps(self, message, ret_steps);
    INVARIANT(result == 0); /* all its commands were read */
    for (size_t i = 0; i < parts->count; i++) {
        struct part *part = &parts->items[i];
        struct ensure_decision *decision = &ret_steps->items[i].decision;
        if (decision->error == 0 && handle_ensure_may_change(self, &part->request, decision)) {
            may_change = true;
            part->error = part->change_error;
        }
        if (part->error != 0) {
            ensure_decision_release(decision);
            ensure_decide_error(part->error, buf_text(&part->problem), decision);
        }
    }
    return may_change && !catalog_steps_are_refused(ret_steps);
}

int handle_ensure_all(struct raftd *self, struct call *call)
{
    struct catalog_ensure_all_view request;
    if (catalog_ensure_all_view_read(call->message->meta, &request) != 0) {
        return ERR_BAD_REQUEST;
    }
    struct ensure_all_view all = ensure_all_view(request.all);
    struct parts parts = parts_read(self, request.namespace_, all.ensures);
    struct catalog_steps steps = {0};
    LOCAL_SECRET(message);
    LOCAL_SECRET(field);
    int error = 0;
    bool fits = catalog_steps_compress(parts_write(&parts, &message), &field) == 0 &&
                raftd_log_takes(self, field.size + parts.count * FENCE_SUBJECT_SIZE);
    /* The command is tried when it is applied. A long trial before that could cost this node the
     * lead, and the command with it. */
    bool goes_untried = !all.dry_run && fits && parts.has_news && !parts.has_errors;
    bool changes = goes_untried || parts_try(self, &parts, buf_span(&message), &steps);
    if (changes && !fits) {
        error = call_refuse(
            call, ERR_TOO_LARGE,
            "together, the changes take more than half of raftd's journal.file_bytes: split them");
    } else if (!changes || all.dry_run) {
        handle_unchanged(self, call->ticket,
                         (struct catalog_outcome){.command = CATALOG_STEPS, .steps = steps});
    } else {
        raftd_propose(self, RAFTD_COMMAND(WITH(steps, binary_of(field.data, field.size))),
                      call->ticket, span_of("/steps"));
    }
    catalog_steps_release(&steps);
    parts_release(&parts);
    return error;
}
