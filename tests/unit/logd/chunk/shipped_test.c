/* shipped: which objects of the store are believed, and a model of everything that may happen to
 * them: it must never lose or change a record, and each of its rules is needed. */
#include "logd/chunk/shipped.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/lib/test.h"

static const struct uuid STREAM = {{1, 2, 3}};
static const struct uuid OTHER = {{4}};

static void apply(struct shipped *self, uint64_t from, uint64_t end, uint64_t mark)
{
    struct buf entry CLOSED_BY(buf_release) = {0};
    shipped_put_entry(&(struct shipped_upload){.from = from, .end = end, .mark = mark}, &entry);
    ck_assert_int_eq(shipped_apply(self, &STREAM, buf_span(&entry)), 0);
}

static uint64_t mark_of(const struct shipped *self, uint64_t offset)
{
    const struct shipped_mark *mark = shipped_find(self, offset);
    return mark != NULL ? mark->mark : 0;
}

TEST(the_first_committed_upload_counts)
{
    struct shipped shipped CLOSED_BY(shipped_release) = {0};
    ck_assert_uint_eq(mark_of(&shipped, 0), 0);
    apply(&shipped, 0, 10, 7);
    apply(&shipped, 10, 20, 7);
    apply(&shipped, 20, 30, 8);
    apply(&shipped, 20, 40, 9); /* too late */
    ck_assert_uint_eq(shipped.end, 30);
    ck_assert_uint_eq(shipped.count, 2);
    ck_assert_uint_eq(mark_of(&shipped, 0), 7);
    ck_assert_uint_eq(mark_of(&shipped, 19), 7);
    ck_assert_uint_eq(mark_of(&shipped, 20), 8);
    ck_assert_uint_eq(mark_of(&shipped, 29), 8);
    ck_assert_uint_eq(mark_of(&shipped, 30), 0);
    ck_assert(uuid_equal(&shipped_find(&shipped, 20)->stream, &STREAM));
    shipped_trim(&shipped, 19);
    ck_assert_uint_eq(shipped.count, 2);
    shipped_trim(&shipped, 20);
    ck_assert_uint_eq(shipped.count, 1);
    ck_assert_uint_eq(mark_of(&shipped, 20), 8);
}

TEST(lost_records_between_uploads_are_not_in_the_store)
{
    struct shipped shipped CLOSED_BY(shipped_release) = {0};
    apply(&shipped, 0, 10, 7);
    apply(&shipped, 10, 12, 0);
    apply(&shipped, 12, 15, 0);
    apply(&shipped, 15, 20, 7);
    ck_assert_ptr_null(shipped_find(&shipped, 14));
    ck_assert_uint_eq(mark_of(&shipped, 15), 7);
    struct range lacks = shipped_lacks(&shipped, 3);
    ck_assert(lacks.first == 10 && lacks.last == 14);
    lacks = shipped_lacks(&shipped, 12);
    ck_assert(lacks.first == 12 && lacks.last == 14);
    ck_assert_uint_eq(shipped_lacks(&shipped, 15).first, 20);
    ck_assert_uint_eq(shipped_lacks(&shipped, 30).first, 30);
}

/* The objects of the other stream are still to be deleted. */
TEST(another_stream_stays_known_when_its_records_are_removed)
{
    const struct uuid other = {{9}};
    struct shipped shipped CLOSED_BY(shipped_release) = {0};
    for (uint64_t from = 1; from <= 3; from++) {
        struct buf entry CLOSED_BY(buf_release) = {0};
        shipped_put_entry(
            &(struct shipped_upload){
                .from = from, .end = from + 1, .mark = from, .stream = &other, .head = span_of("")},
            &entry);
        ck_assert_int_eq(shipped_apply(&shipped, &STREAM, buf_span(&entry)), 0);
    }
    apply(&shipped, 4, 5, 7);
    apply(&shipped, 5, 6, 8);
    shipped_trim(&shipped, 5);
    ck_assert_uint_eq(shipped.count, 2);
    ck_assert(uuid_equal(&shipped.marks[0].stream, &other));
    ck_assert_uint_eq(mark_of(&shipped, 5), 8);
}

TEST(the_state_is_the_same_after_it_was_written_and_read)
{
    static const uint8_t KEY[CHUNK_WRAPPED_BYTES] = "wrapped";
    struct shipped shipped CLOSED_BY(shipped_release) = {0};
    struct shipped again CLOSED_BY(shipped_release) = {0};
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct buf second CLOSED_BY(buf_release) = {0};
    shipped_write(&shipped, &bytes);
    ck_assert_uint_eq(bytes.size, 0);
    shipped_put_entry(
        &(struct shipped_upload){.end = 10, .mark = UINT64_MAX, .key_id = &OTHER, .key = KEY},
        &bytes);
    ck_assert_int_eq(shipped_apply(&shipped, &STREAM, buf_span(&bytes)), 0);
    apply(&shipped, 10, 20, 8);
    buf_reset(&bytes);
    shipped_write(&shipped, &bytes);
    struct span message = pb_find_bytes(buf_span(&bytes), STREAM_STATE__SHIPPED);
    ck_assert_int_eq(shipped_read(&again, message), 0);
    ck_assert(uuid_equal(&again.key_id, &OTHER));
    shipped_write(&again, &second);
    ck_assert(span_equal(buf_span(&bytes), buf_span(&second)));
    for (size_t size = 0; size < message.size; size++) { /* no part of it is harmful */
        (void) shipped_read(&again, span_make(message.data, size));
    }
}

/* --- the model: two nodes, one of which leads, a store, and a copy of the data directory, to which
 * the nodes are set back, or which others use at the same time --- */

enum { OFFSETS = 2, OBJECTS = 2, NODES = 2 };

enum rule { /* each can be removed */
            NO_RULE,
            THE_FIRST_UPLOAD_COUNTS,
            ONLY_THE_RIGHT_MARK,
            NEW_MARK_AFTER_START,
            EVICT_ONLY_WHAT_IS_COMMITTED,
            COMMIT_ONLY_WHAT_IS_THERE,
            DELETE_ONLY_REMOVED_RECORDS,
            KEEP_WHAT_IS_PROPOSED,
            DELETE_A_DAY_LATER,
            DELETE_NOTHING_FOR_AN_OLDER_FUTURE,
            ONLY_THE_OWNER_DELETES,
            RULES
};

struct model_state {         /* what is in the data directory */
    uint8_t record[OFFSETS]; /* its content: in which life of the directory it was published */
    uint8_t next;
    uint8_t first;
    uint8_t evicted; /* below it, there are no local copies */
    uint8_t end;
    uint8_t marks;
    uint8_t mark_from[NODES + 2];
    uint8_t mark[NODES + 2];
};

struct model_object {
    uint8_t exists; /* 1: its PUT is on the way; 2: it is stored; 3: it was deleted */
    uint8_t first;
    uint8_t last;
    uint8_t mark;
    uint8_t record[OFFSETS];
    uint8_t is_doomed; /* its DELETE is on the way */
};

struct model {
    struct model_state now;
    struct model_state copy;
    uint8_t has_copy;   /* 2: it was used */
    uint8_t is_old;     /* the copy is over a day old: it may name objects that were deleted */
    uint8_t young_head; /* the first offset in the newest head in the store */
    uint8_t old_head;   /* the same in the newest one that is over a day old */
    uint8_t life;
    uint8_t removed[OFFSETS]; /* bit n: retention removed the record of life n */
    uint8_t leader;
    uint8_t marks_used;
    uint8_t mark[NODES];
    struct {
        uint8_t stage; /* 1: uploading, 2: the entry is in the log, but not committed */
        uint8_t from;
        uint8_t end;
        uint8_t mark;
        uint8_t object;
    } upload[NODES];
    uint8_t objects;
    struct model_object object[OBJECTS];
};

struct search {
    enum rule without;
    struct hash *seen;
    struct model **queue;
    size_t count;
    size_t capacity;
    bool is_wrong;
};

static struct shipped to_shipped(const struct model_state *state)
{
    struct shipped shipped = {.end = state->end};
    shipped.marks = mem_resize(NULL, OFFSETS + 2, sizeof(*shipped.marks));
    for (size_t i = 0; i < state->marks; i++) {
        shipped.marks[shipped.count++] =
            (struct shipped_mark){state->mark_from[i], state->mark[i], STREAM};
    }
    return shipped;
}

static void from_shipped(struct model_state *state, const struct shipped *shipped)
{
    state->end = (uint8_t) shipped->end;
    state->marks = (uint8_t) shipped->count;
    for (size_t i = 0; i < shipped->count; i++) {
        state->mark_from[i] = (uint8_t) shipped->marks[i].from;
        state->mark[i] = (uint8_t) shipped->marks[i].mark;
    }
}

/* Would a reader of this offset take the object? */
static bool takes(const struct search *search, const struct shipped *shipped,
                  const struct model_object *object, uint8_t offset)
{
    return object->exists == 2 && object->first <= offset && object->last >= offset &&
           offset < shipped->end &&
           (search->without == ONLY_THE_RIGHT_MARK || mark_of(shipped, offset) == object->mark);
}

/* Each kept record that has no local copy must be in the store, and nothing else in its place. */
static bool is_right(const struct search *search, const struct model *model)
{
    const struct model_state *now = &model->now;
    struct shipped shipped CLOSED_BY(shipped_release) = to_shipped(now);
    for (uint8_t offset = now->first; offset < now->evicted; offset++) {
        bool is_found = (model->removed[offset] >> now->record[offset] & 1) != 0;
        for (size_t i = 0; i < model->objects; i++) {
            const struct model_object *object = &model->object[i];
            if (!takes(search, &shipped, object, offset)) {
                continue;
            }
            is_found = true;
            for (uint8_t at = object->first; at <= object->last; at++) {
                if (at >= now->next || object->record[at] != now->record[at]) {
                    return false;
                }
            }
        }
        if (!is_found) {
            return false;
        }
    }
    return true;
}

static void reach(struct search *search, const struct model *model)
{
    if (hash_get(search->seen, span_make(model, sizeof(*model))) != NULL) {
        return;
    }
    struct model *copy = MEM_NEW(struct model);
    *copy = *model;
    (void) hash_put(search->seen, span_make(copy, sizeof(*copy)), copy);
    if (search->count == search->capacity) {
        search->capacity = search->capacity != 0 ? search->capacity * 2 : 1024;
        search->queue = mem_resize(search->queue, search->capacity, sizeof(struct model *));
    }
    search->queue[search->count++] = copy;
    search->is_wrong = search->is_wrong || !is_right(search, copy);
}

/* The leader uploads the records up to `end`. */
static void upload(struct search *search, struct model model, uint8_t end)
{
    struct model_state *now = &model.now;
    uint8_t first = now->end > now->first ? now->end : now->first;
    if (first >= end || model.objects == OBJECTS || model.upload[model.leader].stage != 0) {
        return;
    }
    struct model_object *object = &model.object[model.objects];
    *object = (struct model_object){
        .exists = 1, .first = first, .last = end - 1, .mark = model.mark[model.leader]};
    for (uint8_t at = first; at < end; at++) {
        object->record[at] = now->record[at];
    }
    model.upload[model.leader].stage = 1;
    model.upload[model.leader].from = now->end;
    model.upload[model.leader].end = end;
    model.upload[model.leader].mark = object->mark;
    model.upload[model.leader].object = model.objects++;
    reach(search, &model);
}

/* What the nodes do with an upload. */
static void go_on(struct search *search, const struct model *before, size_t node)
{
    struct model model = *before;
    if (model.upload[node].stage == 0) {
        return;
    }
    if (model.upload[node].stage == 1) {
        bool is_there = model.object[model.upload[node].object].exists == 2;
        model.upload[node].stage = 2;
        if (node == model.leader && (is_there || search->without == COMMIT_ONLY_WHAT_IS_THERE)) {
            reach(search, &model);
        }
    } else {
        struct shipped shipped CLOSED_BY(shipped_release) = to_shipped(&model.now);
        uint64_t from = model.upload[node].from;
        if (search->without == THE_FIRST_UPLOAD_COUNTS) {
            shipped.end = from;
            while (shipped.count != 0 && shipped.marks[shipped.count - 1].from >= from) {
                shipped.count--;
            }
        }
        apply(&shipped, from, model.upload[node].end, model.upload[node].mark);
        from_shipped(&model.now, &shipped);
        memset(&model.upload[node], 0, sizeof(model.upload[node]));
        reach(search, &model);
    }
    model = *before; /* it fails, or its answer is lost */
    struct model_object *object = &model.object[model.upload[node].object];
    bool is_proposed = model.upload[node].stage == 2;
    if (!is_proposed || search->without == KEEP_WHAT_IS_PROPOSED) {
        object->is_doomed = object->exists != 3;
    }
    if (is_proposed) {
        reach(search, &model); /* the entry may still be committed */
    }
    memset(&model.upload[node], 0, sizeof(model.upload[node]));
    reach(search, &model);
}

/* Objects whose records are all below this offset may be deleted. */
static uint8_t deletes_below(const struct search *search, const struct model *model)
{
    bool is_copy_wrong = search->without == ONLY_THE_OWNER_DELETES && model->has_copy == 1;
    if (is_copy_wrong) {
        return model->copy.next; /* all records were removed there */
    }
    if (search->without == DELETE_A_DAY_LATER) {
        return model->now.first;
    }
    bool is_future = search->without == DELETE_NOTHING_FOR_AN_OLDER_FUTURE;
    return is_future || model->old_head < model->now.first ? model->old_head : model->now.first;
}

static void change_store(struct search *search, const struct model *before, size_t i)
{
    struct model model = *before;
    struct model_object *object = &model.object[i];
    uint8_t end = search->without == DELETE_ONLY_REMOVED_RECORDS ? object->first : object->last;
    if (object->exists == 1) {
        object->exists = 2;
        reach(search, &model);
    } else if (object->exists == 2 && object->is_doomed) {
        *object = (struct model_object){.exists = 3};
        reach(search, &model);
    } else if (object->exists == 2 && end < deletes_below(search, &model)) {
        object->is_doomed = 1;
        reach(search, &model);
    }
}

static void take_new_mark(const struct search *search, struct model *model)
{
    model->mark[model->leader] = search->without == NEW_MARK_AFTER_START ? 1 : ++model->marks_used;
}

static void change_directory(struct search *search, const struct model *before)
{
    struct model model = *before;
    if (model.now.next < OFFSETS) {
        model.now.record[model.now.next++] = model.life;
        reach(search, &model);
        model = *before;
    }
    if (model.now.first < model.now.next) {
        model.removed[model.now.first] |= (uint8_t) (1 << model.now.record[model.now.first]);
        model.now.first++;
        reach(search, &model);
        model = *before;
    }
    model.now.evicted =
        search->without == EVICT_ONLY_WHAT_IS_COMMITTED ? model.now.next : model.now.end;
    if (model.now.evicted > before->now.evicted) {
        reach(search, &model);
    }
    model = *before;
    if (model.young_head != model.now.first || model.old_head != model.now.first ||
        model.is_old < (model.has_copy == 1)) { /* a day passes */
        model.old_head = model.young_head;
        model.young_head = model.now.first;
        model.is_old = model.has_copy == 1;
        reach(search, &model);
        model = *before;
    }
    if (model.has_copy == 0) {
        model.copy = model.now;
        model.has_copy = 1;
        reach(search, &model);
    } else if (model.has_copy == 1) { /* all nodes are set back, and start again */
        model.now = model.copy;
        if (model.is_old == 0) {
            memset(model.removed, 0, sizeof(model.removed));
        }
        model.is_old = 0;
        memset(&model.copy, 0, sizeof(model.copy));
        memset(model.upload, 0, sizeof(model.upload));
        model.has_copy = 2;
        model.life = 1;
        take_new_mark(search, &model);
        reach(search, &model);
    }
}

/* Visit every state that can be reached. Returns whether all are right. */
static bool is_safe_without(enum rule without, size_t *ret_states)
{
    struct search search = {.without = without, .seen = hash_new()};
    struct model start;
    memset(&start, 0, sizeof(start));
    take_new_mark(&search, &start);
    reach(&search, &start);
    for (size_t i = 0; i < search.count && !search.is_wrong; i++) {
        struct model model = *search.queue[i];
        change_directory(&search, &model);
        for (uint8_t end = 1; end <= model.now.next; end++) {
            upload(&search, model, end);
        }
        for (size_t node = 0; node < NODES; node++) {
            go_on(&search, &model, node);
        }
        for (size_t object = 0; object < model.objects; object++) {
            change_store(&search, &model, object);
        }
        if (model.leader == 0) { /* the other node leads */
            model.leader = 1;
            take_new_mark(&search, &model);
            reach(&search, &model);
        }
    }
    *ret_states = search.count;
    for (size_t i = 0; i < search.count; i++) {
        mem_free(search.queue[i]);
    }
    mem_free(search.queue);
    hash_destroy(&search.seen);
    return !search.is_wrong;
}

TEST(no_record_is_lost_or_changed_whatever_happens_to_uploads)
{
    size_t states = 0;
    ck_assert(is_safe_without(NO_RULE, &states));
    ck_assert_uint_gt(states, 10000);
}

TEST(without_any_one_rule_a_record_is_lost_or_changed)
{
    for (enum rule rule = NO_RULE + 1; rule < RULES; rule++) {
        size_t states = 0;
        ck_assert_msg(!is_safe_without(rule, &states), "rule %d is not needed", (int) rule);
    }
}
