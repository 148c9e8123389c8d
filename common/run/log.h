/* log: key=value lines on standard error. A constant message comes first, then the values:
 *
 *   log_warn("journal is full", "free=%" PRIu64 " action=\"publishes are refused\"", free);
 *
 * A warning ends with what the program does about it. Use str_escape for text from peers. Only
 * daemons and adminctl log. @thread any */
#ifndef COMMON_RUN_LOG_H
#define COMMON_RUN_LOG_H

#include <stdbool.h>
#include <stdint.h>

enum log_level { LOG_LEVEL_DEBUG, LOG_LEVEL_INFO, LOG_LEVEL_WARN, LOG_LEVEL_ERROR };

/* Call it once, at the start of main: the daemon's name for each line, and the lowest level that is
 * logged. */
void log_setup(const char *daemon, enum log_level level);
/* From now on a thread writes the lines, so that a disk that hangs or a full pipe stops nobody.
 * Lines that find no room are left out, and the next line counts them. Standard error must not be
 * replaced afterwards. */
void log_start_writer(void);
/* Wait for the lines that are not written yet, as exit does. Returns false if the log hangs. A
 * signal handler may call it. */
bool log_flush(void);
/* Returns 0 or ERR_BAD_FORMAT. */
int log_level_parse(const char *text, enum log_level *ret_level);

__attribute__((format(printf, 3, 4))) void log_line(enum log_level level, const char *event,
                                                    const char *format, ...);

#define log_debug(event, ...) log_line(LOG_LEVEL_DEBUG, event, __VA_ARGS__)
#define log_info(event, ...)  log_line(LOG_LEVEL_INFO, event, __VA_ARGS__)
#define log_warn(event, ...)  log_line(LOG_LEVEL_WARN, event, __VA_ARGS__)
#define log_error(event, ...) log_line(LOG_LEVEL_ERROR, event, __VA_ARGS__)

/* Limits the log lines that peers can cause. log_limit_pass returns true at most `per_second` times
 * a second. *ret_suppressed is how often it returned false since it last returned true. */
struct log_limit {
    uint64_t window_ms;
    unsigned in_window;
    uint64_t suppressed;
};
bool log_limit_pass(struct log_limit *self, uint64_t now_ms, unsigned per_second,
                    uint64_t *ret_suppressed);

#endif
