/* key_file: see the header. */
#include "adminctl/store/key_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/chunk/chunk.h"

#include "adminctl/base/ctl.h"

enum { KEY_FILE_MAX = 4096 };

bool key_file_read(struct span text, struct buf *out)
{
    static const char DIGITS[] = "0123456789abcdef";
    LOCAL_SECRET(keys);
    size_t count = 0;
    uint8_t byte = 0;
    bool is_good = true;
    for (size_t i = 0; i < text.size; i++) {
        const char *digit = isxdigit(text.data[i]) ? strchr(DIGITS, tolower(text.data[i])) : NULL;
        if (digit != NULL) {
            byte = (uint8_t) (byte << 4 | (digit - DIGITS));
            if (++count % 2 == 0) {
                buf_append_byte(&keys, byte);
            }
        }
        is_good = is_good && (digit != NULL || !isalnum(text.data[i]));
    }
    is_good = is_good && count != 0 && count % (2 * (size_t) CHUNK_KEY_BYTES) == 0;
    for (size_t end = keys.size; is_good && end != 0; end -= CHUNK_KEY_BYTES) {
        buf_append(out, span_make(keys.data + end - CHUNK_KEY_BYTES, CHUNK_KEY_BYTES));
    }
    return is_good;
}

/* The path may be a link or a pipe, as in `--key <(vault read ...)`. "-" is the standard input. */
static int read_text(const char *path, struct buf *out)
{
    char text[KEY_FILE_MAX + 1];
    FILE *file = strcmp(path, "-") == 0 ? stdin : fopen(path, "re");
    if (file == NULL) {
        return err_from_errno(errno);
    }
    size_t size = fread(text, 1, sizeof(text), file);
    int error = ferror(file) ? err_from_errno(errno) : size > KEY_FILE_MAX ? ERR_TOO_LARGE : 0;
    if (file != stdin) {
        (void) fclose(file); /* only read */
    }
    buf_append(out, span_make(text, size));
    OPENSSL_cleanse(text, sizeof(text));
    return error;
}

int key_file_open(const char *path, struct buf *out)
{
    LOCAL_SECRET(text);
    int error = read_text(path, &text);
    if (error != 0 && key_file_read(span_of(path), out)) {
        return ctl_usage("--key needs the name of a file with the key, not the key");
    }
    if (error != 0) {
        return ctl_refuse(error, "cannot read the key file '%s': %s", path, err_reason(error));
    }
    bool is_good = key_file_read(buf_span(&text), out);
    return is_good ? 0
                   : ctl_refuse(ERR_BAD_FORMAT,
                                "'%s' has no master key: 64 hexadecimal digits, as `adminctl store "
                                "key` has printed them",
                                path);
}
