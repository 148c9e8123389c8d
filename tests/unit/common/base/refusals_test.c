/* refusals: every error has a row, and limits of the server wait. */
#include "common/base/refusals.h"

#include "common/base/causes.h"
#include "common/base/err.h"

#include "tests/lib/test.h"

TEST(every_error_has_a_row_in_the_table_of_refusals)
{
    size_t count = 0;
    const struct err_info *list = err_list(&count);
    for (size_t i = 0; i < count; i++) {
        enum refusal refusal = refusal_of(-list[i].number, span_of(""));
        ck_assert_msg(refusal != REFUSAL_UNKNOWN, "refusals.c has no row for %s", list[i].name);
        if (list[i].class_ == ERR_CLASS_RETRY || list[i].class_ == ERR_CLASS_UNSURE) {
            ck_assert_msg(refusal == REFUSAL_WAITS, "%s may pass, so it must wait", list[i].name);
        }
    }
}

TEST(a_quota_waits_unless_it_is_the_streams_own_limit)
{
    ck_assert_int_eq(refusal_of(ERR_QUOTA, span_of("memory.keys: no memory")), REFUSAL_WAITS);
    ck_assert_int_eq(refusal_of(ERR_QUOTA, span_of(PHRASE_FULL_OF_RECORDS)), REFUSAL_OWN_LIMIT);
    ck_assert_int_eq(refusal_of(ERR_QUOTA, span_of(PHRASE_FULL_OF_BYTES)), REFUSAL_OWN_LIMIT);
    ck_assert_int_eq(refusal_of(ERR_TOO_LARGE, span_of(PHRASE_FULL_OF_BYTES)), REFUSAL_FAILS);
}
