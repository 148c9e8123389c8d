/* key_read: decodes the answer to get_begin or history_begin (event_loop.h). */
#ifndef CLIENT_CONSUME_KEY_READ_H
#define CLIENT_CONSUME_KEY_READ_H

#include "client/base/batch_reader.h"

/* Points into the answer, and owns nothing. */
struct key_page {
    struct walk walk; /* over the key's records, oldest first */
    uint32_t partition;
    bool is_table;
    bool is_complete; /* no later page has more records of the key */
};

/* These return 0, or ERR_PROTOCOL, noted for rg_last_error. */
int key_page_open(struct span answer, struct key_page *ret_page);
int key_page_next(struct key_page *self, struct rg_record *ret_record);
/* Read the value from the page of a get. Sets `ret_record->offset` to 0 if the key has none. */
int key_page_value(struct key_page *self, struct rg_record *ret_record);

#endif
