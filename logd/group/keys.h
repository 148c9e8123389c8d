/* group_keys: the order of messages with the same key, in the leader's memory of a keyed group.
 * Part of the state machine of group.h.
 *
 * The caller scans the stream, and tells the group the key of each record. Each key has a queue of
 * unfinished messages. Only the first is ready, held or delayed; the others are waiting. Messages
 * without a key are ready at once. Scanning stops at max_waiting unfinished messages: the window.
 *
 * If the window is full, keys that are blocked or very busy fall behind: their newer messages are
 * passed over (behind.h). When the queue of such a key is empty, a second scan resumes them.
 *
 * Keys are not stored. So a new leader first reads those of all pending messages.
 *
 * A group with priorities scans through the same functions, by the rules of priorities.h. */
#ifndef LOGD_GROUP_KEYS_H
#define LOGD_GROUP_KEYS_H

#include "logd/group/group.h"

/* Instead of a group_key_hash: the record has no key; the group's filter leaves the record out. */
enum { GROUP_KEY_NONE = 0, GROUP_KEY_FILTERED = 1 };

enum group_scan_kind {
    GROUP_SCAN_PENDING, /* messages that an earlier leader has scanned, and replayed ones */
    GROUP_SCAN_NEW,
    GROUP_SCAN_BEHIND, /* the second scan */
};
struct group_scan {
    enum group_scan_kind kind;
    uint64_t at;       /* the next offset */
    uint64_t last;     /* no later one is wanted */
    uint64_t filtered; /* so many messages were left out by the filter so far */
    uint64_t passed;   /* ... and passed over */
    /* Only for the group: the new messages from `run_first` to before `at` have the same fate. */
    uint64_t run_first;
    int run_fate;
    uint64_t room;
    uint64_t first; /* with priorities: where it has begun */
};

/* The group's changes are never split. Keep them so few that they fit into an entry of this size;
 * 0: any size. Call it before group_scan_begin. */
void group_limit_entries(struct group *self, uint64_t bytes_max);
/* max_waiting, or less if entries are small: all unfinished messages can change in one step, as
 * when their member dies. */
uint64_t group_window(const struct group *self);

/* Call this if group_next finds nothing. Returns true if records must be scanned now: read some
 * from scan->at on, pass their keys to group_scan_add until it returns false, and call
 * group_scan_end. `end`: the stream's next offset. It may pass messages over in any case. */
bool group_scan_begin(struct group *self, uint64_t end, struct group_scan *ret_scan);
bool group_scan_add(struct group *self, struct group_scan *scan, uint64_t key);
/* These keys will be added next. Changes nothing, but makes that faster. */
void group_scan_expect(const struct group *self, const uint64_t *hashes, size_t count);
/* Instead of group_scan_add: the records up to `last` are damaged. Moves scan->at, perhaps only
 * past some of them. */
void group_scan_skip(struct group *self, struct group_scan *scan, uint64_t last);
/* The same as group_scan_add for the records up to `last`, which are removed. */
bool group_scan_pass(struct group *self, struct group_scan *scan, uint64_t last);
void group_scan_end(struct group *self, struct group_scan *scan);

/* In a group with priorities: is this settled message, which has this key, only passed over? */
bool group_is_passed_over(const struct group *self, uint64_t offset, uint64_t key);

enum { GROUP_BLOCKED_MAX = 10 };
struct group_blocked {
    uint64_t offset; /* of the key's first message */
    bool is_delayed;
    uint32_t failed;
    uint64_t waiting;
    uint64_t behind; /* 0: it is not */
};
struct group_keys_info {
    uint64_t keys;
    uint64_t waiting;
    struct group_blocked blocked[GROUP_BLOCKED_MAX]; /* the worst first */
    size_t blocked_count;
};
/* Keys that were not read yet are missing. */
void group_keys_info(const struct group *self, struct group_keys_info *ret_info);

#endif
