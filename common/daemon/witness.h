/* witness: finds old copies of data directories (common/daemon/starts.h). logd and raftd each have
 * one. It keeps the directory's own start list, and is the witness of the same daemon on the other
 * nodes.
 *
 * A session begins with all lists, before any message of Raft. So an old copy learns what it is
 * before it hears a leader or a candidate, and its peer knows before it counts a vote.
 *
 * Files: DATA_DIR/journal/starts is the own list, and DATA_DIR/journal/old-copy the verdict; they
 * describe the journal, and go with it. DATA_DIR/starts-seen has the lists of others.
 * @thread loop */
#ifndef COMMON_DAEMON_WITNESS_H
#define COMMON_DAEMON_WITNESS_H

#include "common/bus/nodes.h"

struct witness;

enum witness_verdict {
    WITNESS_SOUND,
    WITNESS_OLD,      /* this directory is an old copy */
    WITNESS_CONFLICT, /* it may have followed an old copy: see witness_condemn */
};

struct witness_options {
    struct loop *loop;
    struct bus *bus; /* NULL: none */
    const char *data_dir;
    const char *peer; /* the name of the daemon on other nodes: "logd-0" */
    /* Returns journal_written_upto. */
    uint64_t (*position)(void *ud);
    /* A peer knows that this directory is an old copy. May call witness_set_disk. */
    void (*on_old)(void *ud);
    /* A disk of this node has had two histories, and this directory has followed one of them. Stop
     * that disk's Raft groups, durably. Called once for a disk. */
    void (*on_conflict)(void *ud, uint32_t node);
    /* The replicas that this node had until now take no part any more. May be NULL. */
    void (*on_gone)(void *ud, uint32_t node);
    void *ud;
};

/* Record a start. Call it after the journal was recovered, before anything is written to it. Then
 * look at witness_verdict. `disk` nil: the directory has no ID yet. Returns 0, or an error that has
 * been logged. */
int witness_open(const struct witness_options *options, const struct uuid *disk,
                 struct witness **ret_witness);
/* Saves the lists. Does not use the bus. Accepts NULL. */
void witness_close(struct witness **self);

enum witness_verdict witness_verdict(const struct witness *self);
/* This directory must take no part until it has another disk ID. */
void witness_condemn(struct witness *self, enum witness_verdict verdict);
/* The directory has another ID, and nothing of the former one takes part any more. This ends the
 * verdict. Does nothing if the ID is the same. */
void witness_set_disk(struct witness *self, const struct uuid *disk);
/* Declare the directory of a daemon that does not run an old copy. Returns 0; ERR_NOT_FOUND if it
 * has no journal; or another error of the file system. */
int witness_declare_restored(const char *data_dir);
/* A daemon without peers has dealt with that declaration. Returns the same. */
int witness_end_restored(const char *data_dir);
/* Was this directory declared or found to be an old copy? For use before witness_open. */
bool witness_has_verdict(const char *data_dir);

/* Call these for every session, before anything else is sent; and for BUS_STARTS. */
void witness_on_up(struct witness *self, struct bus_link *link);
void witness_on_down(struct witness *self, const struct bus_link *link);
void witness_receive(struct witness *self, struct bus_link *link,
                     const struct bus_message *message);
/* Call it at the end of each turn: tells the peers how far the journal is, unless Raft does. */
void witness_turn(struct witness *self);

/* The position that a batch of Raft messages may name. It stands still while a full disk keeps this
 * start from being recorded. */
uint64_t witness_position(const struct witness *self);
/* May the daemon at the other end take part? `position`: how far its journal is, as each batch of
 * Raft messages says; 0: not said. */
bool witness_admits(struct witness *self, const struct bus_link *link, uint64_t position);
/* Has every node to which this daemon connects said what it knows of this directory? */
bool witness_has_met_all(const struct witness *self);

#endif
