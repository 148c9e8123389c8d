/* temporary: `up --temporary`, a node or a cluster for one test (docs/use/testing.md). */
#ifndef ADMINCTL_NODE_TEMPORARY_H
#define ADMINCTL_NODE_TEMPORARY_H

#include "adminctl/base/options.h"
#include "adminctl/node/start.h"

enum { TEMPORARY_NODES_MAX = 3 };

/* Start the nodes, print their addresses, and obey the lines of standard input. When that ends, or
 * the parent does, or a signal comes, remove everything. Returns the exit code. */
int temporary_up(const struct up_options *up, size_t count, const struct option_texts *settings);

#endif
