/* kept_keys: see the header. The file has a mark with a version, the checksum of the rest, the time
 * of the fetch, the issuer with a NUL, and the key set. */
#include "frontd/login/kept_keys.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/store/fs.h"

#include "frontd/login/discovery.h"

enum { CHECKSUM_AT = 8, TIME_AT = 12, ISSUER_AT = 20, FILE_BYTES_MAX = 2 * DISCOVERY_BYTES_MAX };
static const char MARK[] = "RGOIDCK1";

#define FILE_NAME(frontd) STR_FORMAT(32, "%s.issuer-keys", (frontd)->name)

int kept_keys_load(const struct frontd *frontd, struct buf *key_set, uint64_t *ret_fetched_us)
{
    LOCAL_BUF(file);
    const char *dir = frontd->settings->daemon.data_dir;
    int result = fs_load(dir, FILE_NAME(frontd), FILE_BYTES_MAX, &file);
    if (result != 0) {
        return result;
    }
    struct span rest = buf_span(&file);
    if (rest.size < ISSUER_AT || !span_begins_with(rest, span_of(MARK)) ||
        crc32c_extend(0, span_after(rest, TIME_AT)) != bytes_get_u32(file.data + CHECKSUM_AT)) {
        return ERR_BAD_FORMAT;
    }
    rest = span_after(rest, ISSUER_AT);
    if (!span_is(str_take(&rest, '\0'), frontd->settings->oidc.issuer)) {
        return ERR_NOT_FOUND;
    }
    buf_append(key_set, rest);
    *ret_fetched_us = bytes_get_u64(file.data + TIME_AT);
    return 0;
}

static bool is_kept(const struct frontd *frontd, struct span key_set)
{
    LOCAL_BUF(kept);
    uint64_t fetched_us = 0;
    return kept_keys_load(frontd, &kept, &fetched_us) == 0 && span_equal(buf_span(&kept), key_set);
}

int kept_keys_save(const struct frontd *frontd, struct span key_set, uint64_t fetched_us)
{
    const char *dir = frontd->settings->daemon.data_dir;
    const char *name = FILE_NAME(frontd);
    LOCAL_BUF(file);
    span_copy(buf_reserve(&file, ISSUER_AT), span_of(MARK));
    buf_advance(&file, ISSUER_AT);
    buf_append_text(&file, frontd->settings->oidc.issuer);
    buf_append_byte(&file, '\0');
    buf_append(&file, key_set);
    bytes_put_u64(file.data + TIME_AT, fetched_us);
    bytes_put_u32(file.data + CHECKSUM_AT, crc32c_extend(0, span_after(buf_span(&file), TIME_AT)));

    int result = fs_make_dirs(dir);
    LOCAL_FD(dir_fd, result < 0 ? result : fs_open_dir(dir));
    if (dir_fd < 0) {
        return dir_fd;
    }
    result = fs_write_file(NULL, dir_fd, name, buf_span(&file));
    if (result != 0 && !is_kept(frontd, key_set) && fs_unlink(NULL, dir_fd, name) == 0) {
        result = fs_write_file(NULL, dir_fd, name, buf_span(&file)); /* there may be room now */
    }
    return result;
}
