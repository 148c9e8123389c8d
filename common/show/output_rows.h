/* output_rows: keeps a very long list small in memory. Part of output.c. */
#ifndef COMMON_SHOW_OUTPUT_ROWS_H
#define COMMON_SHOW_OUTPUT_ROWS_H

#include "common/show/output.h"

/* Turn the rows that the outermost list has so far into text, and reuse their memory. These rows
 * can then no longer be arranged or merged. No row may be open. */
void output_render_rows(struct output *self);

#endif
