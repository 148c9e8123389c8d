/* spec: the configuration of a stream, a consumer group or an exchange, as values described by one
 * table: fields, limits, defaults and classes. The functions here all use that table. Its rows,
 * and the numbers of fields such as SPEC_STREAM_MAX_AGE, come from common/wire/settings.txt. */
#ifndef RAFTD_SPEC_SPEC_H
#define RAFTD_SPEC_SPEC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/settings.h"

enum spec_kind { SPEC_STREAM, SPEC_GROUP, SPEC_EXCHANGE };

enum { SPEC_LIST_MAX = 16 }; /* values in a list */

enum spec_class {
    SPEC_DYNAMIC,   /* the field may change at any time */
    SPEC_IMMUTABLE, /* the field must not change */
    SPEC_ON_OFF,    /* immutable when switched on or off (from or to 0 or ""), else dynamic */
    SPEC_RETENTION, /* class "dynamic" if it grows (0 is unlimited), "shrinks_data" if it shrinks */
    SPEC_DELAY,     /* the same, but 0 is the lowest value */
    SPEC_ENDING,    /* immutable when it grows, else dynamic */
    SPEC_STRICTER,  /* class "shrinks_data" if it grows, "dynamic" if it shrinks */
};

enum spec_type {
    SPEC_NUMBER,
    SPEC_BOOL,
    SPEC_NAMED,
    SPEC_TEXT,
    SPEC_NAME, /* a text that is empty or a valid name (common/base/name.h) */
    SPEC_LIST  /* a list of numbers; an empty list counts as not given */
};

/* The message that contains the field. */
enum spec_part {
    SPEC_PART_TOP,
    SPEC_PART_DEDUP,
    SPEC_PART_START,
    SPEC_PART_DLQ,
    SPEC_PART_PUSH,
    SPEC_PART_MIRROR,
    SPEC_PARTS
};

/* Where the field is in the C struct of its message. */
struct spec_place {
    enum spec_part part;
    size_t at;
    size_t has;  /* offset of the has_ field, or of a list's n_ field; not used for texts */
    size_t size; /* size of a number */
};

struct spec_field {
    const char *path; /* as users write it: "dedup.mode" */
    enum spec_type type;
    enum spec_class class_;
    uint64_t normal; /* the default; for texts always "" */
    uint64_t min;    /* limits of a number, or of each in a list; for texts in bytes */
    uint64_t max;
    bool is_sparse;              /* left out of messages if it is 0 or empty */
    const char *const *names;    /* SPEC_NAMED: names of the values up to max */
    unsigned slot;               /* index in spec.texts or spec.lists */
    const uint64_t *normal_list; /* lists: the default values */
    struct spec_place place;
};

const struct spec_field *spec_fields(enum spec_kind kind, unsigned *ret_count);

#define SPEC_BIT(field) (UINT64_C(1) << (field))

/* The values. `given` has a bit for each field that is set; in stored specs, all are set. */
struct spec {
    enum spec_kind kind;
    uint64_t given;
    uint64_t numbers[SPEC_FIELDS_MAX]; /* values by field; for a list or text: its length */
    char *texts[SPEC_TEXTS_MAX];       /* texts by slot; owned; NULL stands for "" */
    uint64_t *lists[SPEC_LISTS_MAX];   /* lists by slot; owned */
    struct line_set *bindings;         /* that text, in place of its slot; owned; may be NULL */
};

void spec_init(struct spec *self, enum spec_kind kind);
void spec_release(struct spec *self);
void spec_copy(struct spec *to, const struct spec *from); /* `to` must not be initialised */
bool spec_is_given(const struct spec *self, unsigned field);

/* Set fields that are not given to their default. */
void spec_fill(struct spec *self);
/* Copy the fields that `from` gives and that are in `allowed` (one bit each). */
void spec_merge(struct spec *self, const struct spec *from, uint64_t allowed);

/* Do the two specs have different values in this field? Both must give it. */
bool spec_field_differs(const struct spec *a, const struct spec *b, unsigned field);
/* The fields that `wanted` gives differently, one bit each. */
uint64_t spec_differences(const struct spec *current, const struct spec *wanted);
/* Returns the class of this change, a constant text: "dynamic", "immutable" or "shrinks_data". */
const char *spec_class_of(const struct spec *from, const struct spec *to, unsigned field);
/* Append the value as text for people. */
void spec_format(const struct spec *self, unsigned field, struct buf *out);

/* Check limits. Returns 0, or ERR_BAD_CONFIG with path and reason in `problem`. */
int spec_check(const struct spec *self, struct buf *problem);

bool spec_is_keyed(const struct spec *self);
/* Is it a table, or a compacted stream? */
bool spec_removes_by_key(const struct spec *self);
/* Is it a stream with table, per_key, refuse_when_full or remove_acked? */
bool spec_uses_removal(const struct spec *self);
/* Why these settings of a stream do not go together; NULL: they do. */
const char *spec_removal_problem(const struct spec *self);

/* --- conversion to messages --- */
/* Messages may be NULL. The caller releases the result. */
void spec_from_stream(const Railgun__StreamSpec *message, struct spec *ret_spec);
void spec_from_group(const Railgun__GroupSpec *message, struct spec *ret_spec);
void spec_from_exchange(const Railgun__ExchangeSpec *message, struct spec *ret_spec);

/* Memory for the message of a spec; borrows its texts and lists. Only the member for the spec's
 * kind is used. */
struct spec_message {
    Railgun__StreamSpec stream;
    Railgun__DedupSpec dedup;
    Railgun__GroupSpec group;
    Railgun__Start start;
    Railgun__DlqSpec dlq;
    Railgun__PushSpec push;
    Railgun__ExchangeSpec exchange;
    Railgun__MirrorSpec mirror;
};
void spec_to_message(const struct spec *self, struct spec_message *ret_message);

/* The field `bindings` of a stream or an exchange. */
static inline unsigned spec_bindings_field(enum spec_kind kind)
{
    return kind == SPEC_STREAM ? SPEC_STREAM_BINDINGS : SPEC_EXCHANGE_BINDINGS;
}

/* --- only for the files of spec --- */
void spec_set(struct spec *self, unsigned field, uint64_t value);
void spec_set_text(struct spec *self, unsigned field, const char *text);
void spec_set_list(struct spec *self, unsigned field, const uint64_t *values, size_t count);
const char *spec_text(const struct spec *self, unsigned field); /* never NULL */

#endif
