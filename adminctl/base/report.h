/* report: what a command prints as its result, on top of common/show/output.h. */
#ifndef ADMINCTL_BASE_REPORT_H
#define ADMINCTL_BASE_REPORT_H

#include <protobuf-c/protobuf-c.h>

#include "adminctl/base/output.h"
#include "common/wire/message.h"

struct ctl;

/* Begin the result, in the format of --output. */
struct output *report_object(const struct ctl *ctl);
struct output *report_list(const struct ctl *ctl);
/* Print and destroy it; open objects and lists end by themselves. Returns the exit code. */
int report_end(struct output **out);
/* Print what was done to one thing: "user", its name, "deleted". Returns the exit code. */
int report_result(const struct ctl *ctl, const char *kind, const char *name, const char *result);

/* Add fields of a message. `columns` has words of the form [TITLE=]FIELD[:FORM], for example
 * "name created=created_us:time". Forms of numbers: `bytes` and `duration` stay numbers in JSON;
 * `time`, `time_if_set` and `duration_if_set` are texts, and the last two may be empty. */
void report_columns(struct output *out, const ProtobufCMessage *message, const char *columns);

/* Add a field that may be unknown. NULL and the time 0 are unknown. */
void report_number_if(struct output *out, const char *name, bool is_known, uint64_t value);
void report_bytes_if(struct output *out, const char *name, bool is_known, uint64_t value);
void report_text(struct output *out, const char *name, const char *text);
void report_time(struct output *out, const char *name, uint64_t time_us);

/* The field must exist. For field_number it must be a number, a flag or an enum. */
const ProtobufCFieldDescriptor *field_named(const ProtobufCMessageDescriptor *type,
                                            struct span name);
uint64_t field_number(const ProtobufCMessage *message, struct span name);

/* Write the name of an enum's value into `word`, in lower case, and return `word`. */
enum { REPORT_WORD_SIZE = 32 };
const char *report_word(const ProtobufCEnumDescriptor *type, int value,
                        char word[REPORT_WORD_SIZE]);

#endif
