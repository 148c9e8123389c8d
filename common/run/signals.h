/* signals: which signals a daemon, or the supervisor of a node, ignores. */
#ifndef COMMON_RUN_SIGNALS_H
#define COMMON_RUN_SIGNALS_H

/* Ignore signals that would end the process without a message. A write beyond the file size limit
 * (SIGXFSZ) then fails with an error. */
void signals_ignore_stray(void);

#endif
