/* bus_head: the head of each message on the bus. Version 1, little-endian, BUS_HEAD_SIZE bytes:
 *
 *   0 version u8 · 1 kind u8 · 2 type u16 · 4 status i32 · 8 meta bytes u32 · 12 time u32 ·
 *   16 session u64 · 24 correlation u64 · 32 subject u64 · 40 credit bytes u64 ·
 *   48 credit messages u64 · 56 body bytes u64
 *
 * To change it, raise BUS_VERSION and keep reading the older version for one release. HELLO
 * contains the versions that each side can read. */
#ifndef COMMON_BUS_HEAD_H
#define COMMON_BUS_HEAD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/base/uuid.h"

enum { BUS_VERSION = 1, BUS_HEAD_SIZE = 64, BUS_NAME_MAX = 63, BUS_RELEASE_MAX = 31 };

enum bus_kind {
    BUS_KIND_HELLO = 1, /* meta: hello; from the connecting side, opens a session */
    BUS_KIND_HELLO_OK,  /* meta: hello; the session is open */
    BUS_KIND_REFUSE,    /* `status` is the reason why there is no session */
    BUS_KIND_BYE,       /* the session has ended, or never existed */
    BUS_KIND_REQUEST,
    BUS_KIND_REPLY,
    BUS_KIND_EVENT,
    BUS_KIND_CREDIT, /* contains only the credit in the head */
    /* the sender waits for credit for a message, whose size is in `subject`: return credit as soon
     * as possible */
    BUS_KIND_STARVED,
    /* shows that the sender's loop runs, and whether the connection still exists. `subject`: so
     * many more seconds of silence are to be expected (pulse.c) */
    BUS_KIND_PROBE,
    /* The body is a series of requests, replies and events, each with head, meta
     * and body; only their heads return credit */
    BUS_KIND_BUNDLE,
    BUS_KIND_COUNT,
};

struct bus_head {
    enum bus_kind kind;
    uint16_t type;
    int32_t status;
    uint32_t meta_size;
    /* A mark of peer_clock.h, or 0. In a request: its deadline, in the receiver's clock. In other
     * messages: a sample of the sender's clock. Daemons of level 6 send 0, and do not read it. */
    uint32_t time;
    uint64_t session; /* chosen by the connecting side for each HELLO */
    uint64_t correlation;
    uint64_t subject;
    uint64_t credit_bytes; /* credit that was returned since the session began */
    uint64_t credit_messages;
    uint64_t body_size;
};

void bus_head_write(const struct bus_head *head, uint8_t out[BUS_HEAD_SIZE]);
/* Returns 0; ERR_VERSION; or ERR_PROTOCOL: too short, unknown kind, or status out of range. */
int bus_head_read(struct span frame, struct bus_head *ret_head);

/* May a bundle contain messages of this kind? */
bool bus_kind_is_bundled(enum bus_kind kind);
/* Take the first message from the body of a bundle. Returns 0, or ERR_PROTOCOL. */
int bus_bundle_next(struct span *rest, struct bus_head *ret_head, struct span *ret_meta,
                    struct span *ret_body);

/* The sender of a HELLO and the credit that it grants. Sent as protobuf, so that it can be
 * extended. */
struct bus_hello {
    uint64_t epoch;
    uint64_t window_bytes;
    uint64_t window_messages;
    uint64_t message_bytes_max;
    struct uuid cluster; /* nil: not known */
    uint32_t node;       /* 0: not known */
    uint32_t level;      /* the highest that the sender supports; 0: not said */
    char name[BUS_NAME_MAX + 1];
    char version[BUS_RELEASE_MAX + 1]; /* of the sender's release; empty: not said */
};

void bus_hello_write(const struct bus_hello *hello, struct buf *out);
/* Returns 0 or ERR_PROTOCOL. */
int bus_hello_read(struct span meta, struct bus_hello *ret_hello);

/* Check a name, which is also a file name: 1 to BUS_NAME_MAX characters of [A-Za-z0-9_-]. */
int bus_name_check(struct span name);

#endif
