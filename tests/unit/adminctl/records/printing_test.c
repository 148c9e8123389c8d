/* Tests of adminctl/printing, with a simulated reader. */
#include "adminctl/records/printing.h"

#include "tests/lib/test.h"

struct rg_reader {
    uint64_t offset;
    uint64_t readable; /* the records below this offset can be read */
    uint64_t end;
};

uint64_t rg_reader_offset(const struct rg_reader *reader)
{
    return reader->offset;
}

uint64_t rg_reader_end(const struct rg_reader *reader)
{
    return reader->end;
}

bool rg_reader_caught_up(const struct rg_reader *reader)
{
    (void) reader;
    return false;
}

int rg_reader_next(struct rg_reader *reader, uint32_t timeout_ms, struct rg_record *ret_record)
{
    (void) timeout_ms;
    *ret_record = (struct rg_record){.offset = reader->offset};
    if (reader->offset == reader->readable) {
        return RG_ERR_AGAIN;
    }
    reader->offset++;
    return 0;
}

static int print(struct rg_reader reader, uint64_t *ret_next)
{
    struct ctl ctl = {.timeout_ms = 1};
    struct printing printing = {.format = "", .count = UINT64_MAX};
    int exit_code = printing_run(&printing, &ctl, &reader);
    *ret_next = printing.next;
    return exit_code;
}

TEST(printing_ends_at_the_end_of_the_stream)
{
    uint64_t next = 0;
    ck_assert_int_eq(print((struct rg_reader){1, 5, 5}, &next), CTL_OK);
    ck_assert_uint_eq(next, 5);
}

/* For example, the object store may have lost these records. */
TEST(a_read_that_gets_no_records_does_not_end_the_stream)
{
    uint64_t next = 0;
    ck_assert_int_eq(print((struct rg_reader){1, 3, 5}, &next), CTL_UNAVAILABLE);
    ck_assert_uint_eq(next, 3);
}
