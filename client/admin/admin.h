/* admin: shared by the functions that manage or show streams, groups and exchanges with one request
 * and one answer. */
#ifndef CLIENT_ADMIN_ADMIN_H
#define CLIENT_ADMIN_ADMIN_H

#include "client/base/client.h"
#include "client/base/event_loop.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

/* Returns 0, or an error, noted for rg_last_error. `is_complete`: false if a required argument is
 * NULL. */
static inline int admin_check(struct rg_client *client, const char *function, bool is_complete)
{
    int result = client_check_blocking(client, function);
    if (result < 0) {
        return result;
    }
    if (!is_complete) {
        (void) error_note(ERR_USAGE, "%s: an argument is NULL", function);
        return ERR_USAGE;
    }
    return 0;
}

/* The same for the arguments of a removal, which must make exactly one choice. */
int admin_check_removal(struct rg_client *client, const char *function, const char *stream,
                        const struct rg_remove *what);

/* Send a request, for example a Railgun__Purge, and unpack its answer: ADMIN_ASK(client, PURGE,
 * &purge, &purge_ok). Free the answer with SCAN_FREE in any case. Returns 0, or an error, noted for
 * rg_last_error. */
#define ADMIN_ASK(client, NAME, request, ret_ok)                                                   \
    admin_ask((client), RAILGUN__FRAME__BODY_##NAME, &(request)->base,                             \
              RAILGUN__FRAME__BODY_##NAME##_OK, (ProtobufCMessage **) (void *) (ret_ok))
int admin_ask(struct rg_client *client, uint32_t field, const ProtobufCMessage *request,
              uint32_t ok_field, ProtobufCMessage **ret_ok);

/* Like call_ask, for a Timers request. It is sent again if it only reads, or has message IDs.
 * With `later`, it is like background_ask. */
int admin_ask_timers(struct rg_client *client, struct call *call, const struct on_answer *later);

/* The scope of a request with these flags of railgun.h. */
Railgun__Scope admin_scope(unsigned flags);
/* Returns 0, or ERR_USAGE, noted for rg_last_error. */
int admin_check_flags(unsigned flags, unsigned allowed);
/* `group` is NULL for the stream itself. */
int admin_describe(struct rg_client *client, const char *stream, const char *group,
                   Railgun__DescribeOk **ret_ok);

/* Returns a copy of the text; an empty text for NULL. */
char *text_copy(const char *text);

#endif
