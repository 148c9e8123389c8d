/* log: one line on standard error per event, written with a single write, so that lines of several
 * threads and processes do not mix. Owns the daemon's name and the log level, set once at the start
 * of main, and the spool that writes. Never fails, and escapes control characters of foreign
 * text. */
#include "common/run/log.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/span.h"
#include "common/base/str.h"
#include "common/run/spool.h"

enum { LOG_LINE_MAX = 4096, LOG_NAME_MAX = 64, LOG_LEFT_OUT_MAX = 40 };
/* In each second, callers give the writer so much time in all. A healthy log then has each line
 * before its event has an effect, even if the process is killed. */
enum { LOG_YIELD_US = 30000 };

static const char *const log_level_names[] = {"debug", "info", "warn", "error"};

/* Set once before any thread starts. */
static char log_daemon[LOG_NAME_MAX] = "";
static atomic_int log_lowest = LOG_LEVEL_INFO;
static atomic_uint_fast64_t log_left_out;
static struct spool log_spool;
static atomic_uint_fast64_t log_second;
static atomic_uint_fast64_t log_yielded_us; /* in that second */

void log_setup(const char *daemon, enum log_level level)
{
    (void) str_escape(span_of(daemon), log_daemon, sizeof(log_daemon));
    atomic_store(&log_lowest, (int) level);
}

int log_level_parse(const char *text, enum log_level *ret_level)
{
    for (size_t i = 0; i < sizeof(log_level_names) / sizeof(log_level_names[0]); i++) {
        if (strcasecmp(text, log_level_names[i]) == 0) {
            *ret_level = (enum log_level) i;
            return 0;
        }
    }
    return ERR_BAD_FORMAT;
}

/* Add the result of snprintf to the position. If the text was cut off, the position is the end of
 * the buffer. */
static size_t log_advance(size_t used, int printed)
{
    if (printed < 0) {
        return used;
    }
    size_t next = used + (size_t) printed;
    return next < LOG_LINE_MAX ? next : LOG_LINE_MAX - 1;
}

static size_t log_prefix(char *line, enum log_level level, const char *event)
{
    struct timespec now;
    struct tm date;
    size_t used = 0;

    (void) clock_gettime(CLOCK_REALTIME, &now); /* cannot fail for this clock */
    (void) gmtime_r(&now.tv_sec, &date);
    used = log_advance(
        used, snprintf(line, LOG_LINE_MAX, "time=%04d-%02d-%02dT%02d:%02d:%02d.%03ldZ level=%s ",
                       date.tm_year + 1900, date.tm_mon + 1, date.tm_mday, date.tm_hour,
                       date.tm_min, date.tm_sec, now.tv_nsec / 1000000, log_level_names[level]));
    if (log_daemon[0] != '\0') {
        used =
            log_advance(used, snprintf(line + used, LOG_LINE_MAX - used, "daemon=%s ", log_daemon));
    }
    return log_advance(used, snprintf(line + used, LOG_LINE_MAX - used, "event=\"%s\"", event));
}

static int log_put(const char *key, struct span rest)
{
    (void) key;
    while (rest.size != 0) {
        ssize_t written = write(STDERR_FILENO, rest.data, rest.size);
        if (written > 0) {
            rest = span_after(rest, (size_t) written);
        } else if (written < 0 && (errno == EAGAIN || errno == EINTR)) {
            (void) poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, -1);
        } else {
            return ERR_IO;
        }
    }
    return 0;
}

bool log_flush(void)
{
    return spool_flush(&log_spool);
}

static void log_at_exit(void)
{
    (void) log_flush(); /* there is no other place to report it */
}

void log_start_writer(void)
{
    if (spool_start(&log_spool)) {
        (void) atexit(log_at_exit); /* the log works without it */
    }
}

static void log_write(char *line, size_t used)
{
    uint64_t left_out =
        used + LOG_LEFT_OUT_MAX < LOG_LINE_MAX ? atomic_exchange(&log_left_out, 0) : 0;
    if (left_out != 0) {
        used = log_advance(
            used, snprintf(line + used, LOG_LINE_MAX - used, " lines_left_out=%" PRIu64, left_out));
    }
    line[used++] = '\n';
    uint64_t began_us = clock_now_us();
    if (atomic_exchange(&log_second, began_us / 1000000) != began_us / 1000000) {
        log_yielded_us = 0;
    }
    uint64_t wait_us = LOG_YIELD_US - min_u64(log_yielded_us, LOG_YIELD_US);
    int result = spool_run(
        &log_spool, &(struct spool_order){log_put, "", span_make(line, used), .wait_us = wait_us});
    log_yielded_us += clock_now_us() - began_us;
    if (result != 0 && result != ERR_TIMEOUT) {
        log_left_out += left_out + 1;
    }
}

void log_line(enum log_level level, const char *event, const char *format, ...)
{
    char line[LOG_LINE_MAX + 8];
    va_list arguments;

    if ((int) level < atomic_load_explicit(&log_lowest, memory_order_relaxed)) {
        return;
    }
    size_t used = log_prefix(line, level, event);
    line[used++] = ' ';
    size_t body = used;
    va_start(arguments, format);
    int printed =
        used < LOG_LINE_MAX ? vsnprintf(line + used, LOG_LINE_MAX - used, format, arguments) : 0;
    va_end(arguments);
    if (printed > 0) {
        bool cut = (size_t) printed >= LOG_LINE_MAX - used;
        used = log_advance(used, printed);
        if (cut) {
            memset(line + used - 3, '.', 3);
        }
    } else {
        used = body - 1; /* there are no values: remove the space before them */
    }
    for (size_t i = 0; i < used; i++) {
        unsigned char byte = (unsigned char) line[i];
        if (byte < 0x20 || byte == 0x7f) {
            line[i] = ' '; /* a line break in the text must not break the log line */
        }
    }
    log_write(line, used);
}

bool log_limit_pass(struct log_limit *self, uint64_t now_ms, unsigned per_second,
                    uint64_t *ret_suppressed)
{
    if (now_ms - self->window_ms >= 1000) {
        self->window_ms = now_ms;
        self->in_window = 0;
    }
    if (self->in_window >= per_second) {
        self->suppressed++;
        return false;
    }
    self->in_window++;
    *ret_suppressed = self->suppressed;
    self->suppressed = 0;
    return true;
}
