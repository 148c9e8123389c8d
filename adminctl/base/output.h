/* output: writes to standard output, and notices when that fails. */
#ifndef ADMINCTL_BASE_OUTPUT_H
#define ADMINCTL_BASE_OUTPUT_H

#include "common/show/output.h"

/* Print, flush and destroy. Returns ERR_IO if standard output cannot be written: main reports that
 * at the end. Otherwise returns 0, even if the reader of standard output has gone. */
int output_finish(struct output **self);
/* From now on, output_finish moves its result into *place, and prints nothing. NULL ends that. */
void output_divert(struct output **place);
bool output_is_diverted(void);

/* Write to standard output now. Returns 0; ERR_CLOSED: the reader has closed it, which is not a
 * failure; ERR_IO, for example if the disk is full. After an error, nothing more is written. */
int output_write(struct span text);
/* Has a write failed? main reports that at the end, so nobody else needs to. */
bool output_is_lost(void);
/* Close standard output. Returns 0, or the errno if not everything was written (a closed pipe is no
 * failure). */
int output_close(void);

/* Write all bytes to any descriptor. Returns 0, or ERR_IO with errno. */
int output_write_to(int fd, struct span bytes);

#endif
