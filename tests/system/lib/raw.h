/* raw: a TCP client that sends frames made by hand, valid or not. Errors of this code itself fail
 * the test; what the server does is returned. */
#ifndef TESTS_SYSTEM_LIB_RAW_H
#define TESTS_SYSTEM_LIB_RAW_H

#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

#include "tests/system/lib/node.h"

/* Fields of Frame. */
enum raw_field {
    RAW_PUBLISH = 3,
    RAW_PUBLISH_OK = 4,
    RAW_DELIVER = 5,
    RAW_ACK = 6,
    RAW_CREDIT = 7,
    RAW_READ_OK = 8,
    RAW_HELLO = 16,
    RAW_HELLO_OK = 17,
    RAW_PING = 20,
    RAW_PONG = 21,
    RAW_GO_AWAY = 22,
    RAW_ERROR = 23,
    RAW_READ = 24,
    RAW_CONSUME = 25,
    RAW_CONSUME_OK = 26,
    RAW_ACK_OK = 27,
    RAW_GROUP_EVENT = 30,
    RAW_CANCEL = 31,
    RAW_CANCEL_OK = 32,
    RAW_ENSURE = 40,
    RAW_ENSURE_OK = 41,
    RAW_DESCRIBE = 42,
    RAW_DESCRIBE_OK = 43,
    RAW_GROUP_CONTROL = 50,
};

struct raw;

struct raw_frame {
    uint32_t channel;
    uint64_t corr;
    uint32_t field;
    struct span body; /* valid until the next receive */
};

enum raw_got { RAW_FRAME, RAW_CLOSED, RAW_NOTHING };

/* Connect and send nothing. Returns NULL if refused. */
struct raw *raw_connect(const struct node *node);
/* Connect and send Hello. */
struct raw *raw_open(const struct node *node);
/* Connect to this port on the loopback interface and send Hello. Returns NULL if that fails.
 * `credential` must outlive the connection. */
struct raw *raw_open_port(uint16_t port, const struct credential *credential);
uint16_t raw_local_port(const struct raw *self);
/* Like raw_open, but returns NULL if the server refuses the connection. */
struct raw *raw_try_open(const struct node *node);
void raw_close(struct raw **self);

/* Send all bytes. Returns false if the server has closed the connection or reads nothing for 10
 * s. */
bool raw_send_bytes(struct raw *self, struct span bytes);
bool raw_send(struct raw *self, uint32_t channel, uint64_t corr, uint32_t field,
              const ProtobufCMessage *body);
bool raw_hello(struct raw *self);
bool raw_hello_as(struct raw *self, const char *client);

/* Receive the next frame. Answers Pings itself. */
enum raw_got raw_receive(struct raw *self, double seconds, struct raw_frame *ret_frame);
/* Receive the next frame. The test fails if it is not of this kind. */
void raw_expect(struct raw *self, uint32_t field, struct raw_frame *ret_frame);
/* The code of an Error frame, positive as on the wire; 0 for any other frame. */
int raw_code_of(const struct raw_frame *frame);
/* Wait for an Error, skipping other frames. Returns its code; 0: the connection was closed without
 * one; -1: neither. */
int raw_error_code(struct raw *self, double seconds);
/* Does the server close the connection within this time? Skips frames. */
bool raw_is_closed(struct raw *self, double seconds);

/* Receive without answering anything, not even Pings. Returns true if the server closes the
 * connection within this time. */
bool raw_drain_until_closed(struct raw *self, double seconds, struct buf *ret_bytes);
/* Do these bytes contain an Error frame with this code? */
bool raw_has_error(struct span bytes, int error);
/* Has the server sent bytes or closed the connection? */
bool raw_has_input(struct raw *self);

/* --- common requests --- */

/* Ensure a stream and a group (NULL: only the stream) with these specifications (NULL:
 * defaults). */
void raw_ensure_specs(struct raw *self, const char *stream, Railgun__StreamSpec *stream_spec,
                      const char *group, Railgun__GroupSpec *group_spec);
/* Like raw_ensure_specs, but only `max_in_flight` of the group is given (0: default). All other
 * settings have their defaults. */
void raw_ensure(struct raw *self, const char *stream, const char *group, uint32_t max_in_flight);
/* Ensure a stream and a group on a separate connection, and publish records from offset 1 on. */
void raw_prepare(const struct node *node, const char *stream, const char *group,
                 uint32_t max_in_flight, unsigned records);
/* Publish one record and wait. Returns its offset, or 0 with the error's code. */
uint64_t raw_publish(struct raw *self, const char *stream, const char *payload, int *ret_code);
/* Remove the records [first, last]. Returns how many were there. The test fails on an error. */
uint64_t raw_remove(struct raw *self, const char *stream, uint64_t first, uint64_t last);
/* Open a consumer on `channel` without waiting. Returns the `corr` of the answer. */
uint64_t raw_post_consume(struct raw *self, uint32_t channel, const char *stream, const char *group,
                          uint64_t credit_messages);
/* Like raw_post_consume, but waits for ConsumeOk. */
void raw_consume(struct raw *self, uint32_t channel, const char *stream, const char *group,
                 uint64_t credit_messages);
bool raw_credit(struct raw *self, uint32_t channel, uint64_t messages);

/* One page of records from an offset on. `code` is 0 or the code of an Error. If records are
 * damaged, their range is set, too. */
struct raw_page {
    int code;
    uint64_t base;
    uint64_t count;
    uint64_t next;
    uint64_t first; /* the first offset of the stream */
    uint64_t end;
    uint64_t damaged_first;
    uint64_t damaged_last;
    struct buf batch; /* reused for the next page; release it */
};
void raw_read(struct raw *self, const char *stream, uint64_t from, struct raw_page *ret_page);

/* Describe a group, a stream (`group` is NULL) or the node (both are NULL). Free the answer with
 * SCAN_FREE. */
Railgun__DescribeOk *raw_describe(struct raw *self, const char *stream, const char *group);

/* A parsed delivery: the first offset, the number of records, and the attempt of the first. */
struct raw_delivery {
    uint64_t base;
    uint32_t count;
    uint32_t attempt;
    uint32_t failed;
    uint64_t epoch;
};
/* Receive the next Deliver on this channel. Returns false if none came within `seconds`. */
bool raw_deliver(struct raw *self, uint32_t channel, double seconds, struct raw_delivery *ret);

/* Acknowledge [first, last] and wait for the answer. Returns 0, or the error's code. The answer is
 * an Error, or an AckOk, whose first result counts. */
int raw_ack(struct raw *self, uint32_t channel, uint64_t first, uint64_t last, bool sync);
/* Like raw_ack, with an epoch; 0: without one. */
int raw_ack_epoch(struct raw *self, uint32_t channel, uint64_t first, uint64_t last,
                  uint64_t epoch);
/* Like raw_ack, but does not ask for an answer. */
void raw_post_ack(struct raw *self, uint32_t channel, uint64_t first, uint64_t last);
/* Nack without a delay, and do not wait. */
void raw_nack(struct raw *self, uint32_t channel, uint64_t first, uint64_t last);

#endif
