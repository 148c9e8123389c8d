/* copy: the work for one stream of a mirror. It is done in turns, each on any one thread. */
#ifndef COPIER_COPY_H
#define COPIER_COPY_H

#include "common/wire/mirror.h"
#include "copier/erasure.h"
#include "copier/hold.h"
#include "copier/needs.h"
#include "copier/site.h"
#include "copier/sweep.h"

enum { STATE_US = 5000000 };

/* What all copies of a mirror share. */
struct mirror {
    const struct source_type *type;
    struct source *source;
    struct rg_client *home; /* the site of the copies */
    struct span name;
    struct mirror_choice choice;
    atomic_uint behind;       /* how many copies have more to read */
    atomic_uint jobs;         /* how many streams this node works on */
    _Atomic uint64_t full_us; /* when a copy has last lacked room */
    struct lap lap;
    struct lap frozen_lap;   /* only of the streams that are frozen at the source */
    atomic_bool takes_relay; /* whatever --streams says: see vhost.h */
    /* When the last list was asked for, if it had the very stream of some copy; otherwise 0. */
    _Atomic uint64_t same_source_us;
    struct site_erasures erasures;
};

/* Should this stream of the source get a copy? */
bool mirror_takes(const struct mirror *self, struct span stream);

enum job {
    JOB_NONE,
    JOB_CREATE, /* the stream exists only at the source */
    JOB_ADOPT,  /* it also exists here, but is no copy of this mirror */
    JOB_WAIT,   /* the same, and it has no leader here, so its past is not known */
    JOB_FILL,
    JOB_WATCH,   /* it was promoted */
    JOB_CONFIRM, /* the same, and its source still waits for an erasure of this site */
    JOB_PLAN,    /* only in a dry run */
};

/* What the last two lists, at home and then at the source, have said of a stream. */
struct sight {
    enum job job;
    struct uuid id; /* at home, like the version */
    uint64_t version;
    uint64_t stamp_us; /* CopyInfo.now_us */
    uint64_t since_us; /* our own time between the two lists */
    uint64_t end;      /* these three as in source_item */
    uint64_t change;
    uint64_t activity;
    uint64_t asked_us;  /* see source_list_asked_us */
    uint64_t empty_end; /* the copy's end if it has no records, else 0 */
    bool is_replaced;   /* as in struct entry */
    bool is_unlisted;   /* at the source */
    bool is_queue;      /* at home */
    bool has_other_bindings;
};

/* What is forgotten after an error. */
struct attempt {
    struct reader *reader;
    uint64_t connection;
    struct source_info info; /* after the last page */
    bool has_agreed;         /* the histories were found equal on this connection, */
    uint64_t agreed_us;      /* last at this time */
    uint64_t compared;       /* hash of what the source showed at the last search for an anchor */
    bool is_passed;          /* the source has removed records that the copy lacks */
    uint64_t settings;       /* hash of those that the copy has */
    uint64_t first;          /* the first offset that the copy was told */

    bool has_state; /* it was read, and is not stored yet: see enum fill_phase */
    struct source_state state;
    struct sight state_sight; /* before it was read */
    uint64_t state_due_us;
    bool may_rest; /* the copy has all of the last state, and only activity calls for another */
    unsigned state_failing_s; /* each failure in a row adds its duration, at least a second */
    struct buf state_why;
    struct hash64 *groups; /* hashes of the groups that the copy has, with their settings */
    struct buf taken;      /* names of groups that cannot be copied, each after a space */
    struct buf refused;    /* why this site has refused a group of the last state */
    struct buf left_out;   /* a dead-letter stream that the mirror does not copy */
    uint64_t still;        /* hash of the end and the positions, */
    uint64_t still_us;     /* and since when they have it */

    struct state_mark_view known; /* of the last state that was stored, */
    struct buf roster;            /* and its groups without their positions */
    struct needs needs;
    struct hold hold;
    struct erasure erasure;
    bool has_inherited;

    struct sight goal;   /* the copy was complete then, once it reaches that end */
    uint64_t verify_end; /* the copy's end when `sampler` was opened */
    struct reader *sampler;
    bool has_sample; /* these records are verified when the next state is stored */
    struct page sample;
};

struct copy {
    struct mirror *mirror;
    char *name;
    struct sight sight;
    struct sight period;        /* the first sight since a multiple of STATE_US */
    uint64_t epoch;             /* 0: it must be raised */
    uint64_t next;              /* the copy's end */
    struct buf answer;          /* the last CopyOk */
    struct copy_info_view info; /* in it */
    struct attempt attempt;
    struct sweep sweep;
    bool is_compacted; /* now or earlier; see sweep.h for these two */
    bool has_all_deletions;
    uint64_t watched_end; /* no client has written from the fork to here; copy_reset keeps it */
    uint64_t gone_us;     /* since when the source says that the copied queue is gone */
    bool is_behind;
    bool has_diverged;
    unsigned failures;   /* turns in a row */
    struct buf why;      /* the last turn has failed */
    struct buf refusal;  /* set like `sight`: source_item.problem */
    struct buf bindings; /* the same. They change without a version, so only the list counts */
    struct buf remarks;  /* on a stream without a copy */
};

/* --- copy.c: the turns, and what all jobs use --- */

/* Do the next step of sight.job. Afterwards, `is_behind` asks for another turn at once. */
void copy_turn(struct copy *self);
/* Release all that turns have left. */
void copy_reset(struct copy *self);
/* Make a text, which may quote the source, short and printable. */
struct span copy_problem(struct buf *why);

/* Does the mirror bring that other stream here? A copy goes on when it is no longer chosen. */
bool copy_has_fellow(const struct copy *self, struct span stream);
/* Append all remarks on attempt.info and attempt.state. */
int copy_collect_remarks(const struct copy *self, struct buf *remarks);

/* Send a Copy, and learn from its answer where the copy stands. */
int copy_tell(struct copy *self, struct copy_view request);

/* Delete the copy, unless it was promoted meanwhile. */
int copy_delete(const struct copy *self);

/* Has `mirror verify` asked for a comparison that is not over? */
static inline bool copy_awaits_verifying(const struct copy *self)
{
    return self->info.verified != 0 && self->info.verified < MIRROR_VERIFIED;
}

/* --- attempt.c: the reader at the source, and what was read with it --- */

/* Begin a new attempt, unless the last one still has its connection. */
int attempt_begin(struct copy *self);
void attempt_end(struct copy *self);
/* Refresh attempt.info. */
int attempt_describe(struct copy *self);
void attempt_set_behind(struct copy *self, bool is_behind);
void attempt_close_reader(const struct copy *self, struct reader **reader);

/* --- fill.c: JOB_FILL --- */

int fill_turn(struct copy *self);

/* --- progress.c --- */

/* Tell logd when the copy was last complete, and what hinders it. */
int progress_report(struct copy *self, bool has_compared);

/* --- put.c: stores in the copy what fill.c has read and checked --- */

/* Remove what retention has removed at the source, below `end`. That may pass the copy. */
int put_first(struct copy *self, uint64_t end);
/* Store the records that the copy lacks. */
int put_page(struct copy *self, const struct page *page);
/* They come before their state, which may wait long, or fail, or allow a promotion. */
int put_remarks(struct copy *self);
/* Only at the source's end: before it, the copy may lack a key's newer record. */
int put_swept(struct copy *self);
/* Without `removes`, only the groups are stored. */
int put_state(struct copy *self, bool removes);

/* --- watch.c: JOB_WATCH. With a Railgun source, it needs attempt.info --- */

/* The stream's warning begins with this if the source was promoted later than the stream. */
#define WATCH_TAKEN_OVER "the other site has taken over"

/* Report a split. After a forced promotion at the other site, this one has the outdated stream. */
int watch_turn(struct copy *self);

/* --- known.c: lets the source leave out of a state what the copy already has --- */

/* Before attempt.state is read: tell the source of the last one. */
void known_ask(struct copy *self);
/* Add the groups that the source has left out, as unchanged ones. */
void known_complete(struct copy *self);
/* `has_removed`: all that the source has removed is gone here, too. */
void known_stored(struct copy *self, bool has_removed);

/* --- inherit.c: what no record carries. Needs attempt.state and attempt.info --- */

/* Store the message IDs below the copy's end that its records lack, and the stream's former IDs. */
int inherit(struct copy *self);

/* --- history.c: compares the copy with its source. Needs attempt.info --- */

/* As site_read, from the copy. */
int history_read_copy(const struct copy *self, struct read_view read, uint64_t below,
                      struct page *page);
/* Does the page continue the copy? Sets has_diverged if nothing ever will. */
int history_check(struct copy *self, const struct page *page);
/* Compare attempt.sample with the copy, which has just got a later state. *ret_offset is the first
 * offset at which they differ, or 0. */
int history_verify(struct copy *self, uint64_t *ret_offset);

/* --- outdated.c: copies in the way of a new stream. Needs attempt.info --- */

/* Delete a diverged copy, so that it is made again, unless it may have what the source has lost.
 * If that cannot be decided now, the copy does not count as diverged yet. */
void outdated_renew(struct copy *self);
/* If an orphaned copy has the subjects that this new one needs, say so in `why`. */
void outdated_name_rival(struct copy *self);

/* --- ended.c: copies of queues that the source no longer has. Needs attempt.info --- */

/* After a failed turn. Returns true if the copy is deleted, or may be after a later one. */
bool ended_try_to_delete(struct copy *self, bool is_orphaned);

/* --- settings.c: declares the copy and its groups. Needs attempt.info --- */

/* Does the stream remove records by their keys? */
bool settings_are_keyed(const struct copy *self);
/* Give the copy the source's settings. For JOB_CREATE, create it. */
int settings_apply(struct copy *self);
/* Make the stream a copy again, if the source is its promoted copy, and it has not changed. */
int settings_adopt(struct copy *self);
/* Add a remark with the settings that a new copy would have. */
void settings_plan(const struct copy *self, struct buf *remarks);
/* Was the source a copy of this stream, and promoted later than it? `ours` is a CopyInfo. */
bool settings_source_is_newer(const struct copy *self, struct span ours);
/* Add a remark for each group of attempt.state that has no copy, or whose dead letters have
 * none. */
int settings_remark_groups(const struct copy *self, struct buf *remarks);
/* Create, change and delete groups, so that the copy has those of attempt.state. */
int settings_apply_groups(struct copy *self);
/* Has that call declared this group? Its name may be taken, or this site may have refused it. */
bool settings_has_group(const struct copy *self, const struct source_group_view *group);

#endif
