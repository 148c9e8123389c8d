/* program: uses what this release has added to the library: keyed groups, filters and transactions.
 * Usage: program SERVER GROUP. Copies the first two orders of one key to `invoices`, and prints them. */
#include <railgun.h>
#include <stdio.h>

int main(int argc, char **argv)
{
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    struct rg_record order;
    if (argc != 3 || rg_connect(argv[1], NULL, &client) != RG_OK) {
        return 2;
    }
    int result = rg_consume_with(client, "orders", argv[2], &(struct rg_consume_options){.mode = RG_MODE_KEYED},
                                 "us.#", RG_CONSUME_TRANSACTIONAL, &consumer);
    for (int i = 0; i < 2 && result == RG_OK; i++) {
        result = rg_consumer_next(consumer, 60000, &order);
        if (result == RG_OK) {
            printf("%.*s\n", (int) order.payload.size, (const char *) order.payload.data);
            struct rg_message invoice = {.key = order.key, .payload = order.payload};
            struct rg_output output = {"invoices", &invoice, 1};
            result = rg_commit(consumer, &(struct rg_txn){&order.offset, 1, &output, 1});
        }
    }
    if (result != RG_OK) {
        fprintf(stderr, "%s\n", rg_last_error(client));
    }
    rg_consumer_close(&consumer);
    rg_close(&client);
    return result != RG_OK;
}
