/* scan: unpacks untrusted bytes safely with protobuf-c. protobuf-c 1.4.1 has no limits: a frame of
 * 34 KB with 10,000 nested messages overflows the stack, and 1 MiB of empty messages takes 44 MiB
 * of memory. So the bytes are checked first (depth, fields, repeated fields, memory needed), and
 * then unpacked by an allocator with the same memory limit.
 *
 * The default limits are for strangers, and apply where their bytes come in. Our own messages wrap
 * those bytes, or grow with the cluster, so they are read with `scan_own`. */
#ifndef COMMON_WIRE_SCAN_H
#define COMMON_WIRE_SCAN_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/buf.h"
#include "common/base/span.h"

struct scan_limits {
    unsigned depth_max;    /* default 8 messages, including the outermost */
    unsigned fields_max;   /* default 65,536 in all; an element of a packed field counts as one */
    unsigned repeated_max; /* default 4,096 elements of one repeated field in one message */
    /* default 4: memory <= factor * bytes + memory_extra; freed memory counts, too */
    size_t memory_factor;
    /* default 1 MiB: enough for 4,096 elements that take 256 bytes each in memory, but only 6 on
     * the wire. Before authentication, 64 KiB is plenty. */
    size_t memory_extra;
};
struct scan_limits scan_limits_default(void);
/* For what a daemon has written: any number of fields. Memory is limited in case of damage. */
extern const struct scan_limits scan_own;

/* Returns 0; ERR_PROTOCOL: malformed; or ERR_TOO_LARGE: over a limit. Refuses everything that
 * pb_next refuses. Stricter than protobuf-c: strings must be UTF-8 without a NUL, a singular
 * sub-message may appear only once (merging takes quadratic time, and no encoder writes it), and a
 * bool must be a varint. NULL limits: the default. */
int scan_check(struct span bytes, const ProtobufCMessageDescriptor *type,
               const struct scan_limits *limits);

/* Check, then unpack. If it returns 0, the caller frees *ret_message with scan_free. Errors as
 * scan_check, and ERR_NO_MEMORY. NULL limits: the default. */
int scan_unpack(struct span bytes, const ProtobufCMessageDescriptor *type,
                const struct scan_limits *limits, ProtobufCMessage **ret_message);

/* Remove the unknown fields of an unpacked message, at any depth. Do so before a stranger's message
 * is passed on: a newer reader may know their numbers, and nobody has checked their values. */
void scan_drop_unknown(ProtobufCMessage *message);

/* Accepts NULL. Sets the pointer to NULL. */
void scan_free(ProtobufCMessage **message);

/* Append the packed message. */
void scan_pack(struct buf *out, const ProtobufCMessage *message);
/* Append it as the field `number` of another message. */
void scan_pack_field(struct buf *out, uint32_t number, const ProtobufCMessage *message);

/* scan_unpack for a typed pointer, for our own messages and for those of strangers:
 *     Railgun__Ensure *ensure;
 *     int error = SCAN_UNPACK(bytes, railgun__ensure, &ensure); */
#define SCAN_UNPACK(bytes, lower, ret_message)                                                     \
    scan_unpack((bytes), &lower##__descriptor, &scan_own,                                          \
                (ProtobufCMessage **) (void *) (ret_message))
#define SCAN_UNPACK_FOREIGN(bytes, lower, ret_message)                                             \
    scan_unpack((bytes), &lower##__descriptor, NULL, (ProtobufCMessage **) (void *) (ret_message))
#define SCAN_FREE(message) scan_free((ProtobufCMessage **) (void *) (message))

/* Declare a pointer, at first NULL, to an unpacked message that is freed when the block ends. */
#define LOCAL_MESSAGE(type, name) __attribute__((cleanup(scan_free_local))) type *name = NULL
void scan_free_local(void *pointer);

#endif
