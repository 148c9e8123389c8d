/* place: see the header. Owns the names of topics, until the client is closed. */
#include "client/base/place.h"

#include "common/base/mem.h"

void places_note_topic(struct rg_client *client, struct span name)
{
    client->topics = client->topics != NULL ? client->topics : hash_new();
    if (hash_get(client->topics, name) == NULL) {
        char *copy = mem_text(name.data, name.size);
        (void) hash_put(client->topics, span_of(copy), copy); /* the name is new */
    }
}

void places_release(struct rg_client *client)
{
    if (client->topics == NULL) {
        return;
    }
    HASH_EACH (char, name, client->topics) {
        (void) hash_remove(client->topics, span_of(name)); /* cannot fail: it is in the table */
        mem_free(name);
    }
    hash_destroy(&client->topics);
}

struct rg_place rg_place_of(struct rg_client *client, const char *stream, uint64_t position)
{
    struct rg_place place = {.offset = position};
    if (position <= PLACE_OFFSET_MASK || client == NULL || client->is_forked || stream == NULL) {
        return place;
    }
    client_lock(client);
    if (client->topics != NULL && hash_get(client->topics, span_of(stream)) != NULL) {
        place =
            (struct rg_place){(uint32_t) (position >> PLACE_SHIFT), position & PLACE_OFFSET_MASK};
    }
    client_unlock(client);
    return place;
}
