/* head: encodes and decodes the head of each message. Everything it reads comes from outside and is
 * checked before use. */
#include "common/bus/head.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/bus/bus.h"
#include "common/wire/daemon.view.h"

enum { BUS_STATUS_LOWEST = -9999 };

void bus_head_write(const struct bus_head *head, uint8_t out[BUS_HEAD_SIZE])
{
    out[0] = BUS_VERSION;
    out[1] = (uint8_t) head->kind;
    bytes_put_u16(out + 2, head->type);
    bytes_put_u32(out + 4, (uint32_t) head->status);
    bytes_put_u32(out + 8, head->meta_size);
    bytes_put_u32(out + 12, head->time);
    bytes_put_u64(out + 16, head->session);
    bytes_put_u64(out + 24, head->correlation);
    bytes_put_u64(out + 32, head->subject);
    bytes_put_u64(out + 40, head->credit_bytes);
    bytes_put_u64(out + 48, head->credit_messages);
    bytes_put_u64(out + 56, head->body_size);
}

int bus_head_read(struct span frame, struct bus_head *ret_head)
{
    const uint8_t *at = frame.data;
    struct bus_head head = {0};

    if (frame.size < BUS_HEAD_SIZE) {
        return ERR_PROTOCOL;
    }
    if (at[0] != BUS_VERSION) {
        return ERR_VERSION;
    }
    if (at[1] < BUS_KIND_HELLO || at[1] >= BUS_KIND_COUNT) {
        return ERR_PROTOCOL;
    }
    head.kind = (enum bus_kind) at[1];
    head.type = bytes_get_u16(at + 2);
    head.status = (int32_t) bytes_get_u32(at + 4);
    head.meta_size = bytes_get_u32(at + 8);
    head.time = bytes_get_u32(at + 12);
    head.session = bytes_get_u64(at + 16);
    head.correlation = bytes_get_u64(at + 24);
    head.subject = bytes_get_u64(at + 32);
    head.credit_bytes = bytes_get_u64(at + 40);
    head.credit_messages = bytes_get_u64(at + 48);
    head.body_size = bytes_get_u64(at + 56);
    if (head.status > 0 || head.status < BUS_STATUS_LOWEST) {
        return ERR_PROTOCOL;
    }
    *ret_head = head;
    return 0;
}

/* --- bundles --- */

bool bus_kind_is_bundled(enum bus_kind kind)
{
    return kind == BUS_KIND_REQUEST || kind == BUS_KIND_REPLY || kind == BUS_KIND_EVENT;
}

int bus_bundle_next(struct span *rest, struct bus_head *ret_head, struct span *ret_meta,
                    struct span *ret_body)
{
    struct bus_head head;
    if (bus_head_read(*rest, &head) != 0 || !bus_kind_is_bundled(head.kind)) {
        return ERR_PROTOCOL;
    }
    size_t room = rest->size - BUS_HEAD_SIZE;
    if (head.meta_size > room || head.body_size > room - head.meta_size) {
        return ERR_PROTOCOL;
    }
    *ret_head = head;
    *ret_meta = span_make(rest->data + BUS_HEAD_SIZE, head.meta_size);
    *ret_body = span_make(ret_meta->data + ret_meta->size, (size_t) head.body_size);
    *rest = span_make(ret_body->data + ret_body->size, room - ret_meta->size - ret_body->size);
    return 0;
}

/* --- hello --- */

void bus_hello_write(const struct bus_hello *hello, struct buf *out)
{
    VIEW_WRITE(out, bus_hello, WITH(epoch, hello->epoch), WITH(window_bytes, hello->window_bytes),
               WITH(window_messages, hello->window_messages),
               WITH(message_bytes_max, hello->message_bytes_max),
               .cluster = uuid_is_nil(&hello->cluster) ? span_of("") : uuid_span(&hello->cluster),
               WITH(name, span_of(hello->name)), .node = hello->node, .level = hello->level,
               .version = span_of(hello->version));
}

/* The version is only shown, so one that is too long or cannot be printed is left out. */
static void hello_take_version(struct bus_hello *hello, struct span version)
{
    for (size_t i = 0; i < version.size; i++) {
        if (version.data[i] <= ' ' || version.data[i] > '~') {
            return;
        }
    }
    if (str_copy(hello->version, sizeof(hello->version), version) != 0) {
        hello->version[0] = '\0';
    }
}

int bus_hello_read(struct span meta, struct bus_hello *ret_hello)
{
    struct bus_hello_view view;
    if (bus_hello_view_check(meta, &view) != 0 || view.epoch == 0 || view.window_bytes == 0 ||
        view.window_messages == 0 || view.message_bytes_max == 0 || view.node > UINT32_MAX ||
        view.level > UINT32_MAX) {
        return ERR_PROTOCOL;
    }
    struct bus_hello hello = {.epoch = view.epoch,
                              .window_bytes = view.window_bytes,
                              .window_messages = view.window_messages,
                              .message_bytes_max = view.message_bytes_max,
                              .node = (uint32_t) view.node,
                              .level = (uint32_t) view.level};
    if (bus_name_check(view.name) != 0 ||
        str_copy(hello.name, sizeof(hello.name), view.name) != 0 ||
        (view.has_cluster && uuid_from_bytes(view.cluster, &hello.cluster) != 0)) {
        return ERR_PROTOCOL;
    }
    hello_take_version(&hello, view.version);
    *ret_hello = hello;
    return 0;
}

int bus_name_check(struct span name)
{
    if (name.size == 0 || name.size > BUS_NAME_MAX) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < name.size; i++) {
        if (!name_byte_is_allowed(name.data[i])) {
            return ERR_BAD_FORMAT;
        }
    }
    return 0;
}
