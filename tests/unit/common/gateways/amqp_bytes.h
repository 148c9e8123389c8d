/* amqp_bytes: bytes of AMQP as literals, so that no test trusts the codec to write them. */
#ifndef TESTS_UNIT_COMMON_GATEWAYS_AMQP_BYTES_H
#define TESTS_UNIT_COMMON_GATEWAYS_AMQP_BYTES_H

#include "common/base/str.h"
#include "tests/lib/test.h"

#define BYTES(literal) span_make((literal), sizeof(literal) - 1)

#define ASSERT_SAME(got, wanted)                                                                   \
    ck_assert_msg(span_equal((got), (wanted)), "got %s", STR_ESCAPE(1000, (got)))

#endif
