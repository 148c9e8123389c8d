/* copiers: keeps one child process for each mirror. A child gets the size of its MirrorEntry in 4
 * bytes, and the entry, on its standard input. It ends when that input ends. */
#ifndef PUSHD_COPIERS_H
#define PUSHD_COPIERS_H

#include "common/wire/view.h"
#include "pushd/clients.h"

struct copiers;

/* `programs` is the folder of the copiers; it is copied. `run_dir` is borrowed. */
struct copiers *copiers_new(const char *programs, const char *run_dir);
void copiers_destroy(struct copiers **self);

/* These are all the mirrors now. A child whose MirrorEntry has changed is ended. */
void copiers_set(struct copiers *self, struct view_list entries);
/* Start the missing children, and replace those that have ended or hang. Call it regularly. */
void copiers_look(struct copiers *self, uint64_t now_ms);
/* Tell the mirrors whose copiers cannot run. It blocks. @thread any, while no other call runs */
void copiers_report(struct copiers *self, struct clients *clients);

#endif
