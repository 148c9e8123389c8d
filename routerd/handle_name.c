/* handle_name: RouteClaim, RouteRelease and RouteResolve: the names of response streams. */

#include "routerd/router_private.h"

static bool name_make_room(struct router *self)
{
    unsigned i = 0;
    while (i < self->frontd_count && !names_reap(self->names, i)) {
        i++;
    }
    return i < self->frontd_count;
}

static void name_claim(struct router *self, const struct frontd *frontd,
                       const struct route_claim_view *asked, uint64_t ticket)
{
    struct name_owner owner = {frontd->instance, asked->request};
    int result =
        names_claim(self->names, asked->namespace_, asked->name, &owner, frontd->generation);
    if (result == ERR_QUOTA && name_make_room(self)) {
        result =
            names_claim(self->names, asked->namespace_, asked->name, &owner, frontd->generation);
    }
    self->out.reply(self->out.ud, ticket, result, (struct span){0});
}

static void name_resolve(struct router *self, const struct route_claim_view *asked, uint64_t ticket)
{
    struct name_owner owner;
    LOCAL_BUF(meta);
    int result = names_resolve(self->names, asked->namespace_, asked->name, &owner);
    if (result == 0) {
        VIEW_WRITE(&meta, route_resolve_ok,
                   WITH(frontd, numbers_name(&self->numbers, owner.frontd)),
                   WITH(request, owner.request));
    }
    self->out.reply(self->out.ud, ticket, result, buf_span(&meta));
}

int handle_name(struct router *self, struct frontd *frontd, const struct router_message *message)
{
    struct route_claim_view asked; /* RouteRelease and RouteResolve have its fields */
    if (route_claim_view_read(message->meta, &asked) != 0 ||
        asked.namespace_.size > NAME_BYTES_MAX || asked.name.size == 0 ||
        asked.name.size > NAME_BYTES_MAX) {
        return ERR_PROTOCOL;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_ROUTE_CLAIM) {
        name_claim(self, frontd, &asked, message->ticket);
    } else if (message->type == RAILGUN__BUS_TYPE__BUS_ROUTE_RESOLVE) {
        name_resolve(self, &asked, message->ticket);
    } else {
        struct name_owner owner = {frontd->instance, asked.request};
        names_release(self->names, asked.namespace_, asked.name, &owner);
    }
    return 0;
}
