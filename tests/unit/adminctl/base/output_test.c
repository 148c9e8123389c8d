/* Tests of adminctl/output: errors when output is written. */
#include "adminctl/base/output.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/err.h"

#include "common/show/items.h"
#include "common/show/output_rows.h"
#include "common/wire/message.h"
#include "tests/lib/test.h"

/* Replace standard output. Each test has its own process. */
static void write_to(int fd)
{
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(fflush(stdout), 0);
    ck_assert_int_eq(dup2(fd, STDOUT_FILENO), STDOUT_FILENO);
}

static int finish_something(void)
{
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    output_flag(out, "found", true);
    output_end(out);
    return output_finish(&out);
}

TEST(a_full_disk_is_an_error_reported_at_the_end)
{
    write_to(open("/dev/full", O_WRONLY | O_CLOEXEC));
    ck_assert_int_eq(finish_something(), ERR_IO);
    ck_assert(output_is_lost());
    ck_assert_int_eq(output_write(span_of("more")), ERR_IO);
    ck_assert_int_eq(output_close(), ENOSPC);
}

TEST(a_failed_write_of_printf_is_reported_too)
{
    write_to(open("/dev/full", O_WRONLY | O_CLOEXEC));
    (void) printf("help\n");
    ck_assert_int_eq(output_close(), ENOSPC);
}

TEST(a_closed_pipe_is_no_error)
{
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    (void) signal(SIGPIPE, SIG_IGN);
    write_to(ends[1]);
    (void) close(ends[1]);
    (void) close(ends[0]);
    ck_assert_int_eq(finish_something(), 0);
    ck_assert_int_eq(output_write(span_of("more")), ERR_CLOSED);
    ck_assert(!output_is_lost());
    ck_assert_int_eq(output_close(), 0);
}

TEST(flags_are_also_booleans_in_json)
{
    char text[100] = "";
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    write_to(ends[1]);
    ck_assert_int_eq(finish_something(), 0);
    ck_assert_int_gt(read(ends[0], text, sizeof(text) - 1), 0);
    ck_assert_str_eq(text, "{\"found\": \"yes\", \"is_found\": true}\n");
}

TEST(a_column_title_without_its_unit_keeps_its_place)
{
    char text[200] = "";
    int ends[2];
    ck_assert_int_eq(pipe(ends), 0);
    write_to(ends[1]);
    struct output *out = output_new(OUTPUT_TABLE);
    output_list(out, NULL);
    output_object(out, NULL);
    output_number_as(out, "uptime_ms", 12300, "12.3 s");
    output_number_as(out, "rss_bytes", 2048, "2.0 KiB");
    output_number(out, "delay_ms", 5);
    output_end(out);
    output_end(out);
    ck_assert_int_eq(output_finish(&out), 0);
    ck_assert_int_gt(read(ends[0], text, sizeof(text) - 1), 0);
    ck_assert_str_eq(text, "UPTIME     RSS BYTES  DELAY MS\n"
                           "   12.3 s    2.0 KiB         5\n");
}

/* If the source is gone, only the mirror has a problem. */
TEST(a_copy_that_is_far_behind_is_not_ok)
{
    for (uint64_t is_late = 0; is_late < 2; is_late++) {
        LOCAL_BUF(text);
        Railgun__StreamSpec spec = {MESSAGE(stream_spec)};
        Railgun__CopyInfo copy = {MESSAGE(copy_info), WITH(lag_ms, 60000 + is_late)};
        const Railgun__ListItem item = {MESSAGE(list_item), WITH(replicas_up, 1), .spec = &spec,
                                        .copy = &copy};
        struct output *out = output_new(OUTPUT_JSON);
        output_object(out, NULL);
        show_stream_item(out, &item);
        output_end(out);
        output_render(&out, &text);
        ck_assert_ptr_nonnull(strstr(buf_text(&text), is_late ? "\"behind\"" : "\"ok\""));
    }
}

/* Render three rows. `early` has a bit for each row after which the rows are turned into text. */
static void render_list(enum output_format format, unsigned early, struct buf *text)
{
    static const char *const notes[] = {"a", "\xc3\xa4\xff\n", "last"};
    struct output *out = output_new(format);
    output_list(out, NULL);
    for (unsigned i = 0; i < 3; i++) {
        output_object(out, NULL);
        if (i == 2) {
            output_unknown(out, "n");
        } else {
            output_number(out, "n", 1 + i * 100);
        }
        output_text(out, "the_note", span_of(notes[i]));
        output_number_as(out, "age_ms", 5, "5 ms");
        output_end(out);
        if ((early >> i & 1) != 0) {
            output_render_rows(out);
        }
    }
    output_render(&out, text);
}

TEST(rows_that_are_rendered_early_look_like_the_others)
{
    for (unsigned early = 0; early < 8; early++) {
        LOCAL_BUF(table);
        LOCAL_BUF(json);
        render_list(OUTPUT_TABLE, early, &table);
        render_list(OUTPUT_JSON, early, &json);
        ck_assert_str_eq(buf_text(&table), "  N  THE NOTE   AGE   \n"
                                           "  1  a            5 ms\n"
                                           "101  \xc3\xa4\\xff\\x0a    5 ms\n"
                                           "  -  last         5 ms\n");
        ck_assert_str_eq(
            buf_text(&json),
            "[\n  {\"n\": 1, \"the_note\": \"a\", \"age_ms\": 5},\n"
            "  {\"n\": 101, \"the_note\": \"\xc3\xa4\\ufffd\\u000a\", \"age_ms\": 5},\n"
            "  {\"n\": null, \"the_note\": \"last\", \"age_ms\": 5}\n]\n");
    }
}
