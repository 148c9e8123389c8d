/* newer_routes: see the header. Must never remove a binding: a client may have made it here. */
#include "adminctl/repair/newer_routes.h"

#include "common/base/err.h"
#include "common/gateways/amqp_binding.h"
#include "common/wire/catalog.view.h"
#include "common/wire/scan.h"

#include "adminctl/base/namespaces.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/long_bindings.h"
#include "adminctl/store/cmd_restore.h"

/* A connection to one namespace after the other. */
struct visit {
    struct ctl *ctl;
    struct ctl inside;
    struct buf namespace_; /* empty: not connected */
};

static void leave(struct visit *self)
{
    if (self->namespace_.size != 0) {
        namespaces_leave(self->ctl, &self->inside);
    }
    buf_release(&self->namespace_);
}

static int enter(struct visit *self, const char *namespace_)
{
    if (span_is(buf_span(&self->namespace_), namespace_)) {
        return 0;
    }
    leave(self);
    buf_append_text(&self->namespace_, namespace_);
    return restore_enter(self->ctl, buf_text(&self->namespace_), &self->inside);
}

/* Fill `all` with the bindings of both sides. Returns whether this cluster lacks some. */
static bool join_bindings(const char *kind, const char *name, const char *own, const char *saved,
                          struct buf *all)
{
    buf_set(all, span_or_empty(saved));
    if (amqp_bindings_add(all, span_or_empty(own))) {
        ctl_note("%s '%s' keeps bindings that the store's newer catalogue lacks", kind, name);
    }
    buf_set(all, span_or_empty(own));
    bool lacks = amqp_bindings_add(all, span_or_empty(saved));
    if (lacks) {
        ctl_note("%s '%s' gets further bindings from the store", kind, name);
    }
    return lacks;
}

static int take_exchange(struct ctl *inside, const Railgun__CatalogExchange *saved)
{
    LOCAL_MESSAGE(Railgun__EnsureOk, found);
    LOCAL_MESSAGE(Railgun__DescribeOk, described);
    LOCAL_BUF(bindings);
    const char *what = STR_FORMAT(320, "take exchange '%.255s' from the store", saved->name);
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
                               .name = saved->name,
                               WITH(version, saved->version),
                               .exchange = saved->spec};
    Railgun__Describe describe = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                                  .name = saved->name};
    int result = long_bindings_ensure(inside, &request, what, &found);
    if (result != 0 || found->result == RAILGUN__ENSURE_OK__RESULT__CREATED) {
        return result;
    }
    result = ASK(inside, &describe, what, &described);
    if (result != 0 || described->exchange == NULL || described->exchange->spec == NULL) {
        return result;
    }
    const Railgun__ExchangeSpec *own = described->exchange->spec;
    bool is_later = saved->version > found->version;
    bool differs = saved->version == found->version &&
                   strcmp(or_empty(own->gateway), or_empty(saved->spec->gateway)) != 0;
    bool lacks =
        join_bindings("exchange", saved->name, own->bindings, saved->spec->bindings, &bindings);
    if (is_later || differs) {
        ctl_note("exchange '%s' gets the settings in the store's newer catalogue", saved->name);
    } else if (!lacks) {
        return 0;
    }
    Railgun__ExchangeSpec routes = {MESSAGE(exchange_spec),
                                    .gateway = differs ? saved->spec->gateway : NULL};
    Railgun__ExchangeSpec spec = is_later ? *saved->spec : routes;
    spec.bindings = lacks ? borrowed(buf_text(&bindings)) : NULL;
    request.mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY;
    request.version = is_later ? saved->version : found->version;
    request.exchange = &spec;
    return long_bindings_ensure(inside, &request, what, NULL);
}

/* A stream that is replaced gets the store's bindings anyway, and a copy has its source's. */
static int take_bindings(struct visit *visit, const struct pairing *pairing)
{
    LOCAL_BUF(bindings);
    const Railgun__CatalogStream *own = pairing_is_live(pairing) ? pairing->own->stream : NULL;
    if (own == NULL || family_is_taken(pairing->family) || own->spec->frozen != 0 ||
        or_empty(own->spec->copy_of)[0] != '\0' ||
        !join_bindings("stream", pairing->saved->path, own->spec->bindings,
                       pairing->saved->backup.spec->bindings, &bindings)) {
        return 0;
    }
    Railgun__StreamSpec spec = {MESSAGE(stream_spec), .bindings = borrowed(buf_text(&bindings))};
    Railgun__Ensure request = {MESSAGE(ensure),
                               WITH(kind, RAILGUN__KIND__KIND_STREAM),
                               WITH(mode, RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY),
                               .name = own->name,
                               WITH(version, own->version),
                               .stream = &spec};
    const char *what = STR_FORMAT(320, "take the bindings of '%.255s' from the store", own->name);
    int result = enter(visit, own->namespace_);
    return result == 0 ? long_bindings_ensure(&visit->inside, &request, what, NULL) : result;
}

int newer_routes_take(const struct left_behind *found)
{
    struct visit visit = {.ctl = found->ctl};
    int result = 0;
    if (!left_behind_has_catalogue(found)) {
        return 0;
    }
    struct span content = buf_span(&found->live.copies[0]->content);
    VIEW_EACH (catalog_exchange, each, catalog_changes_view(content).exchanges) {
        LOCAL_MESSAGE(Railgun__CatalogExchange, saved);
        if (result == 0 &&
            (SCAN_UNPACK(each.encoded, railgun__catalog_exchange, &saved) != 0 ||
             saved->namespace_ == NULL || saved->name == NULL || saved->spec == NULL)) {
            result = ctl_refuse(ERR_BAD_FORMAT, "the store's copy of an exchange is damaged");
        }
        result = result == 0 ? enter(&visit, saved->namespace_) : result;
        result = result == 0 ? take_exchange(&visit.inside, saved) : result;
    }
    for (size_t i = 0; result == 0 && i < found->live.count; i++) {
        result = take_bindings(&visit, &found->pairings[i]);
    }
    leave(&visit);
    return result;
}
