/* subjects: the number of messages for each subject, in the information about a stream. */
#include "frontd/jetstream/private.h"

#include "common/base/json.h"
#include "common/base/minmax.h"

enum { PAGE = 100000, FEW_SUBJECTS_BYTES = 256 << 10 };

/* Let logd count the records of one subject after the other, so that none is read. */
static void count_next(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_census *self = &call->census;
    if (self->current != NULL) {
        self->current->count = max_u64(call->scan.count, 1); /* it had one when it was listed */
    }
    self->current = hash_next(call->scan.subjects, &self->cursor);
    call->scan.only_counts = answer->error == 0 && self->current != NULL;
    if (call->scan.only_counts) {
        jet_scan(call, 0, span_of(self->current->name), false, count_next);
    } else {
        self->done(call, answer);
    }
}

static void listed(struct jet_call *call, const struct gateway_answer *answer)
{
    call->scan.bytes_max = 0;
    if (answer->error == 0 && call->scan.bytes <= FEW_SUBJECTS_BYTES) {
        count_next(call, answer);
    } else { /* with many subjects, it is faster to read all records */
        hash_destroy_all(&call->scan.subjects);
        call->scan.subjects = hash_new();
        jet_scan(call, 0, buf_span(&call->census.filter), false, call->census.done);
    }
}

void jet_subjects_count(struct jet_call *call, const struct jet_object *request, jet_done_fn *done)
{
    struct span subject = jet_text(request, "subjects_filter");
    struct buf *filter = &call->census.filter;
    if (subject.size == 0) {
        done(call, &(struct gateway_answer){0});
    } else if (!jet_matcher_append(filter, subject)) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid subject");
    } else {
        call->offset = jet_number(request, "offset");
        call->scan.subjects = hash_new();
        call->scan.is_subject = true;
        bool lists_first = jet_has_level(call->jet, CLUSTER_LEVEL_FOUR);
        call->scan.bytes_max = lists_first ? FEW_SUBJECTS_BYTES : 0;
        call->census.done = done;
        jet_scan(call, 0, buf_span(filter), lists_first, lists_first ? listed : done);
    }
}

static int subject_compare(const void *a, const void *b)
{
    const struct jet_subject *const *one = a;
    const struct jet_subject *const *other = b;
    return strcmp((*one)->name, (*other)->name);
}

void jet_subjects_append(struct jet_call *call)
{
    struct buf *out = &call->data;
    size_t total = call->scan.subjects != NULL ? hash_count(call->scan.subjects) : 0;
    if (call->offset >= total) {
        buf_append_byte(out, '}');
        return;
    }
    struct jet_subject **all = gateway_new_array(&call->inner, total, sizeof(void *));
    for (size_t i = 0, cursor = 0; i < total; i++) {
        all[i] = hash_next(call->scan.subjects, &cursor);
    }
    qsort(all, total, sizeof(void *), subject_compare);
    for (size_t i = call->offset; i < total && i - call->offset < PAGE; i++) {
        buf_append_text(out, i == call->offset ? ",\"subjects\":{" : ",");
        json_quoted(out, span_of(all[i]->name));
        buf_printf(out, ":%" PRIu64, all[i]->count);
    }
    buf_printf(out, "}},\"total\":%zu,\"offset\":%" PRIu64 ",\"limit\":%d", total, call->offset,
               PAGE);
}
