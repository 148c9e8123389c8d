/* publish: fills and seals batches of records (client/queue/pack.h), and reports their results. */
#ifndef CLIENT_PUBLISH_PUBLISH_H
#define CLIENT_PUBLISH_PUBLISH_H

#include "client/queue/pack.h"

/* --- for the I/O thread; lock held --- */

/* Seal the packs that are due. Returns when to check again; UINT64_MAX: never. */
uint64_t publish_turn(struct rg_client *client, uint64_t now_us);
/* An answer has come: PublishOk or Error. Returns 0 or ERR_PROTOCOL. */
int publish_answered(struct rg_client *client, struct pack *pack, uint32_t field, struct span body);
/* End packs whose deadline has passed. Returns an error if one of them is still being written: then
 * the connection must be closed. */
int publish_check(struct rg_client *client, uint64_t now_us);
/* The connection is up. Some packs were sent before, and this server could store them twice: end
 * them with an unknown outcome. */
void publish_up(struct rg_client *client);
/* The connection is lost. Some of the sent packs must not be sent again: end them with an unknown
 * outcome. All others are sent on the next connection. */
void publish_lost(struct rg_client *client);
/* End all packs, for rg_close. */
void publish_stop(struct rg_client *client);
/* Call completions. Releases the lock while they run. */
void publish_call_back(struct rg_client *client);
/* Is nothing waiting, in flight or to be called back? */
bool publish_is_idle(const struct rg_client *client);
/* Seal all open packs. */
void publish_seal_all(struct rg_client *client);

/* --- between the files of publishing --- */

enum { HEAD_BYTES_MAX = 512 }; /* largest size of a Publish frame without records and names */

/* The largest Publish frame that can be sent. */
uint64_t publish_frame_limit(const struct rg_client *client);
/* The pin for a stream. If its ID is unknown, the server is asked. */
struct publish_pin *publish_pin_of(struct rg_client *client, struct span name);
void publish_pins_release(struct rg_client *client);
/* Call before repeating a pack. The server then stores it only if the name still stands for the
 * same stream, and only if that stream has deduplication. */
void pack_store_once(struct pack *pack);
/* The lane's open pack, or a new one. */
struct pack *lane_open(struct rg_client *client, struct lane *lane);

/* Encode the frame's head and queue it. `head_extra`: encoded fields of Publish other than stream
 * and batch. Returns 0, or RG_ERR_TOO_LARGE (the pack is freed). */
int pack_submit(struct rg_client *client, struct pack *pack, struct lane *lane,
                struct span head_extra);
/* The result of each record of an answered pack. */
void pack_results(const struct pack *pack, struct rg_record_result *results);
/* The highest offset of the records of a pack that is stored. */
uint64_t pack_last_offset(const struct pack *pack);
/* The result for the caller that waits; a failure is noted for rg_last_error. `ret_published` may
 * be NULL. Lock held. */
int pack_result(const struct rg_client *client, struct pack *pack,
                struct rg_published *ret_published);
/* Note for rg_last_error why the first refused record was refused. */
void pack_note_refusal(const struct pack *pack);
/* Note for rg_last_error why the whole pack has failed. Lock held. */
void pack_note_failure(const struct rg_client *client, const struct pack *pack);
/* Returns the first error of the pack's records, and the offset of its first record. */
int pack_mixed_result(const struct pack *pack, uint64_t *ret_offset);
/* Append a message. Returns 0, or an error, noted for rg_last_error. */
int pack_add(struct rg_client *client, struct pack *pack, const struct rg_message *message);
/* The same for any batch. */
int publish_encode(struct rg_client *client, const struct rg_message *message, struct buf *batch);
bool message_has_null(const struct rg_message *message);
/* Seal the lane's open pack, so that it is sent before later ones. */
void lane_seal(struct rg_client *client, struct lane *lane);
/* Wait for room in the window. Returns 0, RG_ERR_AGAIN (on the I/O thread) or RG_ERR_CLOSED. */
int publish_wait_room(struct rg_client *client, struct span stream);

#endif
