/* handle_info: answers with the subscriptions and counters of an exchange, for people. */
#include <stdlib.h>

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"

#include "routerd/router_private.h"

enum { INFO_GROUPS_MAX = 1000 };

int handle_read_exchange(struct span bytes, struct route_exchange_view *ret_exchange)
{
    bool is_valid = route_exchange_view_check(bytes, ret_exchange) == 0 &&
                    ret_exchange->namespace_.size <= NAME_BYTES_MAX &&
                    ret_exchange->name.size <= NAME_BYTES_MAX;
    return is_valid ? 0 : ERR_PROTOCOL;
}

static int info_compare(const void *a, const void *b)
{
    const struct group *left = *(const struct group *const *) a;
    const struct group *right = *(const struct group *const *) b;
    return span_compare(span_make(left->name, left->size), span_make(right->name, right->size));
}

static void info_put_groups(const struct exchange *exchange, struct buf *out)
{
    size_t count = exchange->groups == NULL ? 0 : hash_count(exchange->groups);
    const struct group **groups =
        count == 0 ? NULL : (const struct group **) mem_try_new_array(count, sizeof(*groups));
    if (groups == NULL) {
        return; /* no subscriptions, or no memory for the list; the numbers are sent anyway */
    }
    size_t cursor = 0;
    for (size_t i = 0; i < count; i++) {
        groups[i] = hash_next(exchange->groups, &cursor);
    }
    qsort(groups, count, sizeof(*groups), info_compare);
    for (size_t i = 0; i < count && i < INFO_GROUPS_MAX; i++) {
        VIEW_WRITE(out, exchange_info,
                   WITH_MESSAGE(groups, es_group_info,
                                WITH(name, span_make(groups[i]->name, groups[i]->size)),
                                WITH(members, groups[i]->members),
                                WITH(sticky_by_key, groups[i]->is_sticky)));
    }
    mem_free(groups);
}

int handle_info(struct router *self, const struct router_message *message)
{
    struct route_exchange_view asked;
    if (handle_read_exchange(message->meta, &asked) != 0) {
        return ERR_PROTOCOL;
    }
    const struct exchange *exchange = exchanges_find(self->exchanges, asked.namespace_, asked.name);
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, exchange_info, WITH(name, asked.name),
               WITH(subscriptions, exchange != NULL ? exchange->subscriptions : 0),
               WITH(matchers, exchange != NULL ? exchange->matchers : 0));
    if (exchange != NULL) {
        info_put_groups(exchange, &meta);
    }
    self->out.reply(self->out.ud, message->ticket, 0, buf_span(&meta));
    return 0;
}
