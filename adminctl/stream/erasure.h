/* erasure: begins an erasure, and waits for it (docs/operate/erase.md). */
#ifndef ADMINCTL_STREAM_ERASURE_H
#define ADMINCTL_STREAM_ERASURE_H

#include "adminctl/base/request.h"

/* Zeroed is empty. */
struct erased {
    uint64_t removed;
    uint64_t number; /* of the last erasure that has begun */
};
/* Send the request until its erasure has begun, and add the outcome to `sum`. While outputs wait
 * for the stream, it tries again for a while. Returns errors like ask_quietly. */
int erasure_begin(struct ctl *ctl, const Railgun__Erase *request, struct erased *sum,
                  Railgun__Error **ret_refusal);

struct erasure_wait {
    const char *stream; /* for the user's rights; NULL: an operator asks about all streams */
    uint64_t number;    /* 0: the newest erasure, as of the first answer */
    bool skips_down;    /* also end when only nodes that do not answer are left */
    uint64_t until_ms;  /* end at this time of ctl_now_ms; 0: see erasure_wait */
};
/* Wait until the erasure is done, and now and then print what is left. Give up after --timeout,
 * unless `skips_down` is set; else when the erasure is overdue, but not within a minute. Returns 0
 * and the last state (free it), or an exit code after printing the error. */
int erasure_wait(struct ctl *ctl, struct erasure_wait wait, Railgun__ErasuresOk **ret_state);
/* Ask once. Returns like erasure_wait. */
int erasure_ask(struct ctl *ctl, const char *stream, Railgun__ErasuresOk **ret_state);

bool erasure_is_overdue(const Railgun__ErasuresOk *state);
/* Print `what` has happened, what is left, and how to wait again. Returns the exit code. */
int erasure_refuse(const Railgun__ErasuresOk *state, const char *what);

#endif
