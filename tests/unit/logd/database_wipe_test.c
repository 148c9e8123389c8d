/* A wipe of logd's database counts as a save of its own, and keeps the streams. */
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"
#include "logd/recovery/database.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

struct awaited {
    struct database *database;
    uint64_t number;
};

static bool is_saved(void *ud)
{
    const struct awaited *awaited = ud;
    return database_has_saved(awaited->database, awaited->number);
}

static bool has_file_with(const char *dir, const char *name, const char *text)
{
    LOCAL_BUF(bytes);
    ck_assert_int_eq(fs_load(dir, name, 1 << 30, &bytes), 0);
    return memmem(bytes.data, bytes.size, text, strlen(text)) != NULL;
}

static void set_last_id(struct stream *stream, const char *text)
{
    buf_reset(&stream->last_id);
    for (unsigned i = 0; i < 10; i++) {
        buf_append_text(&stream->last_id, text);
    }
    stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
}

TEST(a_wipe_saves_the_streams_and_destroys_their_earlier_states)
{
    struct node node;
    node_begin(&node);
    struct database *database = node.logd->database;
    struct stream *stream = node_stream(&node, NODE_STREAM);
    const char *dir = STR_FORMAT(400, "%s/db", node.data_dir);
    set_last_id(stream, "an earlier value");
    ck_assert_int_eq(database_save_all(database), 0);
    ck_assert(has_file_with(dir, "streams.db", "earlier"));

    set_last_id(stream, "newer");
    struct awaited wipe = {database, database_wipe(database)};
    ck_assert_int_eq(database_save_all(database), 0);
    ck_assert(!is_saved(&wipe));
    node_run_until(&node, is_saved, &wipe);
    ck_assert(!has_file_with(dir, "streams.db", "earlier"));
    ck_assert(has_file_with(dir, "streams.db", "newer"));
    ck_assert(access(STR_FORMAT(400, "%s/log.0000000001", dir), F_OK) != 0);
    ck_assert(!database_has_saved(database, database_wipe(database)));
    node_end(&node);
}
