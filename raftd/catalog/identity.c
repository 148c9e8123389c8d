/* identity: see the header. Owns the two files. Never overwrites an existing file with other
 * content. */
#include "raftd/catalog/identity.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/small_file.h"

enum { IDENTITY_FILE_MAX = 64 };

static const char IDENTITY_CLUSTER_FILE[] = "cluster-id";
static const char IDENTITY_NODE_FILE[] = "node-id";

/* Read the file without its newline. *ret_found: does it exist? */
static int identity_read_file(const char *dir, const char *name, struct buf *out, bool *ret_found)
{
    buf_reset(out);
    int error = small_file_load(dir, name, out);
    if (error == ERR_NOT_FOUND) {
        *ret_found = false;
        return 0;
    }
    while (error == 0 && out->size > 0 && out->data[out->size - 1] == '\n') {
        out->size--;
    }
    *ret_found = error == 0;
    return error;
}

int identity_read(const char *data_dir, struct identity *ret_identity, struct buf *problem)
{
    struct identity identity = {0};
    LOCAL_BUF(content);
    const char *name = IDENTITY_CLUSTER_FILE;
    int error = identity_read_file(data_dir, name, &content, &identity.has_cluster);
    if (error == 0 && identity.has_cluster) {
        error = uuid_parse(buf_span(&content), &identity.cluster);
    }
    if (error == 0) {
        name = IDENTITY_NODE_FILE;
        error = identity_read_file(data_dir, name, &content, &identity.has_node);
    }
    if (error == 0 && identity.has_node) {
        error = str_to_u64(buf_span(&content), &identity.node);
        error = error == 0 && identity.node == 0 ? ERR_BAD_FORMAT : error;
    }
    if (error != 0) {
        buf_printf(problem, "%s/%s: %s", data_dir, name,
                   error == ERR_BAD_FORMAT ? "unexpected content" : err_reason(error));
    } else {
        *ret_identity = identity;
    }
    return error;
}

int identity_write(const char *data_dir, const struct uuid *cluster, uint64_t node)
{
    char text[IDENTITY_FILE_MAX];
    (void) snprintf(text, sizeof(text), "%s\n", UUID_TEXT(cluster));
    int error = small_file_save(data_dir, IDENTITY_CLUSTER_FILE, span_of(text));
    if (error == 0) {
        (void) snprintf(text, sizeof(text), "%" PRIu64 "\n", node);
        error = small_file_save(data_dir, IDENTITY_NODE_FILE, span_of(text));
    }
    return error;
}

int identity_check(const struct identity *self, const struct uuid *cluster, uint64_t node,
                   struct buf *problem)
{
    if (self->has_cluster && !uuid_equal(&self->cluster, cluster)) {
        buf_printf(problem, "%s says %s but the log in journal/ belongs to %s",
                   IDENTITY_CLUSTER_FILE, UUID_TEXT(&self->cluster), UUID_TEXT(cluster));
        return ERR_WRONG_CLUSTER;
    }
    if (self->has_node && self->node != node) {
        buf_printf(problem, "%s says %" PRIu64 " but the log in journal/ belongs to node %" PRIu64,
                   IDENTITY_NODE_FILE, self->node, node);
        return ERR_WRONG_CLUSTER;
    }
    return 0;
}
