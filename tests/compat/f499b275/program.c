/* program: uses the library of the release: partitions, and the rule for crashes.
 * Usage: program SERVER GROUP. Creates the group in each partition of the topic `clicks`. */
#include <railgun.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    if (argc != 3 || rg_connect(argv[1], NULL, &client) != RG_OK) {
        return 2;
    }
    const struct rg_group_crashes crashes = {.on_crash = RG_CRASH_ISOLATE, .isolate_ms = 5000};
    struct rg_partitions topic = {0};
    int result = rg_stream_partitions(client, "clicks", &topic);
    for (size_t i = 0; result == RG_OK && i < topic.count; i++) {
        result =
            rg_group_ensure_crashes(client, topic.streams[i], argv[2], NULL, NULL, &crashes, NULL);
    }
    if (result == RG_OK) {
        printf("%zu partitions, the last is %s\n", topic.count, topic.streams[topic.count - 1]);
    } else {
        fprintf(stderr, "%s\n", rg_last_error(client));
    }
    rg_partitions_free(&topic);
    rg_close(&client);
    return result != RG_OK;
}
