/* fs_line: see the header. */
#include "common/store/fs_line.h"

#include <errno.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"

int fs_line_find(const char *path, const char *prefix, char *ret_line, size_t capacity)
{
    FILE *file = fopen(path, "re");
    ret_line[0] = '\0';
    if (file == NULL) {
        return err_from_errno(errno);
    }
    bool is_found = false;
    while (!is_found && fgets(ret_line, (int) capacity, file) != NULL) {
        is_found = strncmp(ret_line, prefix, strlen(prefix)) == 0;
    }
    (void) fclose(file); /* it was only read */
    ret_line[is_found ? strcspn(ret_line, "\n") : 0] = '\0';
    return is_found ? 0 : ERR_NOT_FOUND;
}

uint16_t fs_line_port(const char *path)
{
    char line[128];
    uint64_t port = 0;
    const char *colon = fs_line_find(path, "", line, sizeof(line)) == 0 ? strrchr(line, ':') : NULL;
    bool is_port =
        colon != NULL && str_to_u64(span_of(colon + 1), &port) == 0 && port <= UINT16_MAX;
    return is_port ? (uint16_t) port : 0;
}
