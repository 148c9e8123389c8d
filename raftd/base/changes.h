/* changes: the leader's rule that gives each change of the catalogue one outcome. Every proposal
 * for a request, and every answer, passes here.
 * - A change is not proposed after its deadline (EXPIRED), nor if the fence stops it (SUPERSEDED).
 * - A stamped change that the log knows gets its first result. While one attempt is under way, the
 *   others get OVERLOADED, and frontd sends them again.
 * - If an earlier attempt may still arrive, even an answer without an effect is written to the log
 *   first. Otherwise that attempt could act at the next leader, after a refusal.
 * Requests without a deadline and a stamp pass unchecked. Does no input or output of its own;
 * tests/unit/raftd/changes_test.c is its model. @thread loop */
#ifndef RAFTD_BASE_CHANGES_H
#define RAFTD_BASE_CHANGES_H

#include "common/replica/results.h"
#include "common/wire/catalog.pb-c.h"

struct changes;

struct changes_io {
    uint64_t (*now_ms)(void *ud);
    /* The highest index that the log has, committed or not. */
    uint64_t (*last_index)(void *ud);
    /* Is a command for this key proposed, and not applied yet? */
    bool (*is_pending)(void *ud, struct span key);
    /* Propose. After 0, changes_applied or changes_answer must follow for the ticket. */
    int (*propose)(void *ud, Railgun__CatalogCommand *command, uint64_t ticket, struct span key);
    /* An error may come without a reply. Returns false if the sender is gone. */
    bool (*reply)(void *ud, uint64_t ticket, const struct result *result);
    /* Call changes_log_answers soon, but not while an entry is applied. */
    void (*wake)(void *ud);
    struct results **results; /* the catalogue's */
    void *ud;
};

struct change_request {
    uint64_t ticket;
    uint64_t deadline_ms; /* 0: none */
    struct stamp stamp;
    /* false: its effect is not in the log, or its reply is secret. Each attempt is carried out */
    bool keeps_result;
    struct span subjects;   /* what it changes (fence.h) */
    struct span conditions; /* further subjects whose change supersedes it */
};

struct changes *changes_new(const struct changes_io *io);
void changes_destroy(struct changes **self);

/* Call it before the request's handler. Returns false if the request is answered already. */
bool changes_admit(struct changes *self, const struct change_request *request);
/* May the request begin its work now? Returns 0, or the error with which to answer it. */
int changes_check(const struct changes *self, uint64_t ticket);
/* Check the request, and propose its command. Returns false after answering with an error. */
bool changes_propose(struct changes *self, uint64_t ticket, Railgun__CatalogCommand *command,
                     struct span key);
/* Answer a request with a result that the log does not have. Returns false if the sender is
 * gone. */
bool changes_answer(struct changes *self, uint64_t ticket, const struct result *result);
/* Answer a request with the result of its command. */
void changes_applied(struct changes *self, uint64_t ticket, const struct result *result);
/* Stop tracking a request, so that the caller can pass the request on. Returns false if the
 * request has its answer already. */
bool changes_let_go(struct changes *self, uint64_t ticket);
void changes_log_answers(struct changes *self);

/* Call it on every node, for each command that is applied. */
void changes_note_command(struct changes *self, uint64_t index, struct span command);
/* The catalogue was loaded from the disk or from a copy. `is_set_back`: it may have lost
 * entries. */
void changes_note_load(struct changes *self, uint64_t revision, bool is_set_back);
/* This node does not lead. Stamped changes are answered at once, so that frontd repeats them. */
void changes_resign(struct changes *self);

#endif
