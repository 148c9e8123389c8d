/* seeds: see the header. A wiped disk must never found a second cluster: so every seed has to
 * answer, be empty and see the same nodes before one of them founds a cluster. */
#include "raftd/join/seeds.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/base/str.h"

/* --- the setting --- */

/* "HOST", "HOST:PORT", "[IPv6]:PORT", "IPv6" or "srv:NAME". */
static int seed_read(struct span text, uint16_t port, struct seed *ret_seed)
{
    static const char service[] = "srv:";
    size_t prefix = sizeof(service) - 1;
    if (text.size > prefix && memcmp(text.data, service, prefix) == 0) {
        ret_seed->port = 0;
        return str_copy(ret_seed->host, sizeof(ret_seed->host), span_after(text, prefix)) == 0
                   ? 0
                   : ERR_BAD_FORMAT;
    }
    struct span host = text;
    struct span number = {0};
    uint64_t value = port;
    const uint8_t *colon = memrchr(text.data, ':', text.size);
    const uint8_t *end = memchr(text.data, ']', text.size);
    if (text.data[0] == '[') {
        if (end == NULL) {
            return ERR_BAD_FORMAT;
        }
        host = span_make(text.data + 1, (size_t) (end - text.data) - 1);
        number = span_make(end + 1, (size_t) (text.data + text.size - end) - 1);
    } else if (colon != NULL && memchr(text.data, ':', text.size) == colon) {
        host = span_make(text.data, (size_t) (colon - text.data));
        number = span_make(colon, text.size - host.size);
    }
    if (number.size != 0 &&
        (number.data[0] != ':' || str_to_u64(span_after(number, 1), &value) != 0)) {
        return ERR_BAD_FORMAT;
    }
    /* the joining port is a little higher */
    if (host.size == 0 || value == 0 || value > UINT16_MAX - CLUSTER_PORTS ||
        str_copy(ret_seed->host, sizeof(ret_seed->host), host) != 0) {
        return ERR_BAD_FORMAT;
    }
    ret_seed->port = (uint16_t) value;
    return 0;
}

int seeds_read(const char *text, uint16_t port, struct seeds *ret_seeds)
{
    static const char between[] = ", \t\r\n";
    struct seeds seeds = {0};
    text += strspn(text, between);
    while (*text != '\0') {
        size_t size = strcspn(text, between);
        if (seeds.count == SEEDS_MAX || seed_read(span_make((const uint8_t *) text, size), port,
                                                  &seeds.items[seeds.count]) != 0) {
            return ERR_BAD_FORMAT;
        }
        seeds.count++;
        text += size;
        text += strspn(text, between);
    }
    *ret_seeds = seeds;
    return 0;
}

/* --- deciding --- */

static int compare_keys(const void *a, const void *b)
{
    return memcmp(a, b, CLUSTER_KEY_SIZE);
}

static bool is_same_view(const struct seeds_seen *a, const struct seeds_seen *b)
{
    return a->count == b->count && memcmp(a->keys, b->keys, a->count * CLUSTER_KEY_SIZE) == 0;
}

static void add_key(struct seeds_seen *view, const uint8_t key[CLUSTER_KEY_SIZE])
{
    for (size_t i = 0; i < view->count; i++) {
        if (memcmp(view->keys[i], key, CLUSTER_KEY_SIZE) == 0) {
            return; /* two seeds can name the same node */
        }
    }
    memcpy(view->keys[view->count++], key, CLUSTER_KEY_SIZE);
}

void seeds_see(const struct seeds *self, const uint8_t own[CLUSTER_KEY_SIZE],
               struct seeds_seen *ret_view)
{
    *ret_view = (struct seeds_seen){0};
    add_key(ret_view, own);
    for (size_t i = 0; i < self->count; i++) {
        const struct seed *seed = &self->items[i];
        if (seed->problem[0] == '\0' && uuid_is_nil(&seed->cluster)) {
            add_key(ret_view, seed->public_key);
        }
    }
    qsort(ret_view->keys, ret_view->count, CLUSTER_KEY_SIZE, compare_keys);
}

/* Returns a seed that is in a cluster, or NULL. If another seed is in a different cluster,
 * *ret_other is that seed, otherwise NULL. */
static const struct seed *find_member(const struct seeds *self, const struct seed **ret_other)
{
    const struct seed *member = NULL;
    *ret_other = NULL;
    for (size_t i = 0; i < self->count; i++) {
        const struct seed *seed = &self->items[i];
        if (seed->problem[0] != '\0' || uuid_is_nil(&seed->cluster)) {
            continue;
        }
        if (member == NULL) {
            member = seed;
        } else if (!uuid_equal(&seed->cluster, &member->cluster)) {
            *ret_other = seed;
        }
    }
    return member;
}

/* Append "HOST:PORT (why)" for a node that this one waits for. */
static void wait_for(struct buf *reason, const struct seed *seed, const char *why)
{
    buf_printf(reason, "%s%s", reason->size != 0 ? ", " : "waiting for ", seed->host);
    if (seed->port != 0) {
        buf_printf(reason, ":%u", (unsigned) seed->port);
    }
    buf_printf(reason, " (%s)", why);
}

enum seeds_advice seeds_advise(const struct seeds *self, const uint8_t own[CLUSTER_KEY_SIZE],
                               size_t expect, struct buf *reason)
{
    struct seeds_seen view;
    const struct seed *other = NULL;
    const struct seed *member = find_member(self, &other);
    if (other != NULL) {
        buf_printf(reason, "%s:%u and %s:%u are in different clusters: remove one from the seeds",
                   member->host, (unsigned) member->port, other->host, (unsigned) other->port);
        return SEEDS_WAIT;
    }
    if (member != NULL) {
        return SEEDS_JOIN;
    }
    seeds_see(self, own, &view);
    for (size_t i = 0; i < self->count; i++) {
        const struct seed *seed = &self->items[i];
        if (seed->problem[0] != '\0') {
            wait_for(reason, seed, seed->problem);
        } else if (memcmp(seed->public_key, own, CLUSTER_KEY_SIZE) == 0) {
            continue; /* this seed is the node itself */
        } else if (!is_same_view(&seed->sees, &view)) {
            wait_for(reason, seed, "does not see the same nodes yet");
        } else if (memcmp(seed->public_key, view.keys[0], CLUSTER_KEY_SIZE) == 0) {
            wait_for(reason, seed, "founds the cluster when all are there");
        }
    }
    if (view.count < expect) {
        buf_printf(reason, "%s%zu of %zu nodes (cluster.expect) are there",
                   reason->size != 0 ? "; " : "", view.count, expect);
    }
    return reason->size == 0 ? SEEDS_FOUND : SEEDS_WAIT;
}

enum seeds_advice seeds_advise_return(struct seeds *self, const struct uuid *cluster,
                                      const char *signs, struct buf *reason)
{
    const struct seed *other = NULL;
    for (size_t i = 0; i < self->count && !uuid_is_nil(cluster); i++) {
        struct seed *seed = &self->items[i];
        if (!uuid_is_nil(&seed->cluster) && !uuid_equal(&seed->cluster, cluster)) {
            (void) snprintf(seed->problem, sizeof(seed->problem), "is in another cluster, %s",
                            UUID_TEXT(&seed->cluster)); /* the text fits */
            seed->cluster = (struct uuid){0};
        }
    }
    if (find_member(self, &other) != NULL) {
        static const uint8_t no_key[CLUSTER_KEY_SIZE]; /* it matters only if all seeds are empty */
        return seeds_advise(self, no_key, 0, reason);
    }
    LOCAL_BUF(missing);
    for (size_t i = 0; i < self->count; i++) {
        const struct seed *seed = &self->items[i];
        wait_for(&missing, seed, seed->problem[0] != '\0' ? seed->problem : "has no data");
    }
    buf_printf(reason,
               "this node has no data, and founds no second cluster. Only if all nodes are lost, "
               "remove %s, and restart it%s%s",
               signs, missing.size != 0 ? "; " : "", buf_text(&missing));
    return SEEDS_WAIT;
}

static size_t count_members(const struct seeds *self, const struct uuid *cluster)
{
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++) {
        count += self->items[i].problem[0] == '\0' && uuid_equal(&self->items[i].cluster, cluster);
    }
    return count;
}

bool seeds_judge_member(const struct seeds *self, const struct uuid *own, const struct uuid *wanted,
                        struct buf *problem)
{
    const struct seed *rival = NULL;
    size_t most = 0;
    if (!uuid_is_nil(wanted) && !uuid_equal(own, wanted)) {
        buf_printf(problem, "this node is in cluster %s, but cluster.id is %s", UUID_TEXT(own),
                   UUID_TEXT(wanted));
        return true;
    }
    for (size_t i = 0; i < self->count; i++) {
        const struct seed *seed = &self->items[i];
        if (!uuid_is_nil(&seed->cluster) && !uuid_equal(&seed->cluster, own) &&
            count_members(self, &seed->cluster) > most) {
            rival = seed;
            most = count_members(self, &seed->cluster);
        }
    }
    if (rival == NULL) {
        return false;
    }
    buf_printf(problem, "this node is in cluster %s, but its seed %s:%u is in another cluster, %s",
               UUID_TEXT(own), rival->host, (unsigned) rival->port, UUID_TEXT(&rival->cluster));
    return uuid_is_nil(wanted) && most >= count_members(self, own);
}
