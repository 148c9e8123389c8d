/* gzip: expands a body in the coding gzip or deflate, piece by piece. */
#ifndef FRONTD_HTTP_WEB_GZIP_H
#define FRONTD_HTTP_WEB_GZIP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

enum { GZIP_FACTOR_MAX = 250 };

struct gzip;
/* The output may have `free_bytes`, and GZIP_FACTOR_MAX more for each byte of the input. */
struct gzip *gzip_new(uint64_t free_bytes);
void gzip_destroy(struct gzip **self); /* accepts NULL */

/* Copies the bytes. Call it only while gzip_has_more is false. */
void gzip_add(struct gzip *self, struct span packed);
bool gzip_has_more(const struct gzip *self);
/* Expand a little. *ret_piece may be empty, and is valid until the next call. Returns 0,
 * ERR_TOO_LARGE or ERR_BAD_REQUEST. */
int gzip_next(struct gzip *self, struct span *ret_piece);
/* May the input end here? */
bool gzip_is_whole(const struct gzip *self);

#endif
