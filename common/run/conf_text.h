/* conf_text: reads configuration files of daemons and adminctl, in libconfig's language and in
 * UTF-8. It also accepts keys with dots (listen.port = 7470;), single quotes, and single words and
 * numbers with a unit without quotes. */
#ifndef COMMON_RUN_CONF_TEXT_H
#define COMMON_RUN_CONF_TEXT_H

#include <libconfig.h>
#include <stddef.h>

#include "common/base/buf.h"
#include "common/base/span.h"

/* Read everything from `fd`, which may be a pipe. Returns 0, or an errno; EFBIG: more than
 * `size_max` bytes. */
int conf_text_load(int fd, size_t size_max, struct buf *out);

/* Parse a text. All values in the tree are strings, numbers in decimal. `[ ]` is a list like `( )`.
 * A group has at most 256 keys.
 * Returns 0, and the caller frees the result with config_destroy; or ERR_BAD_FORMAT, with the
 * reason in `problem` and its line in *ret_line. */
int conf_text_parse(struct span text, config_t *ret_config, unsigned *ret_line,
                    struct buf *problem);

#endif
