/* catalog_release: see the header. Must never release an entry that the copy on the disk lacks, nor
 * the newest hard state. */
#include "raftd/catalog/release.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/run/saver.h"
#include "common/wire/mode.h"
#include "raftd/catalog/recovery.h"
#include "raftd/catalog/replace.h"

enum { RETRY_MS = 60000, RENEW_MS = 100 };

/* Returns ERR_AGAIN if the write has begun. */
static int save_copy(struct catalog_release *self, const struct recovery *parts)
{
    LOCAL_BUF(copy);
    catalog_write_copy(parts->catalog, (struct span){0}, &copy);
    self->saver = saver_new(parts->data_dir, REPLACE_COPY_FILE);
    saver_begin(self->saver, buf_span(&copy));
    self->copy_bytes = copy.size;
    return ERR_AGAIN;
}

void catalog_release_cancel(struct catalog_release *self)
{
    self->position = self->saver != NULL ? 0 : self->position;
    saver_destroy(&self->saver);
}

void catalog_release_turn(struct catalog_release *self, const struct recovery *parts,
                          uint64_t now_ms)
{
    if (now_ms < self->next_ms || catalog_level(parts->catalog) < CLUSTER_LEVEL_SIX) {
        return;
    }
    struct journal *journal = catalog_log_journal(parts->log);
    struct replica *replica = catalog_log_replica(parts->log);
    uint64_t applied = catalog_log_applied_position(parts->log);
    self->next_ms = now_ms + RENEW_MS;
    struct journal_stats stats = journal_stats_read(journal);
    int error = self->saver != NULL ? saver_result(self->saver) : 0;
    if (self->position == 0 && applied >> 32 > stats.first_seq &&
        journal_file_bytes(journal, stats.first_seq, (applied >> 32) - 1) > self->copy_bytes) {
        error = save_copy(self, parts);
        self->position = applied;
    }
    if (error == ERR_AGAIN) {
        return;
    }
    saver_destroy(&self->saver);
    if (error != 0) {
        log_warn("the catalogue cannot be saved",
                 "dir=\"%s\" error=%s action=\"the journal keeps all entries; tried again\"",
                 parts->data_dir, err_name(error));
        self->next_ms = now_ms + RETRY_MS;
        self->position = 0;
    }
    if (self->position == 0) {
        return;
    }
    if (replica_needs(replica) >> 32 < self->position >> 32) {
        (void) replica_renew(replica); /* if it fails, it is tried again */
        return;
    }
    journal_release_before(journal, self->position >> 32 << 32);
    log_info("journal files released", "first=%" PRIu64 " last=%" PRIu64, stats.first_seq,
             (self->position >> 32) - 1);
    self->position = 0;
}
