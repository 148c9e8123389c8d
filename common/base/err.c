/* err: looks up errors in the list. */
#include "common/base/err.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "common/base/search.h"

#define ERR_ROW(number, symbol, class, meaning, remedy)                                            \
    {number, #symbol, ERR_CLASS_##class, meaning, remedy},
static const struct err_info err_rows[] = {ERR_TABLE(ERR_ROW)};
#undef ERR_ROW

enum { ERR_ROW_COUNT = sizeof(err_rows) / sizeof(err_rows[0]) };

const struct err_info *err_find(int code)
{
    int number = code < 0 ? -code : code;
    size_t at;
    SEARCH_SORTED(at, ERR_ROW_COUNT, err_rows[at].number < number);
    return at < ERR_ROW_COUNT && err_rows[at].number == number ? &err_rows[at] : NULL;
}

const struct err_info *err_find_name(const char *name)
{
    for (size_t i = 0; i < ERR_ROW_COUNT; i++) {
        if (strcasecmp(err_rows[i].name, name) == 0) {
            return &err_rows[i];
        }
    }
    return NULL;
}

const char *err_name(int code)
{
    const struct err_info *info = err_find(code);
    if (code == 0) {
        return "OK";
    }
    return info != NULL ? info->name : "UNKNOWN";
}

const char *err_text(int code)
{
    const struct err_info *info = err_find(code);
    if (code == 0) {
        return "ok";
    }
    return info != NULL ? info->meaning : "unknown error";
}

const struct err_info *err_list(size_t *ret_count)
{
    *ret_count = ERR_ROW_COUNT;
    return err_rows;
}

/* The last failure of a system call in this thread. */
static _Thread_local struct {
    int system_errno;
    int code;
} err_last;

static int err_translate(int system_errno)
{
    switch (system_errno) {
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
        return ERR_STORAGE_FULL;
    case ENOMEM:
        return ERR_NO_MEMORY;
    case EAGAIN:
    case EINTR:
        return ERR_AGAIN;
    case ENOENT:
        return ERR_NOT_FOUND;
    case EPIPE:
    case ECONNRESET:
    case ECONNABORTED:
    case ENOTCONN:
    case ECONNREFUSED:
        return ERR_CLOSED;
    default:
        return ERR_IO;
    }
}

int err_from_errno(int system_errno)
{
    err_last.system_errno = system_errno;
    err_last.code = err_translate(system_errno);
    return err_last.code;
}

const char *err_reason(int code)
{
    return code == err_last.code && code != 0 ? strerror(err_last.system_errno) : err_text(code);
}
