/* subjects: the number of messages for each subject, in the information about a stream. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"

enum { PAGE = 100000, FEW_SUBJECTS_BYTES = 256 << 10, SUBJECT_OVERHEAD = 64 };

struct subject {
    uint64_t count;
    char name[];
};

struct census {
    jet_done_fn *done;
    struct buf filter;
    uint64_t offset;         /* of the wanted page */
    struct hash *subjects;   /* NULL: none are wanted */
    struct subject *current; /* logd is counting its records */
    size_t cursor;
};

static void census_release(void *state)
{
    struct census *self = state;
    buf_release(&self->filter);
    hash_destroy_all(&self->subjects);
}

static const struct jet_job job = {sizeof(struct census), census_release};

static bool record_take(struct jet_call *call, const struct record_walk *walk)
{
    const struct census *self = jet_state(call, &job);
    struct span key = walk->record.key;
    struct subject *subject = hash_get(self->subjects, key);
    if (subject == NULL && key.size != 0 && topic_check_subject(key) == NULL) {
        subject = mem_new(sizeof(*subject) + key.size + 1);
        span_copy(subject->name, key);
        (void) hash_put(self->subjects, span_make(subject->name, key.size), subject);
        call->collected_bytes += key.size + SUBJECT_OVERHEAD;
    }
    if (subject != NULL) {
        subject->count++;
    }
    return true;
}

static bool few_take(struct jet_call *call, const struct record_walk *walk)
{
    return record_take(call, walk) && call->collected_bytes <= FEW_SUBJECTS_BYTES;
}

static void read_all(struct jet_call *call)
{
    struct census *self = jet_state(call, &job);
    hash_destroy_all(&self->subjects);
    self->subjects = hash_new();
    call->collected_bytes = 0;
    JET_SCAN(call, self->done, .filter = buf_span(&self->filter), .is_subject = true,
             .take = record_take, .collects = true);
}

/* Let logd count the records of one subject after the other, so that none is read. */
static void count_next(struct jet_call *call, const struct gateway_answer *answer)
{
    struct census *self = jet_state(call, &job);
    if (self->current != NULL) {
        self->current->count = max_u64(call->scan.count, 1); /* it had one when it was listed */
    }
    self->current = hash_next(self->subjects, &self->cursor);
    if (answer->error == 0 && self->current != NULL) {
        JET_SCAN(call, count_next, .filter = span_of(self->current->name), .is_subject = true,
                 .only_counts = true, .needs_no_right = true);
    } else {
        self->done(call, answer);
    }
}

static void listed(struct jet_call *call, const struct gateway_answer *answer)
{
    if (answer->error == 0 && call->collected_bytes <= FEW_SUBJECTS_BYTES) {
        count_next(call, answer);
    } else { /* with many subjects, it is faster to read all records */
        read_all(call);
    }
}

void jet_subjects_count(struct jet_call *call, const struct jet_object *request, jet_done_fn *done)
{
    struct census *self = jet_state(call, &job);
    struct span subject = jet_text(request, "subjects_filter");
    self->offset = jet_number(request, "offset");
    self->done = done;
    if (subject.size == 0) {
        done(call, &(struct gateway_answer){0});
    } else if (!jet_matcher_append(&self->filter, subject)) {
        jet_refuse(call, JET_BAD_REQUEST, "invalid subject");
    } else {
        self->subjects = hash_new();
        JET_SCAN(call, listed, .filter = buf_span(&self->filter), .is_subject = true,
                 .is_last_per_key = true, .take = few_take, .collects = true);
    }
}

static int subject_compare(const void *a, const void *b)
{
    const struct subject *const *one = a;
    const struct subject *const *other = b;
    return strcmp((*one)->name, (*other)->name);
}

static bool has_page(const struct census *self)
{
    return self->subjects != NULL && self->offset < hash_count(self->subjects);
}

void jet_subjects_put(struct json_writer *out, struct jet_call *call)
{
    const struct census *self = jet_state(call, &job);
    if (!has_page(self)) {
        return;
    }
    size_t total = hash_count(self->subjects);
    struct subject **all = gateway_new_array(&call->inner, total, sizeof(void *));
    for (size_t i = 0, cursor = 0; i < total; i++) {
        all[i] = hash_next(self->subjects, &cursor);
    }
    qsort(all, total, sizeof(void *), subject_compare);
    JSON_OBJECT (out, "subjects") {
        for (size_t i = self->offset; i < total && i - self->offset < PAGE; i++) {
            json_put_name(out, span_of(all[i]->name));
            json_put_number(out, NULL, all[i]->count);
        }
    }
}

void jet_subjects_put_range(struct json_writer *out, struct jet_call *call)
{
    const struct census *self = jet_state(call, &job);
    json_put_number(out, "total", has_page(self) ? hash_count(self->subjects) : 0);
    json_put_number(out, "offset", has_page(self) ? self->offset : 0);
    json_put_number(out, "limit", has_page(self) ? PAGE : 0);
}
