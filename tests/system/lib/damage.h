/* damage: changes bytes in the files of a node. */
#ifndef TESTS_SYSTEM_LIB_DAMAGE_H
#define TESTS_SYSTEM_LIB_DAMAGE_H

#include <stdint.h>
#include <sys/types.h>

/* The place of a text in the files of a journal. */
struct damage_place {
    char path[512];
    off_t at;
};

/* Find a text in the journal in this folder. The test fails if it is not there. */
void damage_find(const char *journal_dir, const char *text, struct damage_place *ret_place);
/* Change one bit in the byte that is `back` bytes before the place. */
void damage_flip(const struct damage_place *place, off_t back);

enum damage_kind { DAMAGE_FLIP, DAMAGE_CUT, DAMAGE_DELETE, DAMAGE_ZERO, DAMAGE_KINDS };
extern const char *const damage_names[DAMAGE_KINDS];
/* Damage a file at a byte that `chance` chooses, before the zeros at its end. Returns that byte. */
off_t damage_file(const char *path, enum damage_kind kind, uint64_t chance);

#endif
