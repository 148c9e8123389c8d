/* A stream's state in the object store is joined with its entry in a copy of the catalogue. */
#include "adminctl/store/live_streams.h"
#include "common/base/mem.h"
#include "common/wire/message.h"
#include "tests/lib/test.h"

TEST(a_newer_state_without_bindings_gets_those_of_the_catalogue)
{
    char bindings[] = "users ann";
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .bindings = bindings};
    Railgun__CatalogStream listed = {MESSAGE(catalog_stream), WITH(version, 1), .spec = &spec};
    Railgun__StoreCopy list = {MESSAGE(store_copy)};
    const struct lost_entry entry = {.stream = &listed};
    struct lost_stream stream = {.path = mem_strdup("chat"),
                                 .backup = {.version = 2, .spec = MEM_NEW(Railgun__StreamSpec)}};
    *stream.backup.spec = (Railgun__StreamSpec){MESSAGE(stream_spec)};
    lost_merge(&stream, &entry, &(struct lost_copy){.list = &list});
    ck_assert_uint_eq(stream.backup.version, 2);
    ck_assert_pstr_eq(stream.backup.spec->bindings, bindings);
    lost_stream_release(&stream);
}
