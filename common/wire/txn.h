/* txn: reads the Txn of client.proto in place. Its batches are not looked at. */
#ifndef COMMON_WIRE_TXN_H
#define COMMON_WIRE_TXN_H

#include <stdint.h>

#include "common/wire/view.h"

/* A client names at most TXN_OUTPUTS_MAX streams. frontd makes an output for each partition. */
enum { TXN_OUTPUTS_MAX = 16, TXN_RANGES_MAX = 65536, TXN_RECEIPTS_MAX = 1000 };

/* The spans and lists point into the message. */
struct txn {
    uint64_t epoch;
    struct span stream;
    struct span group;
    struct view_list ranges;
    struct view_list receipts;
    uint64_t batch_bytes; /* of all outputs */
    uint32_t output_count;
    uint32_t append; /* 1 + the number of the output that has a key_offset; 0: none has */
    struct view_list outputs;
};

/* Returns 0 or ERR_PROTOCOL; or ERR_BAD_REQUEST or ERR_TOO_LARGE, and then sets *ret_problem. */
int txn_read(struct span body, struct txn *ret_txn, const char **ret_problem);

#endif
