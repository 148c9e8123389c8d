/* kafka_partitioner: MurmurHash2 of 32 bits, with Kafka's seed. */
#include "common/gateways/kafka_partitioner.h"

#define SEED   UINT32_C(0x9747b28c)
#define FACTOR UINT32_C(0x5bd1e995)

uint32_t kafka_partition_of_key(struct span key, uint32_t count)
{
    const uint8_t *bytes = key.data;
    uint32_t hash = SEED ^ (uint32_t) key.size;
    uint32_t word = 0;
    for (size_t i = 0; i < key.size; i++) {
        word |= (uint32_t) bytes[i] << (i % 4 * 8);
        if (i % 4 == 3) {
            word *= FACTOR;
            hash = (hash * FACTOR) ^ ((word ^ (word >> 24)) * FACTOR);
            word = 0;
        }
    }
    if (key.size % 4 != 0) {
        hash = (hash ^ word) * FACTOR;
    }
    hash = (hash ^ (hash >> 13)) * FACTOR;
    return ((hash ^ (hash >> 15)) & INT32_MAX) % count;
}
