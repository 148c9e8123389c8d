/* Tests of adminctl/lines. */
#include "adminctl/records/lines.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/err.h"

#include "tests/lib/test.h"

static void give(int fd, const char *text)
{
    ck_assert_int_eq(write(fd, text, strlen(text)), (ssize_t) strlen(text));
}

static void expect(struct lines *lines, const char *text)
{
    struct span line;
    ck_assert_int_eq(lines_next(lines, &line), 1);
    ck_assert_msg(span_is(line, text), "expected '%s', got '%.*s'", text, (int) line.size,
                  (const char *) line.data);
}

static void expect_end(struct lines *lines)
{
    struct span line;
    ck_assert_int_eq(lines_next(lines, &line), 0);
    ck_assert_int_eq(lines_next(lines, &line), 0);
}

TEST(lines_that_all_end_with_a_carriage_return_are_refused)
{
    static const struct {
        const char *input, *delimiter;
        int result;
        bool is_noted;
    } cases[] = {
        {"a\rb\r", "\n", ERR_USAGE, true}, {"a\rb\r\n", "\n", 1, true}, {"a\r\nb", "\n", 1, false},
        {"a\r", "\n", 1, false},           {"a\rb\r", "\r", 1, false},  {"a\rb\r", "", 1, false},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        int ends[2];
        struct lines lines;
        struct span line;
        ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
        give(ends[1], cases[i].input);
        ck_assert_int_eq(close(ends[1]), 0);
        lines_init(&lines, ends[0]);
        lines.delimiter = span_of(cases[i].delimiter);
        ck_assert_int_eq(lines_next(&lines, &line), cases[i].result);
        ck_assert_int_eq(lines.has_lone_returns, cases[i].is_noted);
        lines_release(&lines);
        ck_assert_int_eq(close(ends[0]), 0);
    }
}

TEST(a_line_is_there_before_the_next_one_is_written)
{
    int ends[2];
    struct lines lines;
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    lines_init(&lines, ends[0]);
    give(ends[1], "one\n");
    expect(&lines, "one");
    give(ends[1], "two\nthr");
    expect(&lines, "two");
    give(ends[1], "ee\n");
    expect(&lines, "three");
    (void) close(ends[1]);
    expect_end(&lines);
    lines_release(&lines);
    (void) close(ends[0]);
}

TEST(the_last_line_needs_no_newline_and_empty_lines_count)
{
    int ends[2];
    struct lines lines;
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    lines_init(&lines, ends[0]);
    give(ends[1], "\n\nlast");
    (void) close(ends[1]);
    expect(&lines, "");
    expect(&lines, "");
    expect(&lines, "last");
    expect_end(&lines);
    lines_release(&lines);
    (void) close(ends[0]);
}

TEST(nothing_has_no_lines)
{
    int fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    struct lines lines;
    lines_init(&lines, fd);
    expect_end(&lines);
    lines_release(&lines);
    (void) close(fd);
}

TEST(lines_longer_than_a_block_come_whole)
{
    enum { LINES = 40, STEP = 7919 };
    char path[300];
    (void) snprintf(path, sizeof(path), "%s/lines", test_folder());
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    for (int i = 0; i < LINES; i++) {
        for (int j = 0; j < i * STEP; j++) {
            (void) fputc('a' + (i + j) % 26, file);
        }
        (void) fputc('\n', file);
    }
    ck_assert_int_eq(fclose(file), 0);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct lines lines;
    struct span line;
    lines_init(&lines, fd);
    for (size_t i = 0; i < LINES; i++) {
        ck_assert_int_eq(lines_next(&lines, &line), 1);
        ck_assert_uint_eq(line.size, i * STEP);
        for (size_t j = 0; j < line.size; j++) {
            ck_assert(line.data[j] == 'a' + (i + j) % 26);
        }
    }
    expect_end(&lines);
    lines_release(&lines);
    (void) close(fd);
}

TEST(a_line_without_end_is_refused)
{
    int fd = open("/dev/zero", O_RDONLY | O_CLOEXEC);
    struct lines lines;
    struct span line;
    lines_init(&lines, fd);
    ck_assert_int_eq(lines_next(&lines, &line), ERR_TOO_LARGE);
    lines_release(&lines);
    (void) close(fd);
}

TEST(a_read_error_is_not_taken_for_the_end)
{
    int fd = open(test_folder(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct lines lines;
    struct span line;
    lines_init(&lines, fd);
    ck_assert_int_eq(lines_next(&lines, &line), ERR_IO);
    lines_release(&lines);
    (void) close(fd);
}

static unsigned reads_until_stop;

static bool stops_after_reads(void)
{
    return reads_until_stop-- == 0;
}

TEST(a_line_without_end_is_not_read_after_a_stop)
{
    struct lines lines;
    lines_init(&lines, open("/dev/zero", O_RDONLY | O_CLOEXEC));
    lines.is_stopped = stops_after_reads;
    reads_until_stop = 3;
    expect_end(&lines);
    (void) close(lines.fd);
    lines_release(&lines);
}

TEST(the_lines_after_a_line_without_end_are_not_counted)
{
    struct lines lines;
    struct span line;
    uint64_t rest = 0;
    lines_init(&lines, open("/dev/zero", O_RDONLY | O_CLOEXEC));
    ck_assert_int_eq(lines_next(&lines, &line), ERR_TOO_LARGE);
    ck_assert(!lines_count_rest(&lines, &rest));
    (void) close(lines.fd);
    lines_release(&lines);
}

TEST(stopping_ends_the_wait_and_drops_an_incomplete_line)
{
    int ends[2];
    struct lines lines;
    ck_assert_int_eq(pipe(ends), 0);
    lines_init(&lines, ends[0]);
    lines.is_stopped = stops_after_reads;
    reads_until_stop = 1;
    give(ends[1], "one\nha");
    expect(&lines, "one");
    expect_end(&lines); /* although the other end of the pipe is still open */
    lines_release(&lines);
    (void) close(ends[0]);
    (void) close(ends[1]);
}

/* Returns the reading end of a pipe that contains this text and is closed for writing. */
static int pipe_with(const char *text, size_t size)
{
    int ends[2];
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    ck_assert_int_eq(write(ends[1], text, size), (ssize_t) size);
    (void) close(ends[1]);
    return ends[0];
}

TEST(lines_may_end_with_another_delimiter_of_several_bytes)
{
    struct lines lines;
    lines_init(&lines, pipe_with("one\0two\n\0", 9));
    lines.delimiter = span_make("", 1);
    expect(&lines, "one");
    expect(&lines, "two\n");
    expect_end(&lines);
    (void) close(lines.fd);
    lines_release(&lines);
    lines_init(&lines, pipe_with("a\r\nb\rc\r\n\r\n", 10));
    lines.delimiter = span_of("\r\n");
    expect(&lines, "a");
    expect(&lines, "b\rc");
    expect(&lines, "");
    expect_end(&lines);
    (void) close(lines.fd);
    lines_release(&lines);
}

TEST(a_delimiter_that_comes_in_two_pieces_is_found)
{
    int ends[2];
    struct lines lines;
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    lines_init(&lines, ends[0]);
    lines.delimiter = span_of("--");
    give(ends[1], "x--one-");
    expect(&lines, "x");
    ck_assert(!lines_is_ready(&lines));
    give(ends[1], "-two");
    expect(&lines, "one");
    (void) close(ends[1]);
    expect(&lines, "two");
    expect_end(&lines);
    (void) close(ends[0]);
    lines_release(&lines);
}

TEST(without_a_delimiter_the_whole_input_is_one_line_even_if_empty)
{
    struct lines lines;
    lines_init(&lines, pipe_with("one\ntwo\n", 8));
    lines.delimiter = (struct span){0};
    expect(&lines, "one\ntwo\n");
    expect_end(&lines);
    (void) close(lines.fd);
    lines_release(&lines);
    lines_init(&lines, pipe_with("", 0));
    lines.delimiter = (struct span){0};
    expect(&lines, "");
    expect_end(&lines);
    (void) close(lines.fd);
    lines_release(&lines);
    lines_init_text(&lines, span_of("text"));
    expect(&lines, "text");
    expect_end(&lines);
    lines_release(&lines);
}

TEST(lines_after_one_that_is_too_long_are_read_and_counted)
{
    enum { BLOCK = 1 << 20 };
    char path[300];
    static char block[BLOCK];
    struct lines lines;
    struct span line;
    uint64_t rest = 0;
    (void) snprintf(path, sizeof(path), "%s/large", test_folder());
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    (void) fputs("one\n", file);
    memset(block, 'x', sizeof(block));
    for (size_t size = 0; size <= 2 * (size_t) LINES_LINE_BYTES_MAX; size += sizeof(block)) {
        ck_assert_uint_eq(fwrite(block, 1, sizeof(block), file), sizeof(block));
    }
    (void) fputs("\nthree\nfour\nfive", file);
    ck_assert_int_eq(fclose(file), 0);
    lines_init(&lines, open(path, O_RDONLY | O_CLOEXEC));
    expect(&lines, "one");
    ck_assert_int_eq(lines_next(&lines, &line), ERR_TOO_LARGE);
    expect(&lines, "three");
    ck_assert(lines_count_rest(&lines, &rest));
    ck_assert_uint_eq(rest, 2);
    (void) close(lines.fd);
    lines_release(&lines);
}

TEST(the_rest_of_a_pipe_is_counted_only_after_its_writer_has_ended)
{
    int ends[2];
    struct lines lines;
    uint64_t rest = 0;
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    lines_init(&lines, ends[0]);
    give(ends[1], "one\ntwo\n");
    expect(&lines, "one");
    ck_assert(!lines_count_rest(&lines, &rest));
    (void) close(ends[0]);
    lines_release(&lines);
    (void) close(ends[1]);
    lines_init(&lines, pipe_with("one\ntwo\nthree", 13));
    expect(&lines, "one");
    ck_assert(lines_count_rest(&lines, &rest));
    ck_assert_uint_eq(rest, 2);
    (void) close(lines.fd);
    lines_release(&lines);
}

TEST(text_loses_its_byte_order_mark_wherever_its_bytes_are_split)
{
    static const char text[] = "\ufeffa\n\u010a\U0001F34E\nz";
    for (size_t split = 1; split < sizeof(text) - 1; split++) {
        int ends[2];
        struct lines lines;
        ck_assert_int_eq(pipe2(ends, O_CLOEXEC | O_DIRECT), 0); /* a read for each write */
        ck_assert_int_eq(write(ends[1], text, split), (ssize_t) split);
        ck_assert_int_gt(write(ends[1], text + split, sizeof(text) - 1 - split), 0);
        (void) close(ends[1]);
        lines_init(&lines, ends[0]);
        lines.is_text = true;
        expect(&lines, "a");
        expect(&lines, "\u010a\U0001F34E");
        expect(&lines, "z");
        expect_end(&lines);
        lines_release(&lines);
        (void) close(ends[0]);
    }
}

TEST(a_payload_that_begins_like_a_byte_order_mark_is_kept_and_does_not_wait)
{
    static const char *const payloads[] = {"\xff\xfe", "\xfe\xff\xdc", "\xef\xbb\xbfx", "\xff"};
    for (size_t i = 0; i < sizeof(payloads) / sizeof(payloads[0]); i++) {
        int ends[2];
        struct lines lines;
        ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
        lines_init(&lines, ends[0]);
        lines.is_stopped = stops_after_reads;
        reads_until_stop = 1;
        give(ends[1], payloads[i]);
        give(ends[1], "\n");
        expect(&lines, payloads[i]);
        lines_release(&lines);
        (void) close(ends[0]);
        (void) close(ends[1]);
    }
}
