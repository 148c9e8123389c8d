/* program: uses what c2207646 has added to the library. ../80771a3/program.c calls the rest.
 *     program FOLDER      with the connection strings of the stored cluster's users
 * Exit code 1: something is wrong, and it says what. */
#include <railgun.h>

#include <stdio.h>
#include <string.h>

static int failures;

static void expect(bool is_so, const char *what)
{
    if (!is_so) {
        printf("WRONG: %s\n", what);
        failures++;
    }
}

static int connect_as(const char *folder, const char *user, struct rg_client **ret_client)
{
    char server[4096];
    snprintf(server, sizeof server, "file:%s/%s", folder, user);
    return rg_connect(server, &(struct rg_options){.connect_timeout_ms = 30000}, ret_client);
}

static void read_first_order(const char *folder, const char *user, const char *payload, uint8_t ret_id[16])
{
    struct rg_client *client = NULL;
    struct rg_reader *reader = NULL;
    struct rg_record record;
    bool is_read = connect_as(folder, user, &client) == RG_OK &&
                   rg_reader_open(client, "orders", (struct rg_start){.at = RG_START_FIRST}, &reader) == RG_OK &&
                   rg_reader_next(reader, 30000, &record) == RG_OK;
    expect(is_read && record.payload.size == strlen(payload) && memcmp(record.payload.data, payload, strlen(payload)) == 0,
           "a user reads the stream of its namespace");
    if (is_read) {
        memcpy(ret_id, rg_reader_stream_id(reader), 16);
    }
    rg_reader_close(&reader);
    rg_close(&client);
}

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    uint8_t ids[3][16] = {{0}};
    if (argc != 2) {
        return 2;
    }
    read_first_order(argv[1], "shop", "order 1", ids[0]);
    read_first_order(argv[1], "till", "order 1", ids[1]);
    read_first_order(argv[1], "ann", "move 1", ids[2]);
    expect(memcmp(ids[0], ids[1], 16) == 0 && memcmp(ids[0], ids[2], 16) != 0, "each stream has its own ID");
    expect(connect_as(argv[1], "left", &client) == RG_ERR_AUTH_FAILED, "a deleted user is refused");
    expect(connect_as(argv[1], "till", &client) == RG_OK && rg_publish(client, "orders", "x", 1, NULL) == RG_ERR_DENIED,
           "a rule limits a user");
    rg_close(&client);
    return failures != 0;
}
