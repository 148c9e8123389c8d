/* journal_lib: shared by the journal's tests: a journal in its own folder, entries whose content is
 * computed from group and index (so that wrong data is always noticed), and a list of what recovery
 * reports. */
#ifndef TESTS_UNIT_COMMON_STORE_JOURNAL_LIB_H
#define TESTS_UNIT_COMMON_STORE_JOURNAL_LIB_H

#include <stdbool.h>
#include <stdint.h>

#include "common/store/journal.h"

enum { LIB_ITEMS_MAX = 4096, LIB_FILE_BYTES = 1 << 20 };

struct seen_corrupt {
    uint64_t position, bytes;
    bool is_known;
    uint64_t group, index;
};

struct seen_control {
    enum journal_type type;
    uint64_t group, term, index;
    size_t payload_bytes;
};

/* What recovery has reported. */
struct seen {
    struct extent extents[LIB_ITEMS_MAX];
    size_t extent_count;
    struct seen_control controls[LIB_ITEMS_MAX];
    size_t control_count;
    struct seen_corrupt corrupt[64];
    size_t corrupt_count;
    uint64_t last_position; /* used to check that reports come in order */
    struct journal_recovery recovery;
};

/* Options for small files in `dir`. */
struct journal_options lib_options(const char *dir);

/* Open a journal and collect the reports of its recovery; `seen` may be NULL. Returns the error. */
int lib_try_open(const struct journal_options *options, struct seen *seen,
                 struct journal **ret_journal);
struct journal *lib_open(const char *dir, struct seen *seen);

/* The payload that an entry must have: `size` bytes computed from group and index. */
struct payload *lib_payload(uint64_t group, uint64_t index, size_t size);
bool lib_payload_is_right(uint64_t group, uint64_t index, struct span bytes);

/* Append one data entry of one record. Returns the error. */
int lib_append(struct journal *journal, uint64_t group, uint64_t index, size_t size);
int lib_append_control(struct journal *journal, enum journal_type type, uint64_t group,
                       uint64_t index, size_t size);

/* Counts completions for lib_note_done. */
struct lib_done {
    unsigned count, good, bad;
    uint64_t last_wseq;
    uint64_t last_position;
    int last_error;
};
/* For journal_poll, with a struct lib_done. */
void lib_note_done(void *ud, const struct journal_done *one);
void lib_wait(struct journal *journal, struct lib_done *done, unsigned count);
/* Append `count` entries of a group from index `first` and wait until they are durable. */
void lib_fill(struct journal *journal, uint64_t group, uint64_t first, unsigned count, size_t size);

/* Read the entries of an extent and check every payload. Returns their number, or the error. */
int lib_read_extent(struct journal *journal, const struct extent *extent, uint64_t *ret_corrupt_at);
/* Returns the number of entries of the group. All its extents must be readable. */
uint64_t lib_count_group(struct journal *journal, const struct seen *seen, uint64_t group);

/* Read a whole file into memory, change it, and write it back. The caller frees the memory. */
uint8_t *lib_load(const char *dir, const char *name, size_t *ret_size);
void lib_save(const char *dir, const char *name, const void *data, size_t size);
void lib_remove(const char *dir, const char *name);
bool lib_exists(const char *dir, const char *name);
void lib_copy_dir(const char *from, const char *to);
void lib_empty_dir(const char *dir);
/* Wait some seconds until the condition is true. Returns false if it is not. */
bool lib_eventually(bool (*is_true)(void *ud), void *ud);

uint64_t lib_await_wipe_position(struct journal *journal);
/* Release the files before the wipe's position, and wait until the wipe is done. */
void lib_finish_wipe(struct journal *journal, uint64_t position);

#endif
