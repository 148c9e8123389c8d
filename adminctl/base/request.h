/* request: sends one request of the client protocol and reads its typed answer, for commands that
 * show more than the client library returns. */
#ifndef ADMINCTL_BASE_REQUEST_H
#define ADMINCTL_BASE_REQUEST_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"

#include "adminctl/base/ctl.h"
#include "common/wire/message.h"
#include "common/wire/scan.h"
#include "common/wire/view.h"

/* Connect, and send a request. Its answer is the next field of Frame (client.proto). Returns 0 and
 * *ret_answer (free it with scan_free), or an exit code after printing "cannot <what>: ...". If
 * `what` is NULL, errors of the server are not printed. `ret_answer` may be NULL. */
int ask(struct ctl *ctl, const ProtobufCMessage *request, const char *what,
        ProtobufCMessage **ret_answer);
#define ASK(ctl, request, what, ret_answer)                                                        \
    ask((ctl), &(request)->base, (what), (ProtobufCMessage **) (void *) (ret_answer))

/* Like ask, without connecting or printing. Returns 0 and *ret_answer, or a negative rg_err and
 * *ret_refusal: the server's error, which the caller frees, or NULL. Both pointers may be NULL. */
int ask_quietly(struct ctl *ctl, const ProtobufCMessage *request, ProtobufCMessage **ret_answer,
                Railgun__Error **ret_refusal);
#define ASK_QUIETLY(ctl, request, ret_answer, ret_refusal)                                         \
    ask_quietly((ctl), &(request)->base, (ProtobufCMessage **) (void *) (ret_answer), (ret_refusal))
/* Like ask_quietly, but leaves the answer encoded and unchecked, for a view. */
int ask_for_bytes(struct ctl *ctl, const ProtobufCMessage *request, struct buf *answer,
                  Railgun__Error **ret_refusal);
/* Print the error of ask_quietly, unless it is 0. Returns the exit code. */
int ask_explain(struct ctl *ctl, int error, const Railgun__Error *refusal, const char *what);

/* Describe a stream (`group` NULL), a group, or the node (both NULL). *ret_answer is owned by the
 * caller, and has the requested part. Returns errors like ask. */
int ask_describe(struct ctl *ctl, const char *name, const char *group, const char *what,
                 Railgun__DescribeOk **ret_answer);

/* Delete a group of the stream `name`, or the exchange `name` if `group` is NULL. Returns errors
 * like ask. */
int ask_delete(struct ctl *ctl, const char *name, const char *group);

/* Find a counter of the node's daemons. Returns false if no daemon that answers has it. */
bool ask_find_counter(const Railgun__NodeInfo *node, const char *name, uint64_t *ret_value);

/* Find the ID of the stream that has this name now. Requests that continue at an offset need the
 * ID. Returns errors like ask. */
int ask_stream_id(struct ctl *ctl, const char *name, const char *what, struct uuid *ret_id);

/* Print a list of streams, groups or exchanges. The request has a `kind`, and `counts` if records
 * or lag are wanted. `put` adds the fields of an item. Returns an exit code. */
typedef void ask_list_fn(struct output *out, const Railgun__ListItem *item);
int ask_list(struct ctl *ctl, const Railgun__List *request, const char *what, ask_list_fn *put);
/* The same for only some of the items. */
int ask_list_if(struct ctl *ctl, const Railgun__List *request, const char *what,
                bool (*is_wanted)(const Railgun__ListItem *item), ask_list_fn *put);
/* Print that the list of deleted streams is too long for one answer. Returns an exit code. */
int ask_refuse_cut(void);

#endif
