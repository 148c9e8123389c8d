/* spec: see the header. Fills in defaults, compares, checks limits, and formats values. The
 * conversion to messages is in wire.c. */
#include "raftd/spec/spec.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/key_filter.h"
#include "common/base/line_set.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/wire/push_secret.h"
#include "raftd/spec/push.h"
#include "raftd/spec/subjects.h"

_Static_assert(SPEC_FIELDS_MAX < 64, "each field has a bit in a uint64_t");
_Static_assert(SPEC_GROUP_FILTER_LIMIT == KEY_FILTER_SIZE_MAX, "logd takes every filter");
_Static_assert(SPEC_GROUP_PUSH_HEADERS_LIMIT == PUSH_HEADERS_TEXT_MAX, "pushd takes all headers");

static const struct {
    unsigned count;
    struct spec_field rows[SPEC_FIELDS_MAX];
} tables[] = {
    [SPEC_STREAM] = {SPEC_STREAM_FIELD_COUNT, {SPEC_STREAM_ROWS}},
    [SPEC_GROUP] = {SPEC_GROUP_FIELD_COUNT, {SPEC_GROUP_ROWS}},
    [SPEC_EXCHANGE] = {SPEC_EXCHANGE_FIELD_COUNT, {SPEC_EXCHANGE_ROWS}},
};

const struct spec_field *spec_fields(enum spec_kind kind, unsigned *ret_count)
{
    *ret_count = tables[kind].count;
    return tables[kind].rows;
}

static const struct spec_field *spec_row(const struct spec *self, unsigned field)
{
    INVARIANT(field < tables[self->kind].count);
    return &tables[self->kind].rows[field];
}

static bool spec_type_is_text(enum spec_type type)
{
    return type == SPEC_TEXT || type == SPEC_NAME;
}

static bool spec_is_bindings(const struct spec *self, unsigned field)
{
    return self->kind != SPEC_GROUP && field == spec_bindings_field(self->kind);
}

void spec_init(struct spec *self, enum spec_kind kind)
{
    memset(self, 0, sizeof(*self));
    self->kind = kind;
}

void spec_release(struct spec *self)
{
    for (unsigned i = 0; i < SPEC_TEXTS_MAX; i++) {
        MEM_FREE(self->texts[i]);
    }
    for (unsigned i = 0; i < SPEC_LISTS_MAX; i++) {
        MEM_FREE(self->lists[i]);
    }
    line_set_destroy(&self->bindings);
}

static uint64_t *spec_list_copy(const uint64_t *values, size_t count)
{
    if (count == 0) {
        return NULL;
    }
    uint64_t *copy = MEM_NEW_ARRAY(count, uint64_t);
    memcpy(copy, values, count * sizeof(*copy));
    return copy;
}

void spec_copy(struct spec *to, const struct spec *from)
{
    *to = *from;
    to->bindings = from->bindings != NULL ? line_set_new(line_set_text(from->bindings)) : NULL;
    for (unsigned i = 0; i < SPEC_TEXTS_MAX; i++) {
        to->texts[i] = from->texts[i] != NULL ? mem_strdup(from->texts[i]) : NULL;
    }
    for (unsigned i = 0; i < tables[from->kind].count; i++) {
        const struct spec_field *row = spec_row(from, i);
        if (row->type == SPEC_LIST) {
            to->lists[row->slot] =
                spec_list_copy(from->lists[row->slot], (size_t) from->numbers[i]);
        }
    }
}

bool spec_is_given(const struct spec *self, unsigned field)
{
    return (self->given >> field & 1) != 0;
}

void spec_set(struct spec *self, unsigned field, uint64_t value)
{
    self->numbers[field] = value;
    self->given |= UINT64_C(1) << field;
}

void spec_set_text(struct spec *self, unsigned field, const char *text)
{
    if (spec_is_bindings(self, field)) {
        struct line_set *old = self->bindings; /* `text` may point into it */
        self->bindings = text != NULL && text[0] != '\0' ? line_set_new(span_of(text)) : NULL;
        line_set_destroy(&old);
        spec_set(self, field, line_set_size(self->bindings));
        return;
    }
    char **to = &self->texts[spec_row(self, field)->slot];
    char *copy = text != NULL && text[0] != '\0' ? mem_strdup(text) : NULL;
    mem_free(*to);
    *to = copy;
    spec_set(self, field, copy != NULL ? strlen(copy) : 0);
}

void spec_set_list(struct spec *self, unsigned field, const uint64_t *values, size_t count)
{
    uint64_t *copy = spec_list_copy(values, count);
    uint64_t **to = &self->lists[spec_row(self, field)->slot];
    mem_free(*to);
    *to = copy;
    spec_set(self, field, count);
}

const char *spec_text(const struct spec *self, unsigned field)
{
    if (spec_is_bindings(self, field)) {
        return (const char *) line_set_text(self->bindings).data;
    }
    const char *text = self->texts[spec_row(self, field)->slot];
    return text != NULL ? text : "";
}

void spec_fill(struct spec *self)
{
    unsigned count;
    const struct spec_field *fields = spec_fields(self->kind, &count);
    for (unsigned i = 0; i < count; i++) {
        if (spec_is_given(self, i)) {
            continue;
        }
        if (spec_type_is_text(fields[i].type)) {
            spec_set_text(self, i, NULL);
        } else if (fields[i].type == SPEC_LIST) {
            spec_set_list(self, i, fields[i].normal_list, (size_t) fields[i].normal);
        } else if (self->kind == SPEC_GROUP && i == SPEC_GROUP_MAX_IN_FLIGHT_MEMBER) {
            /* the group's limit is in an earlier row, so it is set already */
            spec_set(self, i, self->numbers[SPEC_GROUP_MAX_IN_FLIGHT]);
        } else {
            spec_set(self, i, fields[i].normal);
        }
    }
}

/* If the member's limit equals the group's limit, it follows when the group's limit changes. */
static bool spec_member_follows(const struct spec *self, const struct spec *from, uint64_t allowed)
{
    uint64_t rows =
        UINT64_C(1) << SPEC_GROUP_MAX_IN_FLIGHT | UINT64_C(1) << SPEC_GROUP_MAX_IN_FLIGHT_MEMBER;
    return self->kind == SPEC_GROUP && (allowed & rows) == rows &&
           spec_is_given(from, SPEC_GROUP_MAX_IN_FLIGHT) &&
           !spec_is_given(from, SPEC_GROUP_MAX_IN_FLIGHT_MEMBER) &&
           self->numbers[SPEC_GROUP_MAX_IN_FLIGHT_MEMBER] ==
               self->numbers[SPEC_GROUP_MAX_IN_FLIGHT];
}

void spec_merge(struct spec *self, const struct spec *from, uint64_t allowed)
{
    INVARIANT(self->kind == from->kind);
    if (spec_member_follows(self, from, allowed)) {
        spec_set(self, SPEC_GROUP_MAX_IN_FLIGHT_MEMBER, from->numbers[SPEC_GROUP_MAX_IN_FLIGHT]);
    }

    unsigned count;
    const struct spec_field *fields = spec_fields(self->kind, &count);
    for (unsigned i = 0; i < count; i++) {
        if (!spec_is_given(from, i) || (allowed >> i & 1) == 0) {
            continue;
        }
        if (spec_type_is_text(fields[i].type)) {
            spec_set_text(self, i, spec_text(from, i));
        } else if (fields[i].type == SPEC_LIST) {
            spec_set_list(self, i, from->lists[fields[i].slot], (size_t) from->numbers[i]);
        } else {
            spec_set(self, i, from->numbers[i]);
        }
    }
}

static uint64_t spec_rate_period_ms(const struct spec *self)
{
    return self->numbers[SPEC_GROUP_RATE_PER] != 0 ? self->numbers[SPEC_GROUP_RATE_PER] : 1000;
}

bool spec_field_differs(const struct spec *a, const struct spec *b, unsigned field)
{
    const struct spec_field *row = spec_row(a, field);
    if (spec_type_is_text(row->type)) {
        return strcmp(spec_text(a, field), spec_text(b, field)) != 0;
    }
    if (a->kind == SPEC_GROUP && field == SPEC_GROUP_RATE_PER) {
        return spec_rate_period_ms(a) != spec_rate_period_ms(b);
    }
    if (a->numbers[field] != b->numbers[field]) {
        return true;
    }
    size_t size = (size_t) a->numbers[field] * sizeof(uint64_t);
    return row->type == SPEC_LIST && size > 0 &&
           memcmp(a->lists[row->slot], b->lists[row->slot], size) != 0;
}

uint64_t spec_differences(const struct spec *current, const struct spec *wanted)
{
    uint64_t fields = 0;
    for (unsigned i = 0; i < SPEC_FIELDS_MAX; i++) {
        fields |=
            spec_is_given(wanted, i) && spec_field_differs(current, wanted, i) ? SPEC_BIT(i) : 0;
    }
    return fields;
}

/* Does this setting keep a limit of the stream from removing the oldest records? */
static bool spec_holds_back_limit(const struct spec *self, unsigned field)
{
    unsigned limit = field == SPEC_STREAM_TABLE ? SPEC_STREAM_MAX_AGE : SPEC_STREAM_MAX_RECORDS;
    return self->kind == SPEC_STREAM &&
           (field == SPEC_STREAM_TABLE || field == SPEC_STREAM_REFUSE_WHEN_FULL) &&
           (self->numbers[limit] != 0 || self->numbers[SPEC_STREAM_MAX_BYTES] != 0);
}

const char *spec_class_of(const struct spec *from, const struct spec *to, unsigned field)
{
    static const char dynamic[] = "dynamic";
    static const char immutable[] = "immutable";
    static const char shrinks[] = "shrinks_data";
    uint64_t current = from->numbers[field];
    uint64_t wanted = to->numbers[field];
    if (wanted < current && spec_holds_back_limit(from, field)) {
        return shrinks;
    }
    switch (spec_row(from, field)->class_) {
    case SPEC_IMMUTABLE:
        return immutable;
    case SPEC_ON_OFF:
        return (current == 0) != (wanted == 0) ? immutable : dynamic;
    case SPEC_ENDING:
        return wanted > current ? immutable : dynamic;
    case SPEC_RETENTION:
        return wanted == 0 || (current != 0 && wanted > current) ? dynamic : shrinks;
    case SPEC_DELAY:
        return wanted < current ? shrinks : dynamic;
    case SPEC_STRICTER:
        return wanted > current ? shrinks : dynamic;
    case SPEC_DYNAMIC:
        break;
    }
    return dynamic;
}

void spec_format(const struct spec *self, unsigned field, struct buf *out)
{
    const struct spec_field *row = spec_row(self, field);
    uint64_t value = self->numbers[field];
    switch (row->type) {
    case SPEC_TEXT:
    case SPEC_NAME:
        buf_append_text(out, value != 0 && spec_push_is_secret(self, field)
                                 ? "(hidden)"
                                 : spec_text(self, field));
        return;
    case SPEC_BOOL:
        buf_append_text(out, value != 0 ? "true" : "false");
        return;
    case SPEC_LIST:
        INVARIANT(value == 0 || self->lists[row->slot] != NULL);
        for (uint64_t i = 0; i < value; i++) {
            buf_printf(out, "%s%" PRIu64, i == 0 ? "" : ",", self->lists[row->slot][i]);
        }
        return;
    case SPEC_NAMED:
        if (value <= row->max) {
            buf_append_text(out, row->names[value]);
            return;
        }
        break;
    case SPEC_NUMBER:
        break;
    }
    buf_printf(out, "%" PRIu64, value);
}

bool spec_is_keyed(const struct spec *self)
{
    return self->kind == SPEC_GROUP &&
           self->numbers[SPEC_GROUP_MODE] == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED;
}

bool spec_removes_by_key(const struct spec *self)
{
    return self->kind == SPEC_STREAM &&
           (self->numbers[SPEC_STREAM_TABLE] != 0 || self->numbers[SPEC_STREAM_PER_KEY] != 0);
}

bool spec_uses_removal(const struct spec *self)
{
    bool uses = false;
    for (unsigned i = SPEC_STREAM_TABLE; i <= SPEC_STREAM_REMOVE_ACKED; i++) {
        uses = uses || self->numbers[i] != 0;
    }
    return uses && self->kind == SPEC_STREAM;
}

const char *spec_removal_problem(const struct spec *self)
{
    const uint64_t *values = self->numbers;
    bool is_acked = values[SPEC_STREAM_RETENTION] != RAILGUN__STREAM_SPEC__RETENTION__LIMITS;
    if (spec_removes_by_key(self) && is_acked && values[SPEC_STREAM_RETENTION_FORCE] == 0) {
        return "table and per_key remove records that are not acknowledged: with this retention, "
               "they need retention_force";
    }
    if (values[SPEC_STREAM_REMOVE_ACKED] != 0 && !is_acked) {
        return "remove_acked: must be false unless the retention is acked or interest";
    }
    if (values[SPEC_STREAM_COMPACT_AFTER] != 0 &&
        (values[SPEC_STREAM_PER_KEY] == 0 || values[SPEC_STREAM_TABLE] != 0)) {
        return "compact_after_ms: must be 0 in a table, and without per_key";
    }
    if (values[SPEC_STREAM_TOMBSTONE] != 0 && !spec_removes_by_key(self)) {
        return "tombstone_ms: must be 0 without table or per_key";
    }
    return NULL;
}

/* --- limits --- */

static int spec_check_number(const struct spec *self, unsigned field, uint64_t value,
                             struct buf *problem)
{
    const struct spec_field *row = spec_row(self, field);
    if (value >= row->min && value <= row->max) {
        return 0;
    }
    buf_printf(problem, "%s: %" PRIu64 " given; must be %" PRIu64 " to %" PRIu64, row->path, value,
               row->min, row->max);
    return ERR_BAD_CONFIG;
}

static int spec_check_text(const struct spec *self, unsigned field, struct buf *problem)
{
    const struct spec_field *row = spec_row(self, field);
    const char *text = spec_text(self, field);
    const char *reason =
        row->type == SPEC_NAME && text[0] != '\0' ? name_check(span_of(text)) : NULL;
    if (self->kind == SPEC_GROUP && field == SPEC_GROUP_FILTER) {
        reason = key_filter_check(span_of(text));
    } else if (self->kind == SPEC_STREAM && field == SPEC_STREAM_SUBJECTS) {
        reason = subjects_check(span_of(text));
    }
    if (strlen(text) > row->max) { /* for `gateway`, this begins with PHRASE_GATEWAY_TOO_LARGE */
        buf_printf(problem, "%s: has %zu bytes; the maximum is %" PRIu64, row->path, strlen(text),
                   row->max);
        return ERR_BAD_CONFIG;
    }
    if (reason != NULL) {
        buf_printf(problem, "%s: %s", row->path, reason);
        return ERR_BAD_CONFIG;
    }
    return 0;
}

static int spec_check_list(const struct spec *self, unsigned field, struct buf *problem)
{
    const struct spec_field *row = spec_row(self, field);
    if (self->numbers[field] > SPEC_LIST_MAX) {
        buf_printf(problem, "%s: %" PRIu64 " values; the maximum is %d", row->path,
                   self->numbers[field], SPEC_LIST_MAX);
        return ERR_BAD_CONFIG;
    }
    int error = 0;
    for (size_t i = 0; error == 0 && i < self->numbers[field]; i++) {
        error = spec_check_number(self, field, self->lists[row->slot][i], problem);
    }
    return error;
}

static int spec_check_field(const struct spec *self, unsigned field, struct buf *problem)
{
    switch (spec_row(self, field)->type) {
    case SPEC_TEXT:
    case SPEC_NAME:
        return spec_check_text(self, field, problem);
    case SPEC_LIST:
        return spec_check_list(self, field, problem);
    case SPEC_NUMBER:
    case SPEC_BOOL:
    case SPEC_NAMED:
        break;
    }
    return spec_check_number(self, field, self->numbers[field], problem);
}

int spec_check(const struct spec *self, struct buf *problem)
{
    for (unsigned i = 0; i < tables[self->kind].count; i++) {
        int error = spec_is_given(self, i) ? spec_check_field(self, i, problem) : 0;
        if (error != 0) {
            return error;
        }
    }
    bool at_given = self->kind == SPEC_GROUP && spec_is_given(self, SPEC_GROUP_START_AT);
    uint64_t at = at_given ? self->numbers[SPEC_GROUP_START_AT] : 0;
    bool counts = at == RAILGUN__START__AT__AT_OFFSET || at == RAILGUN__START__AT__AT_LAST_N;
    if (counts && self->numbers[SPEC_GROUP_START_OFFSET] == 0) {
        buf_append_text(problem, "start.offset: missing; must be a number from 1");
        return ERR_BAD_CONFIG;
    }
    return spec_push_check(self, problem);
}
