/* handle_info: answers with the subscriptions and counters of an exchange, for people. */
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "routerd/router_private.h"

enum { INFO_GROUPS_MAX = 1000, NAME_BYTES_MAX = 255 };

int handle_read_exchange(struct span bytes, struct span *ret_namespace, struct span *ret_name)
{
    struct span namespace_ = {0};
    struct span name = {0};
    int result = PB_READ(bytes, PB_TO(ROUTE_EXCHANGE__NAMESPACE, &namespace_),
                         PB_TO(ROUTE_EXCHANGE__NAME, &name));
    if (result < 0 || namespace_.size > NAME_BYTES_MAX || name.size > NAME_BYTES_MAX ||
        !pb_is_text(namespace_) || !pb_is_text(name)) {
        return ERR_PROTOCOL;
    }
    *ret_namespace = namespace_;
    *ret_name = name;
    return 0;
}

static int info_compare(const void *a, const void *b)
{
    const struct group *left = *(const struct group *const *) a;
    const struct group *right = *(const struct group *const *) b;
    size_t size = left->size < right->size ? left->size : right->size;
    int order = memcmp(left->name, right->name, size);
    return order != 0 ? order : (int) left->size - (int) right->size;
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
        groups[i] = (const struct group *) hash_next(exchange->groups, &cursor);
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
    struct span namespace_;
    struct span name;
    int result = handle_read_exchange(message->meta, &namespace_, &name);
    if (result < 0) {
        return result;
    }
    const struct exchange *exchange = exchanges_find(self->exchanges, namespace_, name);
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, exchange_info, WITH(name, name),
               WITH(subscriptions, exchange != NULL ? exchange->subscriptions : 0),
               WITH(matchers, exchange != NULL ? exchange->matchers : 0));
    if (exchange != NULL) {
        info_put_groups(exchange, &meta);
    }
    self->out.reply(self->out.ud, message->ticket, 0, buf_span(&meta));
    return 0;
}
