/* program: uses what this release has added to the library: tables, leases and removals.
 * Usage: program SERVER STREAM. Creates the stream, and prints what became of each step. */
#include <railgun.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    if (argc != 3 || rg_connect(argv[1], NULL, &client) != RG_OK) {
        return 2;
    }
    const char *table = argv[2];
    const struct rg_stream_keys keys = {.table = RG_YES, .per_key = 1, .tombstone_ms = 3600000};
    const struct rg_message claim = {.key = {"lock", 4}, .payload = {"ann", 3}};
    const struct rg_put_options lease = {.if_offset = RG_ABSENT, .ttl_ms = 3600000};
    uint64_t taken = 0, holder = 0, deleted = 0, removed = 0;
    bool works = rg_stream_ensure_keys(client, table, NULL, NULL, &keys, NULL) == RG_OK &&
                 rg_put(client, table, &claim, &lease, &taken) == RG_OK &&
                 rg_put(client, table, &claim, &lease, &holder) == RG_ERR_WRONG_OFFSET &&
                 rg_delete(client, table, claim.key, &(struct rg_put_options){.if_offset = taken}, &deleted) == RG_OK &&
                 rg_stream_remove(client, table, &(struct rg_remove){.key = claim.key}, &removed) == RG_OK;
    printf("taken %d, refused %d, deleted %d, removed %d\n", (int) taken, (int) holder, (int) deleted, (int) removed);
    if (!works) {
        fprintf(stderr, "%s\n", rg_last_error(client));
    }
    rg_close(&client);
    return !works;
}
