/* exchange_info: see the header. Describes the exchange, and then goes through the lists of streams
 * and exchanges for its destinations. Must say so if it leaves destinations out. */
#include "frontd/http/dashboard/exchange_info.h"

#include "common/base/err.h"
#include "common/gateways/exchange_show.h"
#include "common/wire/client.view.h"
#include "common/wire/scan.h"

#include "frontd/http/api/change.h"

enum { STATUS_OK = 200, DESTINATIONS_MAX = 10000 };

struct survey {
    Railgun__DescribeOk *described;
    struct output *out; /* its list of destinations is open */
    bool lists_exchanges;
    size_t rows;
};

static void ask_for_page(struct web_call *call, const char *after)
{
    const struct survey *self = call->ud;
    LOCAL_BUF(body);
    LOCAL_BUF(room);
    const char *source =
        self->lists_exchanges ? NULL : exchange_show_bound_to(self->described->exchange, &room);
    web_ask(call, 0, BODY(LIST),
            VIEW_WRITE(&body, list,
                       WITH(kind, self->lists_exchanges ? RAILGUN__KIND__KIND_EXCHANGE
                                                        : RAILGUN__KIND__KIND_STREAM),
                       .after = span_or_empty(after), .routes = !self->lists_exchanges,
                       .details = self->lists_exchanges, .bound_to = span_or_empty(source)));
}

static void respond(struct web_call *call)
{
    struct survey *self = call->ud;
    struct output *out = self->out;
    self->out = NULL;
    api_respond(call, STATUS_OK, out);
}

static void take_page(struct web_call *call, const Railgun__ListOk *page)
{
    struct survey *self = call->ud;
    bool has_more = page->more && page->n_items != 0;
    for (size_t i = 0; i < page->n_items && self->rows <= DESTINATIONS_MAX; i++) {
        self->rows += exchange_show_destination(self->out, self->described->exchange,
                                                page->items[i], self->lists_exchanges);
    }
    if (self->rows > DESTINATIONS_MAX || (self->lists_exchanges && !has_more)) {
        output_end(self->out);
        output_boolean(self->out, "more", self->rows > DESTINATIONS_MAX);
        respond(call);
        return;
    }
    self->lists_exchanges |= !has_more;
    ask_for_page(call, has_more ? page->items[page->n_items - 1]->name : NULL);
}

static void take_description(struct web_call *call)
{
    struct survey *self = call->ud;
    bool wants_destinations = false;
    if (self->described->exchange == NULL) {
        web_fail(call, ERR_INTERNAL, "a daemon has sent an incomplete answer");
        return;
    }
    if (!web_param_flag(call, "destinations", &wants_destinations)) {
        return;
    }
    self->out = output_new(OUTPUT_JSON);
    output_object(self->out, NULL);
    if (exchange_show(self->out, self->described->exchange, false) && wants_destinations) {
        output_list(self->out, "destinations");
        ask_for_page(call, NULL);
    } else {
        respond(call);
    }
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct survey *self = call->ud;
    LOCAL_MESSAGE(Railgun__ListOk, page);
    if (answer->type == BODY(DESCRIBE_OK) &&
        api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__describe_ok, &self->described))) {
        take_description(call);
    } else if (answer->type == BODY(LIST_OK) &&
               api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__list_ok, &page))) {
        take_page(call, page);
    }
}

static void on_end(struct web_call *call)
{
    struct survey *self = call->ud;
    SCAN_FREE(&self->described);
    if (self->out != NULL) {
        output_discard(&self->out);
    }
}

void get_exchange_info(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_answer, .on_end = on_end};
    LOCAL_BUF(body);
    (void) web_use_state(call, &events, sizeof(struct survey)); /* it is call->ud */
    web_ask(call, 0, BODY(DESCRIBE),
            VIEW_WRITE(&body, describe, WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
                       WITH(name, span_or_empty(web_param(call, "exchange"))), .implied = true));
}
