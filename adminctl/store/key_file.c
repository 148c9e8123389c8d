/* key_file: see the header. */
#include "adminctl/store/key_file.h"

#include <ctype.h>

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/chunk/chunk.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_conf.h"

enum { KEY_FILE_MAX = 4096 };

bool key_file_read(struct span text, struct buf *out)
{
    LOCAL_SECRET(keys);
    size_t count = 0;
    uint8_t byte = 0;
    bool is_good = true;
    for (size_t i = 0; i < text.size; i++) {
        int digit = hex_value(text.data[i]);
        if (digit >= 0) {
            byte = (uint8_t) (byte << 4 | digit);
            if (++count % 2 == 0) {
                buf_append_byte(&keys, byte);
            }
        }
        is_good = is_good && (digit >= 0 || !isalnum(text.data[i]));
    }
    is_good = is_good && count != 0 && count % (2 * (size_t) CHUNK_KEY_BYTES) == 0;
    for (size_t end = keys.size; is_good && end != 0; end -= CHUNK_KEY_BYTES) {
        buf_append(out, span_make(keys.data + end - CHUNK_KEY_BYTES, CHUNK_KEY_BYTES));
    }
    return is_good;
}

int key_file_open(const char *path, struct buf *out)
{
    LOCAL_SECRET(text);
    int error = node_conf_load(path, KEY_FILE_MAX, &text);
    if (error != 0 && key_file_read(span_of(path), out)) {
        return ctl_usage("--key needs the name of a file with the key, not the key");
    }
    if (error != 0) {
        return ctl_refuse(err_from_errno(error), "cannot read the key file '%s': %s", path,
                          strerror(error));
    }
    bool is_good = key_file_read(buf_span(&text), out);
    return is_good ? 0
                   : ctl_refuse(ERR_BAD_FORMAT,
                                "'%s' has no master key: 64 hexadecimal digits, as `adminctl store "
                                "key` has printed them",
                                path);
}
