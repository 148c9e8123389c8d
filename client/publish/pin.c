/* pin: finds out which stream a name stands for, before anything is published that may have
 * to be repeated. Otherwise a repeated batch could be stored in another stream that has got the
 * name in the meantime. Owns one pin for each name, until the client is closed. */
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/publish/publish.h"

static void pin_answered(struct call *call)
{
    struct publish_pin *self = call->ud;
    LOCAL_MESSAGE(Railgun__ListOk, ok);
    if (call->result == 0 && call->ret_field == RAILGUN__FRAME__BODY_LIST_OK &&
        SCAN_UNPACK(call->ret_body.bytes, railgun__list_ok, &ok) == 0 && ok->n_items != 0 &&
        span_is(self->name, ok->items[0]->name)) {
        const ProtobufCBinaryData *id = &ok->items[0]->stream_id;
        stream_pin_set(&self->stream, span_make(id->data, id->len));
    }
    slice_release(&call->ret_body);
}

/* Read the stream's ID from the catalogue. A request to the stream itself would fail while logd is
 * down. */
static void pin_ask(struct rg_client *client, struct publish_pin *self)
{
    /* the list is sorted, so the name itself comes before longer names that begin with it */
    Railgun__List list = {MESSAGE(list), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                          .prefix = self->name_text, WITH(limit, 1)};
    scan_pack(&self->ask.body, &list.base);
    self->ask.field = RAILGUN__FRAME__BODY_LIST;
    self->ask.may_repeat = true;
    self->ask.on_done = pin_answered;
    self->ask.ud = self;
    call_start(client, &self->ask, client_request_deadline(client, client_now_us()));
}

struct publish_pin *publish_pin_of(struct rg_client *client, struct span name)
{
    struct hash *pins = client->pub.pins;
    struct publish_pin *self = hash_get(pins, name);
    if (self == NULL) {
        self = MEM_NEW(struct publish_pin);
        self->name_text = mem_text(name.data, name.size);
        self->name = span_make(self->name_text, name.size);
        (void) hash_put(pins, self->name, self); /* the name is new */
    }
    if (!self->stream.is_set && !self->ask.is_open) {
        buf_reset(&self->ask.body);
        pin_ask(client, self);
    }
    return self;
}

void publish_pins_release(struct rg_client *client)
{
    HASH_EACH (struct publish_pin, pin, client->pub.pins) {
        (void) hash_remove(client->pub.pins, pin->name); /* cannot fail: the pin is in the table */
        call_release(&pin->ask);
        mem_free(pin->name_text);
        mem_free(pin);
    }
    hash_destroy(&client->pub.pins);
}
