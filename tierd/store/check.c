/* check: see the header. */
#include "tierd/store/check.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

static const char FOLDER[] = "check/";

static void count_name(void *ud, const char *name, uint64_t size)
{
    (void) name;
    (void) size;
    ++*(unsigned *) ud;
}

/* Read the whole object, and a part of it. */
static int read_back(struct store *store, const char *name, struct span content)
{
    enum { PART_AT = 2, PART_BYTES = 3 };
    LOCAL_BUF(out);
    uint64_t size = 0;
    int error = store_get(store, name, 0, 0, &out, &size);
    bool is_right = span_equal(buf_span(&out), content);
    buf_reset(&out);
    error = error == 0 ? store_get(store, name, PART_AT, PART_BYTES, &out, &size) : error;
    is_right =
        is_right && span_equal(buf_span(&out), span_make(content.data + PART_AT, PART_BYTES));
    if (error == 0 && !is_right) {
        error = ERR_CORRUPT;
    }
    return error;
}

static int list(struct store *store)
{
    unsigned count = 0;
    bool has_more = false;
    const struct store_query query = {
        .prefix = FOLDER, .after = "", .limit = 1, .visit = count_name, .ud = &count};
    return store_list(store, &query, &has_more);
}

/* Write what went wrong while doing `what`. */
static int explain(struct store *store, const char *what, int error, struct buf *problem)
{
    const char *text = error == ERR_CORRUPT     ? "it is not what was stored"
                       : error == ERR_NOT_FOUND ? "it is not there, though it was just stored"
                                                : store_problem(store);
    buf_printf(problem, "cannot %s an object: %s", what, text);
    return ERR_TIER_UNAVAILABLE;
}

/* --- objects for a test --- */

enum {
    SAMPLES = 5,
    SAMPLE_STEP = 3, /* they are not stored in the order of their names */
    SAMPLE_NAME_BYTES = 64,
    PAGE_NAMES = 2,
    LIST_TRIES = 4, /* a new object may appear in lists a moment later */
    LIST_PAUSE_MS = 500,
};

struct samples {
    const char *stem; /* of their names */
    struct span content;
    /* their list: */
    char last[STORE_NAME_SIZE];
    unsigned found;
    const char *flaw; /* NULL: none */
};

#define SAMPLE_NAME(self, number)                                                                  \
    STR_FORMAT(SAMPLE_NAME_BYTES, "%s-%u", (self)->stem, (number) % SAMPLES)

static const char LEAVES_OUT[] = "its lists leave out objects, or are not sorted by name";

static void visit_sample(void *ud, const char *name, uint64_t size)
{
    struct samples *self = ud;
    (void) snprintf(self->last, sizeof(self->last), "%s", name);
    if (self->found == SAMPLES || self->flaw != NULL) {
        return; /* objects of other tests may follow */
    }
    if (strcmp(name, SAMPLE_NAME(self, self->found)) != 0) {
        self->flaw = LEAVES_OUT;
    } else if (size != self->content.size) {
        self->flaw = "its lists do not have the right sizes of objects";
    }
    self->found++;
}

/* List them as logd does: after a name that does not exist, and then page by page. */
static int list_samples(struct store *store, struct samples *self)
{
    int error = 0;
    (void) snprintf(self->last, sizeof(self->last), "%s", self->stem);
    self->found = 0;
    self->flaw = NULL;
    while (error == 0 && self->flaw == NULL && self->found < SAMPLES) {
        bool has_more = false;
        unsigned before = self->found;
        const struct store_query query = {.prefix = FOLDER,
                                          .after = STR_FORMAT(STORE_NAME_SIZE, "%s", self->last),
                                          .limit = PAGE_NAMES,
                                          .visit = visit_sample,
                                          .ud = self};
        error = store_list(store, &query, &has_more);
        if (self->flaw == NULL && self->found < SAMPLES && (!has_more || self->found == before)) {
            self->flaw = LEAVES_OUT;
        }
    }
    return error;
}

static int try_samples(struct store *store, struct samples *samples, struct buf *problem)
{
    int error = read_back(store, SAMPLE_NAME(samples, 0U), samples->content);
    if (error != 0) {
        return explain(store, "read", error, problem);
    }
    error = list_samples(store, samples);
    for (unsigned i = 1; error == 0 && samples->flaw != NULL && i < LIST_TRIES; i++) {
        (void) poll(NULL, 0, LIST_PAUSE_MS); /* this thread gets no signals */
        error = list_samples(store, samples);
    }
    if (error != 0) {
        return explain(store, "list", error, problem);
    }
    if (samples->flaw != NULL) {
        buf_printf(problem, "records could not be found again in this store: %s", samples->flaw);
        return ERR_TIER_UNAVAILABLE;
    }
    return 0;
}

static int try_all(struct store *store, struct buf *problem)
{
    struct samples samples = {
        .stem = STR_FORMAT(32, "%s%016" PRIx64, FOLDER, entropy_u64()),
        .content = span_of(STR_FORMAT(64, "a test by Railgun, %" PRIx64 "\n", entropy_u64()))};
    unsigned stored = 0;
    int error = 0;
    while (error == 0 && stored < SAMPLES) {
        error = store_put(store, SAMPLE_NAME(&samples, stored * SAMPLE_STEP), samples.content);
        stored += error == 0;
    }
    error = error != 0 ? explain(store, "store", error, problem)
                       : try_samples(store, &samples, problem);
    for (unsigned i = 0; i < stored; i++) {
        int refusal = store_delete(store, SAMPLE_NAME(&samples, i * SAMPLE_STEP));
        if (refusal != 0) {
            return error != 0 ? error : explain(store, "delete", refusal, problem);
        }
    }
    return error;
}

/* Which cluster uses the store? */
static int read_owner(struct store *store, struct buf *out, struct buf *problem)
{
    LOCAL_BUF(owner);
    uint64_t size = 0;
    int error = store_get(store, "owner", 0, 0, &owner, &size);
    if (error == 0) {
        pb_append_bytes(out, STORE_CHECKED__OWNER, buf_span(&owner));
    }
    return error == 0 || error == ERR_NOT_FOUND ? 0 : explain(store, "read", error, problem);
}

/* --- the keys of some streams --- */

enum {
    HEADS_MAX = 16,
    HEAD_NAME_BYTES = 200,
    HEAD_KEY_BYTES = 84, /* the first two fields of a StreamHead */
};

struct heads { /* the newest one of each stream */
    char names[HEADS_MAX][HEAD_NAME_BYTES];
    size_t count;
};

static void note_head(void *ud, const char *name, uint64_t size)
{
    struct heads *self = ud;
    size_t folder = (size_t) (strrchr(name, '/') - name);
    bool is_new = self->count == 0 || strncmp(self->names[self->count - 1], name, folder + 1) != 0;
    (void) size;
    if (strlen(name) < HEAD_NAME_BYTES && (!is_new || self->count < HEADS_MAX)) {
        self->count += is_new;
        (void) snprintf(self->names[self->count - 1], HEAD_NAME_BYTES, "%s", name);
    }
}

static int read_heads(struct store *store, struct buf *out, struct buf *problem)
{
    struct heads heads = {.count = 0};
    bool has_more = false;
    const struct store_query query = {
        .prefix = "h/", .after = "", .limit = STORE_LIST_MAX, .visit = note_head, .ud = &heads};
    int error = store_list(store, &query, &has_more);
    for (size_t i = 0; error == 0 && i < heads.count; i++) {
        LOCAL_BUF(head);
        uint64_t size = 0;
        int refusal = store_get(store, heads.names[i], 0, HEAD_KEY_BYTES, &head, &size);
        if (refusal != 0) {
            buf_reset(&head); /* no master key opens it, but there is a stream */
        }
        if (refusal != ERR_NOT_FOUND) { /* else it was just deleted */
            pb_append_bytes(out, STORE_CHECKED__HEADS, buf_span(&head));
        }
    }
    return error != 0 ? explain(store, "list", error, problem) : 0;
}

int store_check(const struct store_options *options, bool only_read, uint64_t deadline_ms,
                struct buf *out, struct buf *problem)
{
    struct store *store = NULL;
    int error = store_open(options, problem, &store);
    if (error != 0) {
        return error;
    }
    store_set_deadline(store, deadline_ms);
    if (only_read) {
        error = list(store);
        error = error != 0 ? explain(store, "list", error, problem) : 0;
    } else {
        error = try_all(store, problem);
    }
    error = error == 0 ? read_owner(store, out, problem) : error;
    error = error == 0 && !only_read ? read_heads(store, out, problem) : error;
    store_close(&store);
    return error;
}
