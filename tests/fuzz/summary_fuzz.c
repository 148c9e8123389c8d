/* summary_fuzz: any bytes as the pages of a summary of keys, and as a summary from another node. A
 * summary that can be rewritten must then give each of its keys. */
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "logd/keys/shelf.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct offset_set none = {0};
    const struct kept kept = {1, SUMMARY_OFFSETS_MAX, &none};
    struct summary made = {.first = kept.first, .end = kept.end};
    struct summary given = made;
    struct summary_walk walk;
    given.pages = given.key_pages = (uint32_t) (size / SUMMARY_PAGE_BYTES + 1);
    given.content = mem_new_array(given.pages, SUMMARY_PAGE_BYTES);
    span_copy(given.content, span_make(data, size));
    INVARIANT(summary_newest(&given, span_of("key"), &kept) < kept.end);
    summary_join(&made, &given, NULL, &kept);
    for (bool has = summary_seek(&walk, &made, span_of("")); has; has = summary_next(&walk)) {
        INVARIANT(summary_may_have(&made, summary_hash(walk.key)));
        INVARIANT(summary_newest(&made, walk.key, &kept) >= summary_last_offset(&walk, &kept));
    }
    mem_free(given.content);
    mem_free(made.content);

    struct shelf shelf = {0};
    list_init(&shelf.used);
    struct shelved *item = shelved_unpack(&shelf, span_make(data, size));
    if (item != NULL) {
        shelved_free(item);
    }
    return 0;
}
