/* Stored acknowledgements with a field of the wrong wire type are damaged: it is not skipped. */
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/group/state.h"
#include "tests/lib/test.h"

TEST(acknowledgements_with_a_field_of_the_wrong_type_are_refused)
{
    for (uint32_t number = 2; number <= ENTRY_ACKS__OF_GROUP__SEEK_FLOOR + 1; number++) {
        LOCAL_BUF(acks);
        uint64_t id = 0;
        pb_append_varint(&acks, ENTRY_ACKS__OF_GROUP__GROUP_ID, 7);
        pb_append_fixed64(&acks, number, 1); /* no field has this type */
        bool is_known = number <= ENTRY_ACKS__OF_GROUP__SEEK_FLOOR;
        int error = group_state_check_acks(buf_span(&acks), &id);
        ck_assert_int_eq(error, is_known ? ERR_BAD_FORMAT : 0);
    }
}
