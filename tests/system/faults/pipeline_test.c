/* A pipeline of transactions on four nodes while its streams move, and after a forced repair. The
 * storms of partition_test.c run the same pipeline under failing links, daemons and disks. */
#include "tests/lib/test.h"
#include "tests/system/lib/pipeline.h"

enum { PAUSE_MS = 100 };

#define RUN(cluster, ...)                                                                          \
    ck_assert_msg(cluster_shell((cluster), 0, "set -e -o pipefail; " __VA_ARGS__) == 0,            \
                  "%.1500s %.1500s", buf_text(&(cluster)->said.out),                               \
                  buf_text(&(cluster)->said.err))

TEST_WITHIN(a_pipeline_stores_each_output_once_while_its_streams_move, 240)
{
    static const char *const streams[] = {"paid", "raw", "final", "split"};
    static const char *const nodes[] = {"4,2,1", "2,3,4", "3,4,1", "4,1,3"};
    struct cluster cluster;
    cluster_open_healthy(&cluster, 4);
    struct pipeline *pipeline = pipeline_start(&cluster, 1, PAUSE_MS);
    for (int i = 0; i < 4; i++) {
        RUN(&cluster, "$A stream move %s --to %s", streams[i], nodes[i]);
        pipeline_kill_worker(pipeline, 0);
        if (i % 2 == 1) {
            cluster_kill(&cluster, i, "logd-0");
        }
        pipeline_wait_for_progress(pipeline, 0);
    }
    cluster_wait_ok(&cluster, 0);
    pipeline_finish(&pipeline);
    cluster_close(&cluster);
}

TEST_WITHIN(a_pipeline_goes_on_exactly_once_after_its_streams_were_repaired, 240)
{
    struct cluster cluster;
    cluster_open_healthy(&cluster, 3);
    struct pipeline *pipeline = pipeline_start(&cluster, 1, PAUSE_MS);
    cluster_kill(&cluster, 0, "frontd-0");
    pipeline_wait_for_progress(pipeline, 0);
    pipeline_finish(&pipeline);
    RUN(&cluster, "$A stream verify --all"); /* the survivor has everything */
    for (int i = 1; i < 3; i++) {
        cluster_down(&cluster, i);
    }
    for (int i = 1; i < 3; i++) {
        cluster_wipe_disk(&cluster, i, "data/logd");
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), 0);
    }
    RUN(&cluster, "$A stream repair --all --accept-loss");
    pipeline = pipeline_start(&cluster, 2, PAUSE_MS);
    pipeline_kill_worker(pipeline, 0);
    cluster_wait_ok(&cluster, 0);
    cluster_kill(&cluster, 0, "logd-0");
    pipeline_wait_for_progress(pipeline, 0);
    pipeline_finish(&pipeline);
    cluster_close(&cluster);
}
