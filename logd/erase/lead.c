/* lead: see the header. Owns a job for each stream. A job ends with its leader's term, and the next
 * leader begins again. Must never let an object lose a record unless a complete head in the store
 * says that it is removed, and no older head is left. */
#include "logd/erase/lead.h"

#include "logd/consumers/groups.h"
#include "logd/erase/objects.h"
#include "logd/erase/wanted.h"
#include "logd/recovery/release.h"
#include "logd/ship/due.h"
#include "logd/ship/lag.h"
#include "logd/ship/proof.h"
#include "logd/ship/ship.h"

enum {
    RETRY_MS = 2000,
    /* A copier lists the streams at least once a second, and reads a changed state within 5 s. */
    LISTING_MS = 2000,
    READING_MS = 10000,
    COPIER_DEADLINES = 4, /* a copier that is silent for so many times erase_within has stopped */
};

struct job {
    uint64_t log_group;
    uint64_t term;
    uint64_t store; /* see store_address_hash */
    uint32_t repairs;
    const struct step *step;
    uint64_t number;
    uint64_t proposed; /* the index of the job's last entry */
    uint64_t begun_ms; /* when this leader has last seen an erasure begin; 0: never */
    uint64_t index;    /* of an entry for which the step waits */
    uint64_t end;      /* the records below it are to be uploaded */
    uint64_t retry_ms;
    struct offset_set gone;
    char head[CHUNK_OBJECT_NAME_BYTES]; /* the first one with `gone` */
};

struct erase_lead {
    struct logd *logd;
    const struct wanted *wanted;
    struct hash64 *jobs; /* by log group */
    struct erase_objects *objects;
    struct job *user; /* of `objects`; NULL: none */
};

static uint64_t now_ms(const struct erase_lead *self)
{
    return loop_now_ms(self->logd->loop);
}

/* --- the steps: each is called until it returns true --- */

static bool take_turn(struct erase_lead *self, struct job *job, struct stream *stream)
{
    job->index = stream->applied_index;
    return erasure_is_open(stream) || job->begun_ms == 0 ||
           now_ms(self) >= job->begun_ms + erase_pause_ms(self->logd) ||
           erase_is_hurried(self->logd, stream->erasure.done);
}

static bool is_older(const struct list *outputs, uint64_t index)
{
    return !list_is_empty(outputs) &&
           LIST_ENTRY(outputs->next, struct outbox_output, node)->index <= index;
}

static bool await_outputs(struct erase_lead *self, struct job *job, struct stream *stream)
{
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        if (!erasure_is_open(stream) && wanted_of_log_group(self->wanted, target->log_group) != 0 &&
            (is_older(&target->outputs, job->index) || is_older(&target->kept, job->index))) {
            return false;
        }
    }
    return true;
}

static bool forget_answers(struct erase_lead *self, struct job *job, struct stream *stream)
{
    (void) self, (void) job;
    return !groups_forget_answers(stream->groups); /* changes are proposed before the next call */
}

static void propose(struct job *job, struct stream *stream, struct erasure_view fields)
{
    if (job->proposed <= stream->applied_index) { /* after an error, the next look tries again */
        (void) erasure_propose(stream, fields, &job->proposed);
    }
}

static bool log_begun(struct erase_lead *self, struct job *job, struct stream *stream)
{
    struct erasure_view fields = erasure_fields(stream);
    if (erasure_is_open(stream)) {
        job->number = fields.begun; /* an earlier leader may have begun an older one */
        job->begun_ms = now_ms(self);
        job->end = fields.end;
        return true;
    }
    if (!stream->is_restoring) {
        fields.begun = job->number;
        fields.index = 0;
        fields.end = stream->next_proposed;
        propose(job, stream, fields);
    }
    return false;
}

/* A part that is being made may begin before the uploaded records' end. */
static bool upload_records(struct erase_lead *self, struct job *job, struct stream *stream)
{
    if (due_begin(stream) < job->end) {
        if (stream->ship.upto < job->end) {
            shipper_ship(self->logd->shipper, stream);
            shipper_want_head(self->logd->shipper, stream);
        }
        return false;
    }
    job->index = stream->applied_index;
    return !lag_uses(self->logd->lag, stream);
}

static bool copy_removed(struct erase_lead *self, struct job *job, struct stream *stream)
{
    (void) self;
    offset_set_release(&job->gone);
    if (stream->first_offset > 1) {
        offset_set_add(&job->gone, 1, stream->first_offset - 1);
    }
    offset_set_add_from(&job->gone, removal_logged(stream), 0, UINT64_MAX);
    job->index = stream->applied_index;
    return true;
}

static bool upload_head(struct erase_lead *self, struct job *job, struct stream *stream)
{
    if (stream->ship.head_index >= job->index && stream->ship.head != NULL) {
        return true;
    }
    if (!stream->ship.wants_head) {
        shipper_want_head(self->logd->shipper, stream);
    }
    return false;
}

static bool note_head(struct erase_lead *self, struct job *job, struct stream *stream)
{
    (void) self;
    (void) snprintf(job->head, sizeof(job->head), "%s", stream->ship.head);
    job->end = stream->next_offset;
    return true;
}

static void begin_steps(struct erase_lead *self, struct job *job);

/* One stream at a time works in the store. */
static bool work_in_store(struct erase_lead *self, struct job *job, struct stream *stream,
                          enum erase_task task)
{
    if (self->user == NULL && now_ms(self) >= job->retry_ms && stream->ship.missing == NULL &&
        !proof_seeks_blanks(stream) && !shipper_may_copy(self->logd->shipper, stream) &&
        erase_objects_begin(self->objects, stream, task, job->head, &job->gone)) {
        self->user = job;
    }
    int error = self->user == job ? erase_objects_error(self->objects) : ERR_AGAIN;
    if (error == ERR_AGAIN) {
        return false;
    }
    self->user = NULL;
    job->retry_ms = error != 0 ? now_ms(self) + RETRY_MS : 0;
    if (error == ERR_INCOMPLETE) { /* an object has blanks that are newer than `gone` */
        begin_steps(self, job);
    }
    return error == 0;
}

static bool delete_heads(struct erase_lead *self, struct job *job, struct stream *stream)
{
    return work_in_store(self, job, stream, ERASE_HEADS);
}

static bool log_ready(struct erase_lead *self, struct job *job, struct stream *stream)
{
    struct erasure_view fields = erasure_fields(stream);
    if (fields.ready == fields.begun) {
        return true;
    }
    if (!release_uses(self->logd->release, stream)) {
        fields.ready = fields.begun;
        fields.ready_end = fields.end;
        propose(job, stream, fields);
    }
    return false;
}

static bool await_round(struct erase_lead *self, struct job *job, struct stream *stream)
{
    (void) self, (void) job;
    return stream->erasure.here >= stream->erasure.ready;
}

static bool rewrite_objects(struct erase_lead *self, struct job *job, struct stream *stream)
{
    return work_in_store(self, job, stream, ERASE_RECORDS);
}

static bool drop_cached(struct erase_lead *self, struct job *job, struct stream *stream)
{
    return work_in_store(self, job, stream, ERASE_CACHED);
}

static bool await_mirrors(struct erase_lead *self, struct job *job, struct stream *stream)
{
    const struct logd *logd = self->logd;
    uint64_t silent_ms =
        (uint64_t) cluster_erase_within_ms(&logd->mode.settings) * COPIER_DEADLINES;
    silent_ms = max_u64(silent_ms, CLUSTER_ERASE_WITHIN_MS);
    return now_ms(self) >= job->begun_ms + (logd->has_heard_mirror ? READING_MS : LISTING_MS) &&
           !erasure_awaits_copier(stream, now_ms(self) - min_u64(now_ms(self), silent_ms));
}

static bool log_done(struct erase_lead *self, struct job *job, struct stream *stream)
{
    (void) self;
    struct erasure_view fields = erasure_fields(stream);
    if (erasure_is_open(stream)) {
        fields.done = fields.begun;
        propose(job, stream, fields);
    }
    return !erasure_is_open(stream);
}

static const struct step {
    erase_place place;
    bool (*take)(struct erase_lead *self, struct job *job, struct stream *stream);
    bool needs_store;
} STEPS[] = {
    {PLACE(TURN), take_turn, false},         {PLACE(OUTPUTS), await_outputs, false},
    {PLACE(REPLICA), forget_answers, false}, {PLACE(REPLICA), log_begun, false},
    {PLACE(UPLOAD), upload_records, true},   {PLACE(UPLOAD), copy_removed, true},
    {PLACE(UPLOAD), upload_head, true},      {PLACE(UPLOAD), note_head, true},
    {PLACE(UPLOAD), upload_records, true},   {PLACE(UPLOAD), upload_head, true},
    {PLACE(STORE), delete_heads, true},      {PLACE(REPLICA), log_ready, false},
    {PLACE(NODE), await_round, false},       {PLACE(STORE), rewrite_objects, true},
    {PLACE(CACHE), drop_cached, true},       {PLACE(MIRROR), await_mirrors, false},
    {PLACE(REPLICA), log_done, false},       {0},
};

/* --- jobs --- */

static void begin_steps(struct erase_lead *self, struct job *job)
{
    if (self->user == job) {
        erase_objects_give_up(self->objects);
        self->user = NULL;
    }
    offset_set_release(&job->gone);
    job->step = STEPS;
}

/* 0 without a store. */
static uint64_t store_of(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    return logd->lacks_store || stream->spec.transient
               ? 0
               : store_address_hash(shipper_store(logd->shipper)) | 1;
}

static bool is_current(const struct job *job, const struct stream *stream)
{
    return stream != NULL && stream_takes_part(stream) && stream_leads(stream) &&
           job->term == stream->term && job->repairs == stream->repairs &&
           job->store == store_of(stream);
}

static void job_free(struct erase_lead *self, struct job *job)
{
    begin_steps(self, job);
    mem_free(hash64_remove(self->jobs, job->log_group));
}

static struct job *job_of(struct erase_lead *self, const struct stream *stream)
{
    struct job *job = hash64_get(self->jobs, stream->log_group);
    if (job != NULL && is_current(job, stream)) {
        return job;
    }
    if (job != NULL) {
        job_free(self, job);
    }
    job = MEM_NEW(struct job);
    *job = (struct job){.log_group = stream->log_group,
                        .term = stream->term,
                        .store = store_of(stream),
                        .repairs = stream->repairs,
                        .step = STEPS};
    (void) hash64_put(self->jobs, job->log_group, job); /* it was not in the table */
    return job;
}

erase_place erase_lead_step(struct erase_lead *self, struct stream *stream, uint64_t number)
{
    struct job *job = job_of(self, stream);
    if (job->number <= stream->erasure.done && !erasure_is_open(stream)) {
        begin_steps(self, job);
    }
    if (job->step == STEPS) {
        job->number = number;
    }
    while (job->step->take != NULL &&
           ((job->step->needs_store && job->store == 0) || job->step->take(self, job, stream))) {
        job->step++;
    }
    return job->step->take != NULL ? job->step->place : PLACE(TURN);
}

/* A finished job stays for the pause before its stream's next erasure. */
void erase_lead_tidy(struct erase_lead *self)
{
    HASH64_EACH (struct job, job, self->jobs) {
        const struct stream *stream = streams_find(self->logd, job->log_group);
        if (!is_current(job, stream) || stream_is_ending(stream)) {
            job_free(self, job);
        } else if (stream->erasure.done >= wanted_of(self->wanted, stream)) {
            begin_steps(self, job);
            if (now_ms(self) >= job->begun_ms + erase_pause_ms(self->logd)) {
                job_free(self, job);
            }
        }
    }
}

void erase_lead_turn(struct erase_lead *self)
{
    erase_objects_turn(self->objects);
}

static void on_end(void *ud)
{
    struct erase_lead *self = ud;
    HASH64_EACH (struct job, job, self->jobs) {
        job_free(self, job);
    }
    hash64_destroy(&self->jobs);
}

struct erase_lead *erase_lead_new(struct logd *logd, const struct wanted *wanted)
{
    struct erase_lead *self = OWNER_NEW(logd->owner, struct erase_lead);
    self->logd = logd;
    self->wanted = wanted;
    self->jobs = hash64_new();
    self->objects = erase_objects_new(logd);
    owner_on_end(logd->workers, on_end, self);
    return self;
}
