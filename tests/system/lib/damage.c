#include "tests/system/lib/damage.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/mem.h"
#include "tests/lib/test.h"

static bool find_in_file(const char *path, const char *text, off_t *ret_at)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    off_t size = lseek(fd, 0, SEEK_END);
    char *content = mem_new((size_t) size + 1);
    ck_assert_int_eq(pread(fd, content, (size_t) size, 0), size);
    const char *found = memmem(content, (size_t) size, text, strlen(text));
    if (found != NULL) {
        *ret_at = found - content;
    }
    mem_free(content);
    (void) close(fd);
    return found != NULL;
}

void damage_find(const char *journal_dir, const char *text, struct damage_place *ret_place)
{
    bool found = false;
    DIR *listing = opendir(journal_dir);
    ck_assert_ptr_nonnull(listing);
    struct dirent *entry = NULL;
    while (!found && (entry = readdir(listing)) != NULL) {
        if (strstr(entry->d_name, ".jnl") == NULL) {
            continue;
        }
        (void) snprintf(ret_place->path, sizeof(ret_place->path), "%.250s/%.200s", journal_dir,
                        entry->d_name);
        found = find_in_file(ret_place->path, text, &ret_place->at);
    }
    (void) closedir(listing);
    ck_assert_msg(found, "%.40s is in no journal file", text);
}

void damage_flip(const struct damage_place *place, off_t back)
{
    uint8_t byte = 0;
    int fd = open(place->path, O_RDWR | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(pread(fd, &byte, 1, place->at - back), 1);
    byte ^= 0x10;
    ck_assert_int_eq(pwrite(fd, &byte, 1, place->at - back), 1);
    ck_assert_int_eq(fsync(fd), 0);
    (void) close(fd);
}

/* --- any file --- */

const char *const damage_names[DAMAGE_KINDS] = {"a bit is flipped", "it is cut short",
                                                "it is deleted", "its end is zeroed"};

/* The size without the zeros at the end. */
static off_t used_size(int fd)
{
    off_t size = lseek(fd, 0, SEEK_END);
    uint8_t *content = mem_new((size_t) size + 1);
    ck_assert_int_eq(pread(fd, content, (size_t) size, 0), size);
    off_t used = size;
    while (used != 0 && content[used - 1] == 0) {
        used--;
    }
    mem_free(content);
    return used != 0 ? used : size;
}

off_t damage_file(const char *path, enum damage_kind kind, uint64_t chance)
{
    uint8_t byte = 0;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    ck_assert_msg(fd >= 0, "%s cannot be opened", path);
    off_t used = used_size(fd);
    off_t at = used != 0 ? (off_t) (chance / 8 % (uint64_t) used) : 0;
    if (kind == DAMAGE_DELETE) {
        ck_assert_int_eq(unlink(path), 0);
    } else if (kind == DAMAGE_CUT) {
        ck_assert_int_eq(ftruncate(fd, at), 0);
    } else if (kind == DAMAGE_ZERO) {
        off_t size = lseek(fd, 0, SEEK_END);
        ck_assert_int_eq(ftruncate(fd, at), 0);
        ck_assert_int_eq(ftruncate(fd, size), 0);
    } else if (pread(fd, &byte, 1, at) == 1) {
        byte ^= (uint8_t) (1 << chance % 8);
        ck_assert_int_eq(pwrite(fd, &byte, 1, at), 1);
    }
    (void) close(fd);
    return at;
}
