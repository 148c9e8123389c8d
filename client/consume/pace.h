/* pace: how many messages a program takes in about a second. That is the default window.
 *
 * Takes are counted in *spells*. A spell ends after a second, or when the program is idle: it asks
 * for a message in vain, and has none in hand. Only then is it known how long the work has taken,
 * so only then may the window grow far beyond what was counted. */
#ifndef CLIENT_CONSUME_PACE_H
#define CLIENT_CONSUME_PACE_H

#include <stdbool.h>
#include <stdint.h>

enum { PACE_WINDOW_MAX = 8192 };

/* Begins as zeros. */
struct pace {
    uint64_t window;       /* 0: fetch a message only when the program asks */
    uint64_t since_us;     /* the beginning of the spell; 0: the program is idle */
    uint64_t takes_before; /* at that time */
    uint64_t dry_takes;    /* when it last asked in vain */
    bool ran_dry;          /* in this spell, it has asked for more than there was */
};

/* The program at one moment. */
struct pace_moment {
    uint64_t now_us;
    uint64_t takes; /* in all */
    bool has_in_hand;
};

/* An idle program is about to take a message. */
void pace_begin(struct pace *self, struct pace_moment moment);
/* The program has asked in vain. */
void pace_ran_dry(struct pace *self, struct pace_moment moment);
/* Is the spell a second old? */
bool pace_is_due(const struct pace *self, uint64_t now_us);
/* Begin the next spell then. Returns how many messages may go on waiting for the program. */
uint64_t pace_go_on(struct pace *self, struct pace_moment moment);

#endif
