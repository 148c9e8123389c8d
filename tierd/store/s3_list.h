/* s3_list: reads the list of objects that a store sends, as XML. */
#ifndef TIERD_STORE_S3_LIST_H
#define TIERD_STORE_S3_LIST_H

#include "tierd/store/store.h"

struct s3_page {
    struct buf last;  /* the last key of this page, also of an object that is not ours */
    struct buf token; /* with it, the store continues after this page; may be empty */
    size_t visited;
    bool is_cut;  /* there are more keys after the last one */
    bool is_full; /* it has more objects than the query wants */
};
void s3_page_release(struct s3_page *self);

/* Visit the objects of the query whose key begins with `root`, which is cut off. Skips keys that
 * are not valid names, and those that are not after query->after. Returns 0, or ERR_BAD_FORMAT: the
 * document is not a list of objects, is not in order, or does not say how to continue. */
int s3_list_read(struct span document, const char *root, const struct store_query *query,
                 struct s3_page *page);

#endif
