/* evict: see the header. Must never evict what is not committed. */
#include "logd/ship/evict.h"

#include "common/store/fs.h"
#include "logd/base/core.h"
#include "logd/chunk/chunks.h"
#include "logd/recovery/seal.h"

/* How many bytes are missing until the disk has enough room for publishers and for a new journal
 * file. */
static uint64_t missing_bytes(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    uint64_t wanted = chunks_reserve(logd->chunks) + journal->disk_free_min + journal->file_bytes;
    uint64_t free_bytes = 0;
    int error = fs_free_bytes(logd->dir_fd, &free_bytes);
    return error == 0 && free_bytes < wanted ? wanted - free_bytes : 0;
}

bool evict_look(struct logd *logd, struct proof *proof)
{
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t missing = missing_bytes(logd);
    uint64_t left = bytes > missing ? bytes - missing : 0;
    uint64_t most = logd->options.local_bytes;
    most = most != 0 ? most : fs_total_bytes(logd->options.data_dir) / 2;
    most = most < left ? most : left;
    chunks_evict(logd->chunks, most, proof_stored_below, proof);
    logd->needs_room = missing != 0;
    if (logd->needs_room) {
        sealer_look(logd->sealer);
    }
    return chunks_disk_bytes(logd->chunks) > most;
}
