/* source: what a copier needs from the system that it copies. A source only reads and translates:
 * the engine has all the rules. Names, offsets, records and settings are Railgun's, as the gateway
 * for that system would store them. So offsets begin with 1.
 *
 * All calls block, for at most about SOURCE_TIMEOUT_MS. Many threads call at once, but only one for
 * each reader, and only one lists. A call that fails returns an error, and appends a sentence for
 * the operator to `why`, without secrets. The engine tries again later, usually with a new reader.
 * ERR_NOT_FOUND means that the source has no such stream. Results are zeroed before each call, and
 * the engine releases them. */
#ifndef COPIER_SOURCE_H
#define COPIER_SOURCE_H

#include "common/base/buf.h"
#include "common/base/uuid.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/offset_set.h"
#include "copier/remarks.h"

enum { SOURCE_TIMEOUT_MS = 5000 };

struct source; /* the connections to one system; each source defines these two */
struct reader; /* one stream or partition there */

/* A stream in a list. A copy whose item does not change is left alone until its next state. */
struct source_item {
    const char *name;
    struct uuid id;  /* optional: as in source_info */
    uint64_t end;    /* as in source_info, and asked for in this call; 0: not known now */
    uint64_t change; /* optional: a number that changes with its identity or settings */
    /* Optional: a number that changes with all that `state` returns. While it stays, `state` is
     * called only every five minutes, and when a command of the operator asks for news. */
    uint64_t activity;
    const char *problem;   /* not NULL: why this stream cannot be copied; the others go on */
    struct span timers_of; /* only Railgun: these two as in StreamSpec, */
    struct span bindings;
    bool is_routed; /* as amqp_vhost_has says, */
    bool is_frozen; /* and whether `stream freeze` has begun */
};
struct source_list;
/* Only Railgun: show the whole ListOk before the first item is added. */
void source_list_preview(struct source_list *list, struct span listed);
/* Does the mirror copy this stream? Only these need an item. */
bool source_list_wants(const struct source_list *list, const char *name);
void source_list_add(struct source_list *list, const struct source_item *item);
/* Name a stream that is never copied, unless this site has one of its name. */
void source_list_skip(struct source_list *list, const char *name, const char *reason);
/* Matchers, with commas between them, that choose at least all wanted streams. Never empty. Without
 * `*` and `#` they are plain names, and the source need not ask for any others. */
const char *source_list_matchers(const struct source_list *list);
/* Matchers of streams that are not wanted; may be empty. */
const char *source_list_excluded(const struct source_list *list);
/* When a command of the operator last asked for news, in CLOCK_MONOTONIC; 0: never. Names and
 * remarks must have been asked for after that. Otherwise they may be a minute old. */
uint64_t source_list_asked_us(const struct source_list *list);
/* A long `list` calls this after each step, on any thread. Otherwise pushd ends the copier. */
void source_list_beat(const struct source_list *list);
/* Only Railgun: append the fields of a List that tell the source about the copies of its timers. */
void source_list_put_timers(const struct source_list *list, struct buf *out);
/* For remarks that belong to no single stream. It is empty before each `list`. */
struct buf *source_list_remarks(struct source_list *list);

struct source_info {
    struct buf id;    /* at most 16 bytes that a new stream of this name would not have, or none */
    struct buf spec;  /* a StreamSpec; equal settings must give equal bytes */
    uint64_t version; /* of the settings; 0: the system has none */
    bool may_id_move; /* a restart of the system may change `id` */
    uint64_t first;   /* nothing is left below this offset */
    uint64_t end;     /* the offset of the next record, also beyond open transactions */
    /* A copy that lags longer may miss tombstones (sweep.h); 0: no limit. */
    uint64_t lag_max_ms;
    struct buf copy;    /* only Railgun: its CopyInfo */
    struct buf origins; /* only Railgun: as in StreamInfo */
    struct buf remarks; /* on its settings */
};

/* The offsets from `from` to before `next`. Those without a record are gone for good. */
struct page {
    uint64_t from; /* the engine sets both to the first offset that it wants */
    uint64_t next;
    bool is_at_end;   /* no record could be read beyond `next`, at some moment during the call */
    bool is_for_copy; /* set by the engine: the page will be stored, not only compared */
    /* is_null, replaces and ttl_ms come from headers and from settings, which may change. */
    bool has_derived_fields;
    uint64_t refused;    /* the first record whose subject is not valid here; 0: none */
    uint64_t unkept_end; /* only Railgun: the highest one in its ReadOks */
    int64_t replica;     /* only Kafka: the broker that has sent it, plus 1 */
    struct buf batch;
    uint32_t count;
    struct buf records; /* belongs to page_add */
};
/* Note the record that was just appended to `batch`; `offset` is at least `next`. A time is raised
 * to the one before it. Each new time takes a log entry. After the last record, the source may
 * raise `next` over a gap. */
void page_add(struct page *self, uint64_t offset, uint64_t ts_us);

struct source_state {
    uint64_t first;
    uint64_t end; /* as in source_info; no floor may reach it, so read it after the groups */
    /* Offsets that the source has removed. It may omit those that this reader has shown as gaps. */
    struct offset_set removed;
    /* A SourceState with only groups, always in the same order. Each has `name`, `spec`, `floor`
     * (its last finished offset) and perhaps `note`. */
    struct buf groups;
    uint64_t frozen;       /* only Railgun: as in SourceState */
    uint64_t epochs_above; /* the same */
    struct buf remarks;    /* on its groups and clients, always in the same order */
    bool lacks_groups;     /* some could not be read, so the copy keeps those that `groups` lacks */
    struct buf unread;     /* their names, with spaces between them; empty: it may be any group */
    struct buf problem;    /* not empty: a planned promotion must wait, for this reason */
    /* Optional: a number that changes when clients publish or consume, but not with what the system
     * does by itself. Otherwise each change of `end` or `groups` delays a promotion. */
    uint64_t motion;
    /* Only Railgun. The engine sets these three, for ReadState; */
    struct state_mark_view known;
    struct copier_view copier;
    bool head_only;
    /* and these are as in SourceState. */
    struct state_mark_view mark;
    bool same_groups, needs_all;
    struct buf needs; /* a SourceState with only those */
    uint64_t keep_from, round, erasure;
    struct buf timer_mark;
};

struct rg_client;

struct source_type {
    /* What the system can do. The optional functions below say more. */
    bool can_freeze;        /* otherwise a stream counts as frozen when it has long been still */
    bool can_take_over;     /* its stream may be a promoted copy of ours: see source_info.copy */
    bool has_pipelines;     /* its groups store outputs and dead letters in other streams */
    bool shows_activity;    /* the clock never has to stand in for source_item.activity */
    bool id_is_stable;      /* another ID always means another stream */
    bool id_proves_history; /* on one connection, the same ID means the same records */

    /* What the engine must allow for. */
    bool compacts_out_of_order; /* a record may go before those that it has displaced */
    bool is_costly_to_describe; /* so many idle streams are described seldom */

    unsigned threads; /* how many readers may be in a call at once */

    /* `from` is the whole address, with its scheme; `secret` may be empty. After one success, the
     * source lives as long as the process, and reconnects by itself. */
    int (*connect)(const char *from, const char *secret, struct source **ret_source,
                   struct buf *why);
    /* List the streams, about three times a second. It must fail if the system cannot be reached,
     * but not because of one stream. */
    int (*list)(struct source *source, struct source_list *list, struct buf *why);
    /* Only Railgun: the connection of the last `list`, and its whole ListOk. */
    struct rg_client *(*listed)(struct source *source, struct span *ret_list);
    /* Only Railgun: can it still undelete the stream with this name and ID? */
    int (*find_deleted)(struct source *source, const char *name, struct span id, bool *ret_is_found,
                        struct buf *why);

    /* There may be thousands of readers, so one that is not read must cost next to nothing. */
    int (*open)(struct source *source, const char *name, struct reader **ret_reader,
                struct buf *why);
    void (*close)(struct reader *reader);
    /* A number that changes when the connection is lost, the partition gets another leader, or the
     * consumer is lost. What was fetched ahead before that must never be returned after it. */
    uint64_t (*connection)(struct reader *reader);

    /* Called after each page, and nothing in the result may be older than that page. Fails for a
     * setting that cannot be translated. */
    int (*describe)(struct reader *reader, struct source_info *ret_info, struct buf *why);
    /* Called every 5 s. A missing group is deleted in the copy, so fail rather than omit one.
     * Readers may share what was asked for after `since_us`, a time of CLOCK_MONOTONIC that is the
     * same for many of them. */
    int (*state)(struct reader *reader, uint64_t since_us, struct source_state *ret_state,
                 struct buf *why);
    /* Only Railgun: get the CopiedIds after this cursor, or nothing. */
    int (*ids)(struct reader *reader, struct span cursor, uint64_t below, struct buf *ret_ids,
               struct buf *why);
    /* Read committed records until the batch has about `bytes_max` bytes, or the end is reached.
     * Never wait for new records. A page takes several round trips, so fill it while records keep
     * coming, for up to 200 ms. `from` is usually the previous `next`: a reader may fetch about
     * `bytes_max` ahead. Offsets below the source's first are a gap, but damage is an error. Beyond
     * the source's end, the page is empty and at the end. */
    int (*read)(struct reader *reader, size_t bytes_max, struct page *page, struct buf *why);
    /* Add only the first record from `from` to before `below`, if there is one. Ask the system
     * anew, and do not disturb `read`. A record must always get the same bytes, in both calls. The
     * engine searches with this for the last record below an offset, usually in one call. */
    int (*peek)(struct reader *reader, uint64_t below, struct page *page, struct buf *why);
    /* Only if the system writes records by itself: has a client written any from `from` to before
     * `end`? The others are no split. */
    int (*find_client)(struct reader *reader, uint64_t from, uint64_t end, bool *ret_is_found,
                       struct buf *why);
};

/* The whole program: `main` returns this. */
int copier_main(int argc, char **argv, const struct source_type *type);

#endif
