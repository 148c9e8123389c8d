/* fields: reads and prints the fields of a specification (StreamSpec, GroupSpec, ExchangeSpec) by
 * path. Paths are the names in client.proto: "max_age_ms", "dedup.window_ms". The unit at the end
 * may be left out ("max_age=24h"), and '-' may replace '_'. Values: durations (250ms, 5s, 10m, 24h,
 * 7d), sizes (64k, 1GiB), numbers, true/false, names (required, exclusive), lists with commas
 * (1s,5s,30s). */
#ifndef COMMON_SHOW_FIELDS_H
#define COMMON_SHOW_FIELDS_H

#include <stdbool.h>

#include <protobuf-c/protobuf-c.h>

#include "common/base/buf.h"
#include "common/base/span.h"

#include "common/show/output.h"

/* Set a field of `message`, which setting_new or scan_unpack made (free it with scan_free). Returns
 * 0, or ERR_USAGE with the reason in `problem`. */
int setting_put(ProtobufCMessage *message, const char *path, const char *value,
                struct buf *problem);
/* Like setting_put, for "path=value". Fails if the field had another value. */
int setting_assign(ProtobufCMessage *message, const char *assignment, struct buf *problem);

/* Append the path as the server writes it: "max-age" becomes "max_age_ms". Unknown paths stay as
 * they are. */
void setting_path(const ProtobufCMessageDescriptor *type, const char *path, struct buf *out);

enum { SETTING_WORD_MAX = 64 };
/* The short name of a value: DEDUP_OFF is "off", AT_LAST_N "last_n", LIMITS "limits". */
const char *setting_enum_name(const ProtobufCEnumDescriptor *type, unsigned index,
                              char out[SETTING_WORD_MAX]);

/* An empty message of this type; free it with scan_free. */
ProtobufCMessage *setting_new(const ProtobufCMessageDescriptor *type);

/* Print the fields that are set, with their paths, into the open object. */
void setting_show(struct output *out, const ProtobufCMessage *message);

/* Append the value of a field that is no message. Returns false if the value is a number, as it is
 * also for an unknown value of an enum. */
bool setting_text(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                  struct buf *out);
/* Is this a field that only the server uses, and that people are not shown? */
bool setting_is_hidden(const ProtobufCFieldDescriptor *field);

#endif
