/* subjects: the number of messages for each subject, in the information about a stream. */
#include "frontd/jetstream/private.h"

#include "common/base/json.h"
#include "common/base/minmax.h"

enum { PAGE = 100000, FEW_SUBJECTS_BYTES = 256 << 10 };
enum { TOTAL_RECORDS_MAX = 10000, TOTAL_BYTES_MAX = 64 << 20, TOTAL_MS = 500 };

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
        bool lists_first = jet_has_level(call->jet, CLUSTER_LEVEL_JOBS);
        call->scan.bytes_max = lists_first ? FEW_SUBJECTS_BYTES : 0;
        call->census.done = done;
        jet_scan(call, 0, buf_span(filter), lists_first, lists_first ? listed : done);
    }
}

/* counter->offset is the pause of the call that waits, unless that has ended. */
static void total_counted(struct jet_call *counter, const struct gateway_answer *answer)
{
    const struct gateway_frame *pause = hash64_get(counter->jet->client->asked, counter->offset);
    if (pause != NULL) {
        struct jet_call *call = (struct jet_call *) pause->call;
        call->census.total = answer->error == 0 ? counter->scan.count : 0;
        loop_timer_start(call->jet->frontd->loop, &call->timer, 0);
    }
}

/* Only a table knows the number. For other streams logd counts, and may need the object store for
 * that. So another call asks, and this one waits only for a while. */
void jet_subjects_total(struct jet_call *call, jet_done_fn *done)
{
    struct stream_info_view info = stream_info_view(buf_span(&call->info));
    uint64_t now_ms = loop_now_ms(call->jet->frontd->loop);
    call->census.until_ms = call->census.until_ms != 0 ? call->census.until_ms : now_ms + TOTAL_MS;
    call->census.total = info.keys;
    if (info.has_keys || info.records == 0 || info.records > TOTAL_RECORDS_MAX ||
        info.bytes > TOTAL_BYTES_MAX || now_ms >= call->census.until_ms ||
        !jet_has_level(call->jet, CLUSTER_LEVEL_SIZES)) {
        done(call, &(struct gateway_answer){0});
        return;
    }
    struct jet_call *counter = jet_call_new(call->jet, span_of(""));
    jet_pause(call, call->census.until_ms - now_ms, done);
    buf_append(&counter->stream, buf_span(&call->stream));
    counter->offset = call->corr;
    counter->scan.only_counts = true;
    counter->scan.until_ms = call->census.until_ms;
    jet_scan(counter, 0, span_of(""), true, total_counted);
    jet_call_leave(counter);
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
