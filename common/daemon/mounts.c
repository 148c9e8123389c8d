/* mounts: see the header. Only reads. */
#include "common/daemon/mounts.h"

#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/str.h"

enum { LINKS_MAX = 16 };

/* --- paths --- */

/* Append the names of a path to a folder that has no links; "" is the root. */
static void walk(struct buf *folder, const char *path)
{
    char names[PATH_MAX];
    char target[PATH_MAX];
    unsigned links = 0;
    for (struct span rest = span_of(path); rest.size != 0;) {
        struct span name = str_take(&rest, '/');
        size_t parent = folder->size;
        if (span_is(name, "..") && parent != 0) {
            folder->size -= strlen(strrchr(buf_text(folder), '/'));
        }
        if (name.size == 0 || span_is(name, ".") || span_is(name, "..")) {
            continue;
        }
        buf_printf(folder, "/%.*s", (int) name.size, name.data);
        ssize_t size = readlink(buf_text(folder), target, sizeof(target));
        if (size > 0 && links++ < LINKS_MAX) {
            const char *next =
                STR_FORMAT(PATH_MAX, "%.*s/%.*s", (int) size, target, (int) rest.size, rest.data);
            rest = span_of(str_format(names, sizeof(names), "%s", next));
            folder->size = target[0] == '/' ? 0 : parent;
        }
    }
}

void mounts_resolve(char path[PATH_MAX])
{
    char here[PATH_MAX];
    LOCAL_BUF(whole);
    if (path[0] != '/' && getcwd(here, sizeof(here)) != NULL) {
        walk(&whole, here);
    }
    walk(&whole, path);
    (void) snprintf(path, PATH_MAX, "%s", whole.size != 0 ? buf_text(&whole) : "/");
}

bool mounts_is_within(const char *path, struct span folder)
{
    size_t size = folder.size;
    return size != 0 && strlen(path) >= size && memcmp(path, folder.data, size) == 0 &&
           (size == 1 || path[size] == '/' || path[size] == '\0');
}

/* --- what is mounted --- */

/* The kernel writes a blank as \040. */
static void append_unescaped(struct buf *out, struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == '\\' && i + 3 < text.size) {
            byte = (uint8_t) strtoul(STR_FORMAT(4, "%.3s", text.data + i + 1), NULL, 8);
            i += 3;
        }
        buf_append_byte(out, byte);
    }
}

/* Read on to the next mount point that contains the path; 0: there is none. `source` is where the
 * path leads by this mount: a device, and a path on it. */
static size_t next_mount(FILE *table, const char *path, struct buf *source)
{
    char line[2 * PATH_MAX];
    while (fgets(line, sizeof(line), table) != NULL) {
        LOCAL_BUF(point);
        struct span rest = span_of(line);
        (void) str_take(&rest, ' '); /* its number */
        (void) str_take(&rest, ' '); /* that of its parent */
        struct span device = str_take(&rest, ' ');
        struct span root = str_take(&rest, ' ');
        append_unescaped(&point, str_take(&rest, ' '));
        if (mounts_is_within(path, buf_span(&point))) {
            buf_set(source, device);
            append_unescaped(source, root.size > 1 ? root : span_of(""));
            buf_append_text(source, point.size > 1 ? path + point.size : path);
            return point.size;
        }
    }
    return 0;
}

/* Of the mount points by which the path leads to the same place, the innermost or the outermost. */
static size_t find_mount(const char *path, bool is_outermost)
{
    LOCAL_BUF(place);
    LOCAL_BUF(source);
    size_t found = 1;
    FILE *table = fopen("/proc/self/mountinfo", "re");
    if (table == NULL) {
        return 0;
    }
    for (size_t size; (size = next_mount(table, path, &source)) != 0;) {
        if (size >= found) {
            found = size;
            buf_set(&place, buf_span(&source));
        }
    }
    rewind(table);
    for (size_t size; is_outermost && (size = next_mount(table, path, &source)) != 0;) {
        found = size < found && span_equal(buf_span(&source), buf_span(&place)) ? size : found;
    }
    (void) fclose(table); /* it was only read */
    return found;
}

size_t mounts_present(const char *path)
{
    return find_mount(path, true);
}

static bool is_mounted(const char *point)
{
    return find_mount(point, false) == strlen(point);
}

size_t mounts_missing(const char *path)
{
    size_t present = mounts_present(path);
    size_t missing = 0;
    FILE *table = present != 0 ? setmntent("/etc/fstab", "re") : NULL;
    if (table == NULL) {
        return 0;
    }
    for (const struct mntent *entry; missing == 0 && (entry = getmntent(table)) != NULL;) {
        char *point = STR_FORMAT(PATH_MAX, "%s", entry->mnt_dir);
        if (point[0] != '/' || is_mounted(point)) {
            continue; /* without a look at it, because it may hang */
        }
        mounts_resolve(point);
        if (strlen(point) > present && mounts_is_within(path, span_of(point)) &&
            !is_mounted(point)) {
            missing = strlen(point);
        }
    }
    (void) endmntent(table);
    return missing;
}
