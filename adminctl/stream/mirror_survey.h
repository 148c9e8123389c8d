/* mirror_survey: looks at a mirror and its copies, and waits until they are as a command needs. */
#ifndef ADMINCTL_STREAM_MIRROR_SURVEY_H
#define ADMINCTL_STREAM_MIRROR_SURVEY_H

#include "adminctl/stream/mirror_remarks.h"
#include "common/show/copy.h"
#include "common/wire/mirror.h"

enum { COPIER_RETRY_MS = 6000 };
#define SURVEY_USUAL_TIMEOUT (UINT64_MAX - 1) /* a minute, after the outcomes are copied */
#define NO_REPORT            "no copier has reported on the source; pushd must run on every node"

/* A mirror and its copies, as they were last listed. Zeroed is empty. */
struct survey {
    struct ctl *ctl;
    const char *name;
    struct key_filter *filter; /* chooses the copies */
    bool has_wildcards;
    uint64_t timeout_ms;  /* of each wait */
    struct buf mirror;    /* a ListItem; empty: the mirror does not exist */
    struct buf copies;    /* a ListOk, with the promoted ones */
    struct buf orphans;   /* a ListOk of orphans and frozen former copies, with skips_orphans */
    struct hash64 *alive; /* hashes of the names of the streams that are no orphans */
    bool skips_orphans;   /* keep those out of `copies`, unless the filter names them exactly */
    bool has_routes;      /* a chosen copy belongs to the vhost (amqp_vhost.h) */
    struct buf closed;    /* the ListItem of another such stream that would stay read-only */
    struct buf remarks;   /* of the mirror, on the chosen streams */
    struct buf warning;   /* of the mirror, when its copies were equal to their sources */
    const char *remedy;   /* as given to survey_wait, unless its check knows a better one */
    uint64_t retried_ms;  /* until then, a copier may report a problem that is over */
    uint64_t asked_ms;    /* when the copiers were last asked for news */
    struct hash64 *began; /* see survey_is_fresh */
    unsigned equal_looks; /* in a row, at which all copies were equal to their sources */
    bool lacks_source;    /* a finished promotion was repeated without it */
    bool is_well;         /* as put_mirror has found */
    bool copies_outcomes; /* nothing else lacks, and the copier is at work */
};

void survey_release(struct survey *self);
#define LOCAL_SURVEY(name) struct survey name __attribute__((cleanup(survey_release))) = {0}

/* The name of the stream that stands for the command's mirror. */
char *mirror_stream(const struct ctl *ctl);
/* The mirror comes first, so the copies include all that it has reported. Returns an exit code. */
int survey_look(struct ctl *ctl, struct survey *self);
/* Is this time later than the first look at the stream? Each leader has its own clock. */
bool survey_is_fresh(struct survey *self, const struct list_item_view *item, uint64_t time_us);
/* Add all remarks to the open object. With `out` NULL, print them as notes. Returns an exit
 * code. */
int survey_show_remarks(struct output *out, const struct survey *self, bool may_be_forced);

/* Put into `why` what is still missing. Returns false if waiting cannot help. */
typedef bool survey_check_fn(struct survey *self, struct buf *why);

/* Look until nothing is missing, or the time is over. Returns an exit code. */
int survey_wait(struct ctl *ctl, struct survey *self, survey_check_fn *check, const char *remedy);

/* As unmatched_warn, for the copies and the streams that lack one. */
bool survey_warn_unmatched(const struct survey *self, struct span matchers);
/* Replace `why`. */
void survey_blame(struct buf *why, struct span stream, struct span reason);
/* Returns false if no chosen stream of the source lacks its copy. */
bool survey_blame_missing(const struct survey *self, struct buf *why);
/* Once `why` has nothing against the copies, the source must be listed again: it may have streams
 * without a copy, and outcomes follow the last record. */
void survey_check_listed(struct survey *self, struct buf *why);

#endif
