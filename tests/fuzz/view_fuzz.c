/* view_fuzz: a view must accept the same messages as scan_check. What it then writes must be, for
 * protobuf-c, the message that it has read. The input is a message; it is tried as several types. */
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/client.view.h"
#include "common/wire/log.pb-c.h"
#include "common/wire/log.view.h"
#include "common/wire/router.pb-c.h"
#include "common/wire/router.view.h"
#include "common/wire/scan.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct span pack_known_fields(struct buf *out, ProtobufCMessage *message)
{
    unsigned unknown = message->n_unknown_fields;
    message->n_unknown_fields = 0;
    scan_pack(out, message);
    message->n_unknown_fields = unknown;
    return buf_span(out);
}

/* Each list must have as many items as it announces, also in a malformed message. */
static void check_lists(const struct view_type *type, const uint8_t *view)
{
    for (uint32_t i = 0; i < type->field_count; i++) {
        struct view_list list = {0};
        struct span bytes;
        uint64_t number = 0;
        uint32_t count = 0;
        if (type->fields[i].is_repeated) {
            memcpy(&list, view + type->fields[i].value_at, sizeof(list));
        }
        while (type->fields[i].kind >= VIEW_BYTES ? view_next_bytes(&list, &bytes)
                                                  : view_next_number(&list, &number)) {
            count++;
        }
        INVARIANT(count == list.count);
    }
}

/* A view refuses a packed number of more than 64 bits, and protobuf-c cuts it. */
static bool may_have_huge_number(struct span bytes)
{
    size_t length = 0;
    for (size_t i = 0; i < bytes.size; i++) {
        if (length >= PB_VARINT_SIZE_MAX - 1 && bytes.data[i] > 1) {
            return true;
        }
        length = bytes.data[i] >= 0x80 ? length + 1 : 0;
    }
    return false;
}

static void compare(struct span bytes, const struct view_type *type,
                    const ProtobufCMessageDescriptor *descriptor)
{
    LOCAL_MESSAGE(ProtobufCMessage, original);
    LOCAL_MESSAGE(ProtobufCMessage, copy);
    LOCAL_BUF(written);
    LOCAL_BUF(expected);
    LOCAL_BUF(found);
    void *view = mem_new(type->size);
    int verdict = scan_unpack(bytes, descriptor, NULL, &original);
    INVARIANT(view_check(type, bytes, view) == verdict || verdict == ERR_TOO_LARGE ||
              (verdict == 0 && may_have_huge_number(bytes)));
    INVARIANT(view_decode(type, bytes, view) == 0 || verdict != 0);
    check_lists(type, view);
    (void) view_encode(type, &written, view);
    mem_free(view);
    if (verdict == 0) {
        INVARIANT(scan_unpack(buf_span(&written), descriptor, NULL, &copy) == 0);
        INVARIANT(
            span_equal(pack_known_fields(&expected, original), pack_known_fields(&found, copy)));
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span bytes = span_make(data, size);
    compare(bytes, &catalog_changes_view_type, &railgun__catalog_changes__descriptor);
    compare(bytes, &stream_info_view_type, &railgun__stream_info__descriptor);
    compare(bytes, &group_state_view_type, &railgun__group_state__descriptor);
    compare(bytes, &es_load_view_type, &railgun__es_load__descriptor);
    return 0;
}
