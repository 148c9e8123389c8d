/* logd_disks: see the header. Owns the file. Must never count a stream for a disk if an earlier disk
 * may have begun it. */
#include "raftd/cluster/logd_disks.h"

#include "common/base/err.h"
#include "common/run/log.h"
#include "common/run/small_file.h"
#include "common/wire/catalog.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

static const char FILE_NAME[] = "logd-disks";

static void append_disk(struct buf *list, uint64_t log_group, struct span disk)
{
    VIEW_WRITE(list, logd_disks,
               WITH_MESSAGE(disks, logd_disk, WITH(log_group, log_group), .disk = disk));
}

/* The disk that the cluster knows of this node; empty: none. */
static struct span known_disk(const struct catalog *catalog)
{
    const struct cluster_table *nodes = catalog_nodes(catalog);
    const struct cluster_node *node =
        nodes != NULL ? cluster_table_find(nodes, (uint32_t) catalog_node(catalog)) : NULL;
    return node != NULL && !uuid_is_nil(&node->disk) ? uuid_span(&node->disk) : (struct span){0};
}

static struct logd_disk_view last_disk(const struct buf *list)
{
    return logd_disk_view(view_last_bytes(logd_disks_view(buf_span(list)).disks));
}

/* The first logd connects. Streams from before the list were created by an earlier release. They
 * are on the disk that the cluster knows; or on this one, unless it is empty. */
static void note_first(struct buf *list, const struct catalog *catalog,
                       const Railgun__CatalogWatch *watch)
{
    struct span known = known_disk(catalog);
    bool is_empty = watch->known == NULL || watch->known->log_group == 0;
    uint64_t since = last_disk(list).log_group;
    buf_reset(list);
    if (known.size != 0) {
        append_disk(list, 0, known);
    } else {
        append_disk(list, is_empty ? since : 0, span_make(watch->disk.data, watch->disk.len));
    }
}

/* Returns false if the watcher's disk cannot be listed yet. After a start, the catalogue of a node
 * in a cluster may lack streams that logd's last disk has begun. It has them all when it names the
 * new disk. */
static bool note(struct buf *list, const struct catalog *catalog,
                 const Railgun__CatalogWatch *watch)
{
    struct span disk = span_make(watch->disk.data, watch->disk.len);
    struct span known = known_disk(catalog);
    if (list->size == 0) {
        append_disk(list, catalog_next_log_group(catalog), (struct span){0});
    }
    if (watch->has_disk && last_disk(list).disk.size == 0) {
        note_first(list, catalog, watch);
    }
    if (!watch->has_disk || span_equal(last_disk(list).disk, disk)) {
        return true;
    }
    if (known.size != 0 && !span_equal(known, disk)) {
        return false;
    }
    append_disk(list, catalog_next_log_group(catalog), disk);
    return true;
}

Railgun__LogdDisks *logd_disks_note(const char *data_dir, const struct catalog *catalog,
                                    const Railgun__CatalogWatch *watch)
{
    Railgun__LogdDisks *disks = NULL;
    LOCAL_BUF(before);
    LOCAL_BUF(list);
    int error = small_file_load(data_dir, FILE_NAME, &before);
    if (error == 0 && scan_check(buf_span(&before), &railgun__logd_disks__descriptor, NULL) == 0) {
        buf_append(&list, buf_span(&before)); /* a damaged list begins again */
    }
    bool is_complete = note(&list, catalog, watch);
    if (!span_equal(buf_span(&list), buf_span(&before))) {
        error = small_file_save(data_dir, FILE_NAME, buf_span(&list));
    }
    if (error != 0) {
        log_warn("the list of logd's disks cannot be written",
                 "file=%s/%s error=%s action=\"tried again when a daemon connects\"", data_dir,
                 FILE_NAME, err_name(error));
    }
    if (watch->has_disk) {
        pb_append_varint(&list, LOGD_DISKS__INCOMPLETE, !is_complete);
        (void) SCAN_UNPACK(buf_span(&list), railgun__logd_disks, &disks); /* it was checked */
    }
    return disks;
}
