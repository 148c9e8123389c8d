/* jet_object: reads the JSON objects of JetStream's requests and answers. No I/O. */
#ifndef COMMON_GATEWAYS_JET_OBJECT_H
#define COMMON_GATEWAYS_JET_OBJECT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/json_writer.h"
#include "common/base/span.h"

enum { JET_FIELDS_MAX = 96, JET_JSON_SIZE_MAX = 512 << 10, JET_NS_PER_MS = 1000000 };

/* The members of a JSON object. Of two with the same name, the last one counts. */
struct jet_object {
    struct buf bytes; /* the JSON, then a copy in which the texts are decoded */
    size_t count;
    struct jet_field {
        struct span name;
        struct span json;
        struct span text; /* empty unless the value is a text */
    } members[JET_FIELDS_MAX];
};

static inline void jet_object_release(struct jet_object *self)
{
    buf_release(&self->bytes);
}
/* Declare an object that is released when the block ends. Read it once. */
#define LOCAL_OBJECT(name)                                                                         \
    __attribute__((cleanup(jet_object_release))) struct jet_object name;                           \
    (name).bytes = (struct buf)                                                                    \
    {                                                                                              \
        0                                                                                          \
    }

/* An empty text is an empty object. Returns false if it is malformed. */
bool jet_object_read(struct jet_object *self, struct span json);
/* The same without a limit of size. */
bool jet_answer_read(struct jet_object *self, struct span json);
/* These return an empty text, 0 or false if the member is absent. Negative numbers are 0. */
struct span jet_json(const struct jet_object *self, const char *name);
struct span jet_text(const struct jet_object *self, const char *name);
uint64_t jet_number(const struct jet_object *self, const char *name);
bool jet_flag(const struct jet_object *self, const char *name);
/* A duration in nanoseconds, rounded up to milliseconds. */
uint64_t jet_ms(const struct jet_object *self, const char *name);

/* Write the object again, with another value for a member that it has. */
void jet_object_put_with(struct json_writer *out, const struct jet_object *self, const char *name,
                         struct span json);
void jet_field_put(struct json_writer *out, const struct jet_field *field);

#endif
