/* child: one daemon process of a node: starts it, learns when it is ready, and finds its last
 * error. The supervisor decides whether, when and how often to start it. */
#ifndef ADMINCTL_NODE_CHILD_H
#define ADMINCTL_NODE_CHILD_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    CHILD_NAME_SIZE = 24,
    CHILD_ERROR_SIZE = 1024,
    CHILD_SETTING_SIZE = 480,
    CHILD_ROUND_MS = 1000,
    CHILD_EXIT_USAGE = 2
};

/* What all children of a node share. Borrowed. */
struct child_place {
    const char *dir;      /* absolute */
    const char *programs; /* folder of the daemons' programs */
    /* true: log to the files that child_log_name returns; false: log to standard error */
    bool to_files;
    bool is_temporary; /* they stay in the supervisor's process group, and die with it */
};

struct child {
    const char *daemon;
    unsigned instance;
    char name[CHILD_NAME_SIZE]; /* "frontd-1" */
    pid_t pid;                  /* 0: not running */
    int notify_fd;              /* -1: never started */
    bool ready;
    bool was_ready;
    bool is_draining;       /* it has said that it stops */
    bool has_watchdog;      /* set it before the start: the daemon reports twice in each round */
    unsigned silent_rounds; /* since its last report; the supervisor counts them */
    /* fields for the supervisor: */
    bool is_wanted;
    bool is_stopping; /* the supervisor has asked the daemon to end */
    bool is_failing;  /* the daemon ended by itself several times without ever being ready */
    bool owes_reload; /* send a SIGHUP when it is ready */
    uint64_t started_ms;
    uint64_t restart_at_ms;
    uint64_t stop_ms; /* when it was asked to end; 0: it was killed */
    uint64_t delay_ms;
    unsigned restarts;
    unsigned failed_starts;
};

void child_init(struct child *self, const char *daemon, unsigned instance);
void child_release(struct child *self);

/* Start the process. `setting` (up to four of KEY=VALUE, separated by spaces; may be NULL)
 * overrides the configuration. Returns 0, or an error that may be temporary. */
int child_start(struct child *self, const struct child_place *place, const char *setting);
/* Call it after fork: get this signal when the parent ends. Exits if it has ended already. */
void child_end_with(pid_t parent, int number);
/* Read the daemon's notifications. Returns true if it has just become ready. */
bool child_hear(struct child *self);

/* Returns the name of the daemon's log file in DIR/log: "frontd.log", "frontd-1.log",
 * "gateway.log". */
const char *child_log_name(const struct child *self, char out[CHILD_NAME_SIZE + 8]);
/* The last error in the daemon's log; "" if there is none. */
void child_last_error(const struct child *self, const struct child_place *place,
                      char out[CHILD_ERROR_SIZE]);

#endif
