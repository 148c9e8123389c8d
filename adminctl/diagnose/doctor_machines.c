/* doctor_machines: see the header. Changes nothing. */
#include "adminctl/diagnose/doctor_machines.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "adminctl/base/health.h"
#include "adminctl/base/node_conf.h"

enum {
    REPLICAS = 3,
    PERCENT_USABLE = 85, /* from here on, the cluster moves replicas away from a disk */
};

/* Returns false if it is not known. The first node's records may be outside its folder. */
static bool find_device(const struct disk *disk, dev_t *ret_device)
{
    LOCAL_BUF(data);
    struct stat info;
    if (disk->state.fault[0] != '\0') {
        return false;
    }
    node_conf_data_dir(disk->path, "logd", &data);
    if (stat(buf_text(&data), &info) != 0 && stat(disk->path, &info) != 0) {
        return false;
    }
    *ret_device = info.st_dev;
    return true;
}

void doctor_check_folders(struct doctor *self, const struct disks *disks)
{
    dev_t devices[DISKS_MAX] = {0};
    bool is_known[DISKS_MAX] = {0};
    for (size_t i = 0; i < disks->count; i++) {
        const struct disk *disk = &disks->items[i];
        if (disk->state.fault[0] != '\0') {
            doctor_add(self, disk->state.is_hidden ? "permission" : "disk",
                       disk->state.is_hidden ? "run this command as the user of the node"
                                             : "mount or repair it, and run adminctl up; for a new "
                                               "disk, add --replace-disk",
                       "the folder %s %s", disk->path, disk->state.fault);
        }
        is_known[i] = find_device(disk, &devices[i]);
        for (size_t other = 0; is_known[i] && other < i; other++) {
            if (is_known[other] && devices[other] == devices[i]) {
                doctor_add(self, "disk", "give each node its own disk or partition",
                           "%s and %s share a file system: each node counts all its free space",
                           disks->items[other].path, disk->path);
                break;
            }
        }
    }
}

static bool share_machine(const Railgun__ClusterNodeInfo *a, const Railgun__ClusterNodeInfo *b)
{
    return a == b || (a->machine != NULL && strcmp(a->machine, or_empty(b->machine)) == 0);
}

void doctor_check_room(struct doctor *self, const Railgun__ClusterOk *status)
{
    if (health_count_machines(status) != REPLICAS) {
        return; /* there is nothing to rebuild from, or another machine can take the replicas */
    }
    for (size_t i = 0; i < status->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = status->nodes[i];
        uint64_t room = 0;
        bool has_sibling = false;
        for (size_t k = 0; k < status->n_nodes; k++) {
            const Railgun__ClusterNodeInfo *other = status->nodes[k];
            uint64_t usable = other->disk_bytes / 100 * PERCENT_USABLE;
            if (k != i && share_machine(node, other) && usable != 0 && !other->removing) {
                has_sibling = true;
                room += usable > other->disk_used ? usable - other->disk_used : 0;
            }
        }
        if (has_sibling && room < node->disk_used) {
            doctor_add(self, "disk", "add a disk to that machine or a fourth machine, or keep less",
                       "if the disk of node %u fails, the other nodes of the machine %s lack the "
                       "room for its %s: they can take %s",
                       node->node, node->machine, BYTES_TEXT(node->disk_used), BYTES_TEXT(room));
        }
    }
}

void doctor_note_names(const Railgun__ClusterOk *status)
{
    bool is_in_pod = getenv("KUBERNETES_SERVICE_HOST") != NULL; /* each has its own address */
    for (size_t i = 0; !is_in_pod && i < status->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = status->nodes[i];
        for (size_t k = 0; node->host != NULL && k < i; k++) {
            const Railgun__ClusterNodeInfo *other = status->nodes[k];
            if (share_machine(node, other) && strcmp(node->host, or_empty(other->host)) != 0) {
                ctl_note("warning: nodes %u and %u both name the machine %s, but are at %s and %s. "
                         "Two machines with one name count as one",
                         other->node, node->node, node->machine, or_empty(other->host), node->host);
                return;
            }
        }
    }
}

void doctor_note_hosts(const Railgun__ClusterOk *status)
{
    for (size_t i = 0; i < status->n_nodes; i++) {
        const Railgun__ClusterNodeInfo *node = status->nodes[i];
        for (size_t k = 0; node->host != NULL && k < i; k++) {
            const Railgun__ClusterNodeInfo *other = status->nodes[k];
            if (strcmp(node->host, or_empty(other->host)) == 0 && !share_machine(node, other)) {
                ctl_note("warning: nodes %u and %u run on one host, %s, but count as two machines, "
                         "so a stream may have replicas on both. Give all nodes of a host the same "
                         "cluster.machine, or `up --machine`",
                         other->node, node->node, node->host);
                return;
            }
        }
    }
}
