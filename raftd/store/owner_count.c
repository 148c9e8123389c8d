/* owner_count: see the header. Owns the file with the count. Must never stop the uploads: only they
 * may free a full disk. */
#include "raftd/store/owner_count.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/run/saver.h"
#include "common/run/small_file.h"
#include "common/store/fs.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/tier.view.h"
#include "raftd/base/raftd.h"
#include "raftd/base/to_leader.h"

static const char FILE_NAME[] = "store-count"; /* a StoreOwner */

enum { PATIENCE_MS = 10000 }; /* then the disks count as full, and `store ship` goes on */

struct owner_count {
    struct raftd *raftd;
    struct ownership *ownership;
    char *data_dir;
    struct saver *saver;
    uint64_t saving; /* the count of the saver's last write */
    uint64_t saved;
    struct hash64 *holders; /* a set of other nodes that have saved `held` */
    uint64_t held;
    uint64_t refused_ms;                    /* since then, the count cannot rise; 0: it has risen */
    uint64_t raised_ms[OWNER_COUNTS_AHEAD]; /* the last looks that raised it, the oldest first */
};

static void save(struct owner_count *self)
{
    LOCAL_BUF(content);
    int result = saver_result(self->saver);
    self->saved = result == 0 ? self->saving : self->saved;
    /* Until such a node has written or followed, its count may be older than the store's. */
    bool is_in_doubt = self->ownership->adopts_count && self->ownership->written[0] == '\0';
    if (result != ERR_AGAIN && !is_in_doubt && self->saved != self->ownership->count) {
        self->saving = self->ownership->count;
        VIEW_WRITE(&content, store_owner, .count = self->saving);
        saver_begin(self->saver, buf_span(&content));
    }
}

void owner_count_save(struct owner_count *self, struct bus_link *link)
{
    LOCAL_BUF(meta);
    save(self);
    if (self->saved == 0) { /* so it is below level 7, where others would misread the message */
        return;
    }
    VIEW_WRITE(&meta, store_owner, .count = self->saved);
    if (link == NULL) {
        leader_tell(raftd_leader(self->raftd), RAILGUN__BUS_TYPE__BUS_TIER_OWNER, buf_span(&meta));
    } else { /* after an error, the next session tells it */
        (void) bus_tell(link, RAILGUN__BUS_TYPE__BUS_TIER_OWNER, buf_span(&meta));
    }
}

void owner_count_forget(struct owner_count *self)
{
    if (self->ownership->adopts_count) {
        return;
    }
    self->ownership->adopts_count = true;
    self->saved = self->saving = 0;
    LOCAL_FD(dir_fd, fs_open_dir(self->data_dir));
    if (dir_fd >= 0 && fs_unlink(NULL, dir_fd, FILE_NAME) == 0) {
        (void) fs_sync_dir(NULL, dir_fd); /* if the file stays, a restart may begin a hold */
    }
}

void owner_count_hear(struct owner_count *self, uint32_t node, uint64_t count)
{
    self->ownership->count = max_u64(self->ownership->count, count);
    if (count > self->held) {
        self->held = count;
        hash64_destroy(&self->holders);
        self->holders = hash64_new();
    }
    if (count == self->held) {
        (void) hash64_put(self->holders, node, self); /* it may be there already */
    }
}

/* The next leader hears from most voters. Most nodes must have the count, too, because any node
 * may become a voter. */
static bool majority_has_saved(const struct owner_count *self)
{
    const struct catalog *catalog = raftd_catalog(self->raftd);
    const struct cluster_table *table = catalog_nodes(catalog);
    uint64_t count = self->ownership->count;
    int nodes_lead = 0; /* those that have saved it, minus the others */
    int voters_lead = 0;
    if (table == NULL || count == 0) {
        return self->saved == count;
    }
    for (const struct cluster_node *each = table->nodes; each < table->nodes + table->node_count;
         each++) {
        bool holds = each->node == catalog_node(catalog)
                         ? self->saved == count
                         : self->held == count && hash64_get(self->holders, each->node) != NULL;
        int weight = holds ? 1 : -1;
        nodes_lead += each->incarnation != 0 ? weight : 0;
        voters_lead += raftd_votes(self->raftd, each->node) ? weight : 0;
    }
    return nodes_lead > 0 && voters_lead > 0;
}

void owner_count_raise(struct owner_count *self, uint64_t look_ms)
{
    bool counts = catalog_level(raftd_catalog(self->raftd)) >= CLUSTER_LEVEL_SEVEN;
    save(self);
    if (counts && majority_has_saved(self)) {
        self->ownership->count++;
        self->refused_ms = 0;
        save(self);
    } else if (counts) {
        self->refused_ms = self->refused_ms != 0 ? self->refused_ms : look_ms;
        if (look_ms < self->refused_ms + PATIENCE_MS) {
            return;
        }
    }
    memmove(self->raised_ms, self->raised_ms + 1, sizeof(self->raised_ms) - sizeof(look_ms));
    self->raised_ms[OWNER_COUNTS_AHEAD - 1] = look_ms;
}

uint64_t owner_count_covers_ms(const struct owner_count *self)
{
    return self->raised_ms[0];
}

static void on_end(void *ud)
{
    struct owner_count *self = ud;
    saver_destroy(&self->saver);
    hash64_destroy(&self->holders);
    mem_free(self->data_dir);
}

struct owner_count *owner_count_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                                    const char *data_dir, struct ownership *ownership)
{
    LOCAL_BUF(content);
    struct owner_count *self = OWNER_NEW(owner, struct owner_count);
    owner_on_end(owner, on_end, self);
    self->raftd = raftd;
    self->ownership = ownership;
    self->data_dir = mem_strdup(data_dir);
    self->saver = saver_new(self->data_dir, FILE_NAME);
    ownership->adopts_count = small_file_load(data_dir, FILE_NAME, &content) != 0;
    self->saved = self->saving = ownership->count = store_owner_view(buf_span(&content)).count;
    for (size_t i = 0; i < OWNER_COUNTS_AHEAD; i++) {
        self->raised_ms[i] = loop_now_ms(loop);
    }
    return self;
}
