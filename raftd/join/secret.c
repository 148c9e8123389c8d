/* secret: see the header. Never logs the content. */
#include "raftd/join/secret.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/access/token.h"
#include "common/base/err.h"
#include "common/base/text.h"
#include "common/bus/keys.h"
#include "common/run/log.h"
#include "common/store/fs.h"

/* At least 32 characters, because a secret that can be guessed would admit strangers. */
enum { SECRET_SIZE_MIN = 32, SECRET_SIZE_MAX = 4096 };

/* Read the file without spaces and line breaks at its end. Follows symbolic links: Kubernetes makes
 * them. Converts nothing, because all versions must derive the same keys. Returns 0 or errno. */
static int read_text(const char *path, struct buf *out)
{
    uint8_t text[SECRET_SIZE_MAX];
    LOCAL_FD(fd, open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    ssize_t size = fd >= 0 ? read(fd, text, sizeof(text)) : -1;
    int error = size < 0 ? errno : 0;
    while (size > 0 && strchr(" \t\r\n", text[size - 1]) != NULL) {
        size--;
    }
    if (error == 0) {
        buf_append(out, span_make(text, (size_t) size));
    }
    explicit_bzero(text, sizeof(text));
    return error;
}

static void derive(const char *purpose, struct span secret, uint8_t ret_key[CLUSTER_KEY_SIZE])
{
    LOCAL_SECRET(text);
    buf_append_text(&text, purpose);
    buf_append(&text, secret);
    token_hash(buf_span(&text), ret_key);
}

int secret_read(const char *path, struct secret *ret_secret)
{
    LOCAL_BUF(text);
    *ret_secret = (struct secret){0};
    if (path[0] == '\0') {
        return 0;
    }
    int error = read_text(path, &text);
    if (error != 0) {
        log_error("cluster.secret_file cannot be read", "file=\"%s\" reason=\"%s\"", path,
                  strerror(error));
    } else if (text.size < SECRET_SIZE_MIN) {
        log_error(
            "cluster.secret_file is too short",
            "file=\"%s\" characters=%zu remedy=\"make one with openssl rand -hex 32, and copy "
            "it to all nodes\"",
            path, text.size);
        error = ERR_BAD_CONFIG;
    } else {
        if (text_has_bom(buf_span(&text))) {
            log_warn(
                "cluster.secret_file begins with a byte order mark, which is part of the secret",
                "file=\"%s\" remedy=\"give all nodes exactly the same bytes\"", path);
        }
        derive("railgun joining port:", buf_span(&text), ret_secret->port_key);
        derive("railgun join token:", buf_span(&text), ret_secret->token);
        keys_derive(ret_secret->token, ret_secret->token_public);
        ret_secret->is_set = true;
        explicit_bzero(text.data, text.size);
    }
    return error != 0 ? ERR_BAD_CONFIG : 0;
}
