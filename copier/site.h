/* site: blocking requests to a Railgun cluster, which has the source or the copies. An error is
 * noted for rg_last_error. @thread any */
#ifndef COPIER_SITE_H
#define COPIER_SITE_H

#include "client/base/client.h"
#include "client/conn/call.h"
#include "common/wire/client.view.h"
#include "copier/page.h"

/* Send the request in `body` once, and replace it by the answer, or by the Error. */
int site_ask(struct rg_client *client, uint32_t field, uint32_t ok_field, struct buf *body);
#define SITE_ASK(client, NAME, body)                                                               \
    site_ask((client), RAILGUN__FRAME__BODY_##NAME, RAILGUN__FRAME__BODY_##NAME##_OK, (body))

/* The same for many requests at once. Returns the first error. */
int site_ask_all(struct rg_client *client, uint32_t field, struct buf *bodies, size_t count);

/* Move on to the next node if this ended call was refused for an outdated catalogue. site_ask does
 * that itself. The lock is held. */
void site_leave_outdated(struct rg_client *client, const struct call *call);

/* *ret_info points into the empty buffer `room`. */
int site_describe(struct rg_client *client, struct span stream, struct buf *room,
                  struct stream_info_view *ret_info);

/* Make the change in as many requests as it needs. `object` is an Ensure that names the stream or
 * the exchange. */
int site_change_bindings(struct rg_client *client, struct ensure_view object,
                         struct binding_change_view change);

/* Append all pages of the answer, as one ListOk. */
int site_list_all(struct rg_client *client, struct list_view request, struct buf *out);
/* Append a ListOk with all groups of the stream. Without a stream: all streams, with counts. */
int site_list(struct rg_client *client, struct span stream, struct buf *out);

/* Add the records before `below` that one such Read at page->next finds. */
int site_read(struct rg_client *client, struct read_view read, uint64_t below, struct page *page);

/* Read all parts of a stream's state. `ret_head` gets a ReadStateOk without the state. */
int site_state(struct rg_client *client, struct span stream, struct span id,
               struct source_state *ret_state, struct buf *ret_head);
void source_state_release(struct source_state *self);

/* Put the remarks into the request, unless the stream with this `info` already has them. */
void site_put_remarks(struct rg_client *client, const struct copy_info_view *info,
                      struct buf *remarks, struct copy_view *request);

/* If `result` is an error, and `why` is empty, append rg_last_error. Returns `result`. */
int site_explain(int result, const char *place, struct buf *why);

#endif
