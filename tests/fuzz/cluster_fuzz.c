/* cluster_fuzz: what machines say about nodes: a join token, the question to the joining port, the
 * node table and an identity. Accepted input must be the same after it was written and read again.
 * Input: a byte that selects the kind of message, then the message. */
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/mem.h"
#include "common/daemon/invitation.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/scan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void fuzz_token(struct span text)
{
    struct invitation invitation;
    struct buf written = {0};
    struct buf again = {0};
    if (invitation_read(text, &invitation) == 0) {
        invitation_write(&invitation, &written);
        INVARIANT(invitation_read(buf_span(&written), &invitation) == 0);
        invitation_write(&invitation, &again);
        INVARIANT(span_equal(buf_span(&written), buf_span(&again)));
        buf_release(&written);
        buf_release(&again);
    }
}

static void fuzz_question(struct span bytes)
{
    Railgun__ClusterJoin *join = NULL;
    struct cluster_node node;
    struct cluster_node again;
    struct buf written = {0};
    if (SCAN_UNPACK(bytes, railgun__cluster_join, &join) == 0 && join->node != NULL &&
        cluster_node_from(join->node, &node) == 0) {
        cluster_node_write(&node, &written);
        INVARIANT(cluster_node_read(buf_span(&written), &again) == 0);
        INVARIANT(cluster_node_equal(&node, &again));
        buf_release(&written);
    }
    SCAN_FREE(&join);
}

static void fuzz_table(struct span bytes)
{
    struct cluster_table *table = cluster_table_load(bytes);
    struct buf written = {0};
    struct buf again = {0};
    if (table != NULL) {
        cluster_table_write(table, true, &written);
        mem_free(table);
        table = cluster_table_load(buf_span(&written));
        INVARIANT(table != NULL);
        cluster_table_write(table, true, &again);
        INVARIANT(span_equal(buf_span(&written), buf_span(&again)));
        buf_release(&written);
        buf_release(&again);
        mem_free(table);
    }
}

static void fuzz_identity(struct span bytes)
{
    struct cluster_identity identity;
    struct cluster_identity again;
    struct buf written = {0};
    if (cluster_identity_read(bytes, &identity) == 0) {
        cluster_identity_write(&identity, &written);
        INVARIANT(cluster_identity_read(buf_span(&written), &again) == 0);
        INVARIANT(cluster_node_equal(&identity.self, &again.self));
        buf_release(&written);
    }
}

/* A copy of exactly the given size, so that a sanitizer finds reads past the end. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const choices[])(struct span) = {fuzz_token, fuzz_question, fuzz_table,
                                                   fuzz_identity};
    if (size > 0) {
        uint8_t *copy = mem_copy(data + 1, size - 1);
        choices[data[0] % 4](span_make(copy, size - 1));
        mem_free(copy);
    }
    return 0;
}
