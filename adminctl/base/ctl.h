/* ctl: what every command uses: its context, functions that report errors, and the exit codes. */
#ifndef ADMINCTL_BASE_CTL_H
#define ADMINCTL_BASE_CTL_H

#include <stdbool.h>
#include <stdint.h>

#include "adminctl/base/report.h"
#include "client/railgun.h"

enum ctl_exit {
    CTL_OK = 0,
    CTL_FAILED = 1,
    CTL_USAGE = 2,
    CTL_NOT_FOUND = 3,
    CTL_CONFLICT = 4,
    CTL_UNAVAILABLE = 5,
    CTL_DENIED = 6,
};

struct ctl {
    const char *server;  /* --server or RAILGUN_SERVER; NULL: use `dir` or the default */
    const char *dir;     /* --dir; NULL: not given */
    const char *login;   /* the connection string that `adminctl login` tries; NULL: none */
    uint64_t timeout_ms; /* --timeout */
    enum output_format format;
    const char *namespace_;   /* --namespace; NULL: "default" */
    struct rg_client *client; /* NULL until ctl_connect */
    bool tells_state;         /* print when the connection is lost, and when it is back */
    bool is_quiet;            /* ctl_fail prints nothing, because the caller tries again */
    /* The running command (command.h). */
    const char *noun;             /* "stream" */
    const char *verb;             /* "ls"; NULL: it has none */
    const char *const *arguments; /* those that were not given are NULL */
    int argument_count;
    const char *what;                    /* for errors: "cannot <what>" */
    const struct partitions *partitions; /* partitions.h; NULL: the command names no stream */
    bool hides_not_found; /* ctl_fail does not print errors with the exit code CTL_NOT_FOUND */
};

/* Connect as the options say. The connection is kept in ctl->client, so a second call does nothing.
 * Returns 0, or an exit code after printing the error. */
int ctl_connect(struct ctl *ctl);

/* Open another connection; close it with rg_close. Returns the same errors as ctl_connect. */
int ctl_open(const struct ctl *ctl, struct rg_client **ret_client);

/* Does a person read the output: is it a table on a terminal? Otherwise a script may depend on it. */
bool ctl_is_for_person(const struct ctl *ctl);

/* --- errors on standard error: as text, or with -o json as one JSON object per line --- */

void ctl_errors_as(enum output_format format);
/* Set the running command, so that usage errors point to its --help. `verb` may be NULL. */
void ctl_set_command(const char *name, const char *verb);

/* Print what failed with code, cause and remedy: "adminctl: cannot ensure stream 'x': DIFFERS
 * (444): ...". `detail` may be NULL. Returns the exit code for the error. */
int ctl_fail(const struct ctl *ctl, int error, const char *detail, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Like ctl_fail, after a call of the library with ctl->client, which has the detail. */
#define CTL_FAIL_CALL(ctl, error, ...)                                                             \
    ctl_fail((ctl), (error), rg_last_error((ctl)->client), __VA_ARGS__)
/* Like ctl_fail, with another remedy than that of the error (NULL: the remedy of the error). */
int ctl_fail_with(int error, const char *detail, const char *remedy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* Print only the message. `error` gives the exit code, and in JSON the error's name. */
int ctl_refuse(int error, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Print a hint that is no error; with -o json: {"note": TEXT}. */
void ctl_note(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Print this hint if SIGINT or SIGTERM ends the program from now on. Call it only once. */
void ctl_note_if_stopped(const char *message);
/* Report wrong arguments and point to --help. Returns CTL_USAGE. */
int ctl_usage(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Parse a place in a stream: "first", "latest", "-10" (the last ten), an offset, or a time:
 * "@2026-11-20T21:40:22.5Z" (UTC; may end after the minutes or after the date), "@1795000000"
 * (seconds since 1970), "@-10m" (ten minutes ago). Returns 0 or ERR_BAD_FORMAT. */
#define CTL_START_FORMS                                                                            \
    "first, latest, an offset, -N for the last N, or @TIME (2026-11-20T21:40:22Z, seconds since "  \
    "1970, or -10m for ten minutes ago)"
int ctl_start_parse(const char *text, struct rg_start *ret_start);
/* Parse offsets: "7" or "7-9". Returns 0 or ERR_BAD_FORMAT. */
int ctl_range_parse(const char *text, uint64_t *ret_first, uint64_t *ret_last);

/* The time of the monotonic clock. */
uint64_t ctl_now_ms(void);

/* Does frontd reach all daemons of the node? Prints nothing; returns false if frontd does not
 * answer. */
bool ctl_node_is_up(struct ctl *ctl);

#endif
