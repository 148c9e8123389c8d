/* urls: see the header. Owns nothing. It finds a URL by the type of the message around it, at any
 * depth, so a new field with a GroupSpec, a StreamSpec or a Diff needs no change here. */
#include "frontd/session/urls.h"

#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/cut_url.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/session/auth.h"

/* What the enclosing messages are about. Where they do not say, it may be any group. */
struct place {
    const struct session *session;
    struct rules_wish manage;
};

static struct place place_within(struct place self, const ProtobufCMessageDescriptor *type,
                                 struct span message)
{
    if (type == &railgun__group_info__descriptor) {
        struct group_info_view info = group_info_view(message);
        self.manage.name = info.stream;
        self.manage.group = info.name;
    } else if (type == &railgun__list_item__descriptor) {
        struct list_item_view item = list_item_view(message);
        self.manage.name = item.has_name ? item.name : self.manage.name; /* a part has neither */
        self.manage.group = item.has_group ? item.group : self.manage.group;
    } else if (type == &railgun__read_state_ok__descriptor) {
        const struct catalog_stream *stream = catalog_find_stream_id(
            self.session->frontd->catalog, read_state_ok_view(message).stream_id);
        self.manage.name = stream != NULL ? stream->name : self.manage.name;
    } else if (type == &railgun__source_group__descriptor) {
        self.manage.group = source_group_view(message).name;
    }
    return self;
}

static bool is_hidden(const struct place *self, const ProtobufCMessageDescriptor *type,
                      struct span message, uint32_t number)
{
    struct span path = type == &railgun__diff__descriptor && number == DIFF__CURRENT
                           ? diff_view(message).path
                           : span_of("");
    if ((type == &railgun__mirror_spec__descriptor && number == MIRROR_SPEC__FROM) ||
        span_is(path, "mirror.from")) {
        return (self->session->who.verbs & ACCESS_OPERATE) == 0;
    }
    return ((type == &railgun__push_spec__descriptor && number == PUSH_SPEC__URL) ||
            (type == &railgun__list_item__descriptor && number == LIST_ITEM__PUSH_URL) ||
            span_is(path, "push.url")) &&
           !auth_may(self->session, &self->manage);
}

/* The type of the message in this field, or NULL. */
static const ProtobufCMessageDescriptor *type_of(const ProtobufCMessageDescriptor *outer,
                                                 uint32_t number)
{
    const ProtobufCFieldDescriptor *field = protobuf_c_message_descriptor_get_field(outer, number);
    if (outer == &railgun__list_item__descriptor && number == LIST_ITEM__PARTS) {
        return outer;
    }
    return field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : NULL;
}

static bool has_url(struct span bytes)
{
    return bytes.size != 0 && memmem(bytes.data, bytes.size, "://", 3) != NULL;
}

/* NOLINTNEXTLINE(misc-no-recursion): the server has made the message, so its depth is small */
static void append_hidden(struct place place, const ProtobufCMessageDescriptor *type,
                          struct span message, struct buf *out)
{
    struct pb_field field;
    place = place_within(place, type, message);
    for (struct span rest = message, before = rest; pb_next(&rest, &field) == 1; before = rest) {
        bool may_have_url = field.type == PB_BYTES && has_url(field.bytes);
        const ProtobufCMessageDescriptor *inner = may_have_url ? type_of(type, field.number) : NULL;
        size_t secret_size = may_have_url && is_hidden(&place, type, message, field.number)
                                 ? url_after_host(field.bytes).size
                                 : 0;
        if (inner == NULL && secret_size == 0) {
            buf_append(out, span_make(before.data, before.size - rest.size));
            continue;
        }
        size_t start = pb_begin(out, field.number);
        if (inner != NULL) {
            append_hidden(place, inner, field.bytes, out);
        } else {
            buf_append(out, span_make(field.bytes.data, field.bytes.size - secret_size));
            buf_append_text(out, CUT_URL_MARK);
        }
        pb_end(out, start);
    }
}

static bool may_have_settings(uint32_t field)
{
    return field == FRAME__DESCRIBE_OK || field == FRAME__LIST_OK || field == FRAME__ENSURE_OK ||
           field == FRAME__ENSURE_ALL_OK || field == FRAME__CONSUME_OK ||
           field == FRAME__READ_STATE_OK || field == FRAME__ERROR;
}

struct span urls_hide(const struct session *session, uint32_t field, struct span body,
                      struct buf *room)
{
    bool sees_all = (session->who.verbs & ACCESS_OPERATE) != 0 && session->who.rules == NULL;
    if (!may_have_settings(field) || sees_all || !has_url(body)) {
        return body;
    }
    const struct place anywhere = {session,
                                   {ACCESS_MANAGE, RULES_STREAM, span_of("#"), span_of("#")}};
    append_hidden(anywhere, type_of(&railgun__frame__descriptor, field), body, room);
    return buf_span(room);
}
