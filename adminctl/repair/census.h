/* census: what the catalogue and the disks of all nodes have of each stream, for `stream
 * repair`. */
#ifndef ADMINCTL_REPAIR_CENSUS_H
#define ADMINCTL_REPAIR_CENSUS_H

#include "common/wire/repair.pb-c.h"

#include "adminctl/base/ctl.h"
#include "adminctl/repair/diagnosis.h"

struct census_stream {
    uint64_t log_group;
    const Railgun__CatalogStream *stream; /* NULL: the catalogue lacks it */
    const Railgun__CatalogStream *saved;  /* then: as the store's catalogue has it, or NULL */
    struct node_answer *nodes;            /* one for each node of the cluster */
};

/* Zeroed: empty. */
struct census {
    struct ctl *ctl;
    bool accepts_loss;
    bool with_store;     /* also ask for the streams that only its catalogue has */
    bool gives_store_up; /* --without-store */
    bool is_on_hold;
    bool holds_old_copy;           /* as in RepairOk */
    bool is_set_back;              /* the store may have changes that the catalogue has lost */
    const Railgun__RepairOk *lost; /* has the first of these; NULL: not asked */
    uint64_t revision;         /* logds answer only if they have this revision of the catalogue */
    struct node_answer *nodes; /* without reports */
    size_t node_count;
    struct census_stream *streams; /* in the order of their log groups */
    size_t count;
    Railgun__RepairOk **answers; /* all pointers point into these */
    size_t answer_count;
};

/* Ask the catalogue and all nodes. Returns 0, or an exit code after printing the error. */
int census_take(struct census *self);
void census_release(struct census *self);
/* Returns NULL if neither the catalogue nor a node has the stream. */
const struct census_stream *census_find(const struct census *self, uint64_t log_group);

/* Send one step, and repeat it for a while if the receiver is not ready. Returns errors like
 * ask_quietly. Free *ret_answer with scan_free. */
int census_ask(struct census *self, Railgun__Repair *step, Railgun__RepairOk **ret_answer,
               Railgun__Error **ret_refusal);
/* Ask a node about its replica of one stream. Returns NULL if it does not answer; else the answer
 * has exactly one report. */
Railgun__RepairOk *census_ask_replica(struct census *self, Railgun__Repair__Step step,
                                      uint32_t node, uint64_t log_group);
/* The time of a replica's record; 0: not known. If it is removed, *offset moves past it. */
uint64_t census_ask_time(struct census *self, uint32_t node, uint64_t log_group, uint64_t *offset);
/* Send CATCH_UP or GIVE_UP, if the catalogue is set back. Returns an exit code. */
int census_end_set_back(struct census *self, Railgun__Repair__Step step);
/* Ask only for the catalogue's present revision, for which logds then wait, and whether the
 * catalogue is on hold or set back. Returns an exit code. */
int census_refresh(struct census *self);

#endif
