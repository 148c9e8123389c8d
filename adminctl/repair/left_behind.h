/* left_behind: finds what the object store has beyond this cluster. After a take-over, the
 * cluster's uploads would hide it. Functions return 0, or an exit code after printing the error. */
#ifndef ADMINCTL_REPAIR_LEFT_BEHIND_H
#define ADMINCTL_REPAIR_LEFT_BEHIND_H

#include "adminctl/repair/census.h"
#include "adminctl/repair/histories.h"
#include "adminctl/store/live_streams.h"

/* A stream or Kafka topic with its tables of timers. Only a whole family is replaced. */
struct family {
    bool lacks_records;   /* or whole streams */
    bool lacks_settings;  /* that is no reason to give up records of its own */
    bool is_restoring;    /* an earlier restore has not opened all of it */
    bool has_old_streams; /* some of its open streams lack records or settings */
    bool has_records;     /* the store keeps some of those that it lacks */
    char *obstacle;       /* why the store's version cannot replace it; NULL: it can */
};

/* A stream of the store's last owner. */
struct pairing {
    struct lost_stream *saved;
    const struct census_stream *own; /* its relative here, perhaps deleted; NULL: none */
    uint64_t own_end;
    bool has_later_groups; /* the saved positions may be newer */
    struct family *family;
};

/* Set the first group of fields, and zero the others. */
struct left_behind {
    struct ctl *ctl;
    struct span masters;
    struct uuid former; /* the last owner's ID; a copy of this cluster has the same */
    const Railgun__StoreRestored *restored;
    bool is_last_owner; /* the object `owner` has this cluster's mark */
    bool uploads;       /* and the cluster has been uploading until now */
    bool is_old_copy;   /* raftd has proof that the last owner went on from these disks */
    bool takes_nothing; /* the operator gives up all that the store has more */

    struct census census;
    struct lost_wish wish;
    struct lost_live live;
    struct pairing *pairings; /* one for each item of `live` */
    struct hash *families;
    bool is_restored_from_former;
    bool is_source_of_former; /* then the last owner may be a drill, so nothing is taken */
    bool has_given_up;        /* a repair has given up what the store had more */
    bool has_repair;          /* a repair takes the store's catalogue, or has done so */
    bool has_own_records;     /* some stream has records that the store lacks */
    bool lacks_records;       /* the store has records that some stream lacks */
    uint64_t restored_us;     /* when the first stream was restored here; 0: never */
};

/* Release `self` in any case. */
int left_behind_find(struct left_behind *self);
void left_behind_release(struct left_behind *self);

/* Is the family to be restored from the store? */
static inline bool family_is_taken(const struct family *self)
{
    return self->obstacle == NULL &&
           (self->lacks_records || self->lacks_settings || self->is_restoring);
}

static inline bool pairing_is_live(const struct pairing *self)
{
    return self->own != NULL && self->own->stream->deleted_us == 0;
}

/* Has the store's catalogue changes that this cluster should take? */
bool left_behind_has_catalogue(const struct left_behind *self);
/* Was a user or token removed if the store's catalogue lacks it, and was saved after it was made?
 * That also holds for a catalogue of unknown age that was saved with this cluster's mark. */
bool left_behind_has_removals(const struct left_behind *self);

/* Append a line for each thing that cannot be taken. */
void left_behind_put_losses(const struct left_behind *self, struct buf *out);

#endif
