/* machines: see the header. Takes time in proportion to the number of nodes. */
#include "common/wire/machines.h"

#include "common/base/hash.h"

size_t cluster_machines(const struct cluster_table *table, uint16_t *ret_machines)
{
    uint16_t machines[CLUSTER_NODES_MAX];
    struct hash *by_name = hash_new(); /* points into `machines` */
    size_t count = 0;
    for (size_t i = 0; table != NULL && i < table->node_count; i++) {
        struct span name = span_of(table->nodes[i].machine);
        const uint16_t *known = hash_get(by_name, name);
        machines[i] = known != NULL ? *known : 0;
        if (known == NULL && name.size != 0) {
            machines[i] = (uint16_t) (i + 1);
            (void) hash_put(by_name, name, &machines[i]); /* it was not in the table */
        }
        if (ret_machines != NULL) {
            ret_machines[i] = machines[i];
        }
        count += known == NULL;
    }
    hash_destroy(&by_name);
    return count != 0 ? count : 1;
}
