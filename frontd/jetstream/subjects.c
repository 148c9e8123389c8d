/* subjects: the number of messages for each subject, in the information about a stream. */
#include "frontd/jetstream/private.h"

#include "common/base/json.h"

enum { PAGE = 100000 };

void jet_subjects_count(struct jet_call *call, const struct jet_object *request, jet_done_fn *done)
{
    struct span subject = jet_text(request, "subjects_filter");
    LOCAL_BUF(filter);
    if (subject.size == 0) {
        done(call, &(struct gateway_answer){0});
    } else if (!jet_matcher_append(&filter, subject)) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid subject");
    } else {
        call->offset = jet_number(request, "offset");
        call->scan.subjects = hash_new();
        call->scan.is_subject = true;
        jet_scan(call, 0, buf_span(&filter), false, done);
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
        json_string(out, span_of(all[i]->name));
        buf_printf(out, ":%" PRIu64, all[i]->count);
    }
    buf_printf(out, "}},\"total\":%zu,\"offset\":%" PRIu64 ",\"limit\":%d", total, call->offset,
               PAGE);
}
