/* small_disk: on a disk that cannot hold a node's default sizes, they shrink with the disk. A size
 * that was configured otherwise stays. */
#ifndef COMMON_STORE_SMALL_DISK_H
#define COMMON_STORE_SMALL_DISK_H

#include <stdbool.h>
#include <stdint.h>

enum { SMALL_DISK_BYTES = 256 << 20 }; /* the defaults of logd and raftd need 240 MiB */

/* The size of the disk on which `dir` is, or will be made. UINT64_MAX: unknown. */
uint64_t small_disk_measure(const char *dir);
/* Returns what to use for the setting `bytes`, whose default is `usual`: not less than `least`. */
uint64_t small_disk_fit(uint64_t disk_bytes, uint64_t bytes, uint64_t usual, uint64_t least);
/* Has the journal in `data_dir` a file of this size? Smaller files might not hold its entries. */
bool small_disk_has_file(const char *data_dir, uint64_t bytes);

#endif
