/* message: functions for all commands that use ephemeral messages. */
#ifndef ADMINCTL_RECORDS_MESSAGE_H
#define ADMINCTL_RECORDS_MESSAGE_H

#include "adminctl/base/ctl.h"
#include "adminctl/base/options.h"
#include "common/base/buf.h"
#include "common/base/uuid.h"

enum { MESSAGE_HEADERS_MAX = 32 };
/* Parse each --header "name=value" into `headers` (room for MESSAGE_HEADERS_MAX). Returns 0, or an
 * exit code after printing the error. */
int message_headers(const struct option_texts *texts, struct rg_header *headers);
/* The bytes of a text; none for NULL. */
struct rg_bytes message_bytes(const char *text);

/* Parse the text of --stream-id into `room`, and let *ret_id point to its bytes; NULL if `text` is
 * NULL. Returns 0, or an exit code after printing the error. */
int message_stream_id(const char *text, struct uuid *room, const uint8_t **ret_id);

/* The payload: `argument`, or all of standard input if `argument` is NULL or "-". `keep` owns the
 * bytes that were read. Returns 0, ERR_IO or ERR_TOO_LARGE. */
int message_payload(const char *argument, struct buf *keep, struct rg_bytes *ret_payload);

/* From now on SIGINT and SIGTERM only set the flag that message_is_stopped reads. */
void message_catch_stop(void);
bool message_is_stopped(void);

/* Write the buffer to standard output. Returns 0, RG_ERR_CLOSED (its reader has gone) or
 * RG_ERR_IO. */
int message_flush(struct buf *out);
/* Has the reader of our standard output closed it? Does not write to it. */
bool message_output_is_closed(void);

/* Connect, and subscribe to the arguments. Returns 0, or an exit code after printing the error. */
int message_subscribe(struct ctl *ctl, struct rg_subscribe_options *options,
                      struct rg_subscription **ret_subscription);
/* Fail if the server has dropped messages of the subscription. Returns an exit code. */
int message_report_dropped(void);

#endif
