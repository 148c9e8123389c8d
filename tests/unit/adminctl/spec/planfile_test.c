/* planfile: what a file can contain, and what is refused with its line. */
#include "tests/lib/test.h"

#include "adminctl/spec/planfile.h"
#include "common/base/err.h"

TEST(a_plan_file_gives_streams_before_their_groups_and_exchanges)
{
    struct planfile file;
    struct buf problem = {0};
    ck_assert_int_eq(
        planfile_parse(
            span_of("streams = ( { name = \"a\"; version = 7; max_age = 1h;\n"
                    "  subjects = [ \"b\", \"a.*\" ];\n"
                    "  dedup = { mode = \"required\"; }; dedup.forever = true;\n"
                    "  groups = ( { name = \"g\"; backoff = [ \"1s\", \"2s\" ]; } ); },\n"
                    "  { name = \"b\"; max_records = 5000000000; max_bytes = 4299161600; } );\n"
                    "exchanges = ( { name = \"x\"; max_topics = 3; } );\n"),
            &file, &problem),
        0);
    ck_assert_uint_eq(file.count, 4);
    const Railgun__StreamSpec *a = (const Railgun__StreamSpec *) file.objects[0].spec;
    const Railgun__GroupSpec *g = (const Railgun__GroupSpec *) file.objects[1].spec;
    const Railgun__StreamSpec *b = (const Railgun__StreamSpec *) file.objects[2].spec;
    ck_assert_uint_eq(file.objects[0].version, 7);
    ck_assert(file.objects[0].has_version && !file.objects[1].has_version);
    ck_assert_uint_eq(a->max_age_ms, 3600000);
    ck_assert(a->dedup->forever);
    ck_assert_str_eq(a->subjects, "b a.*");
    ck_assert_str_eq(file.objects[1].name, "a");
    ck_assert_str_eq(file.objects[1].group, "g");
    ck_assert_uint_eq(file.objects[1].version, 1);
    ck_assert_uint_eq(g->n_backoff_ms, 2);
    ck_assert_uint_eq(b->max_records, UINT64_C(5000000000));
    ck_assert_uint_eq(b->max_bytes, UINT64_C(4299161600));
    ck_assert_int_eq(file.objects[3].kind, RAILGUN__KIND__KIND_EXCHANGE);
    planfile_release(&file);
    buf_release(&problem);
}

static void check_refused(const char *text, const char *reason)
{
    struct planfile file;
    struct buf problem = {0};
    ck_assert_int_eq(planfile_parse(span_of(text), &file, &problem), ERR_BAD_FORMAT);
    ck_assert_str_eq(buf_text(&problem), reason);
    buf_release(&problem);
}

TEST(a_mistake_in_a_plan_file_is_refused_with_its_line)
{
    check_refused("stream = ();", "line 1: unknown key: the file can have streams and exchanges");
    check_refused("streams = 3;", "line 1: must be a list: ( { name = ...; }, ... )");
    check_refused("streams = ( 3 );",
                  "line 1: a stream, group or exchange must be written as { name = ...; }");
    check_refused("streams = (\n{ version = 1; } );", "line 2: name: missing");
    check_refused("streams = ( { name = \"a\"; version = 0; } );",
                  "line 1: version: must be a number from 1");
    check_refused("streams = (\n{ name = \"a\";\n max_age = 30; } );",
                  "line 3: max_age: '30' has no unit: add ms, s, m, h or d");
    check_refused("streams = (\n{ name = \"a\";\n maxage = 1; } );",
                  "line 3: maxage: no such field: did you mean max_age?");
    check_refused("streams = ( { name = \"a\"; dedup = { mode = \"on\"; }; } );",
                  "line 1: dedup.mode: 'on' is not one of auto, optional, required, off");
    check_refused("exchanges = ( { name = \"a\"; groups = (); } );",
                  "line 1: groups: only streams can have groups");
    check_refused("streams = ( { name = \"a\"; dedup = { mode = { a = 1; }; }; } );",
                  "line 1: dedup.mode: must be a text, a number or a list of them");
    check_refused("  @include \"/etc/passwd\"\n",
                  "line 1: @include is not supported; write the keys into this file");
    check_refused("streams = (", "line 1: the file ends where a value is expected");
    check_refused("streams = ( { name = \"a\"; }, { name = \"b\"; }, { name = \"a\"; } );",
                  "a is in the file twice");
    check_refused(
        "streams = ( { name = \"a\"; groups = ( { name = \"g\"; }, { name = \"g\"; } ); } );",
        "a/g is in the file twice");
}

TEST(a_mistake_in_yaml_or_json_is_refused_with_its_line)
{
    check_refused("streams:\n  - name: a\n    maxage: 1s\n",
                  "line 3: maxage: no such field: did you mean max_age?");
    check_refused("{\"streams\": [\n{\"name\": \"a\",\n\"name\": \"b\"}]}",
                  "line 3: name: is given twice");
    check_refused("{\"streams\": [\n{\"name\": \"a\"}\n{}]}",
                  "line 3: did not find expected ',' or ']'");
    check_refused("streams:\n  - name: a\n    max_age:\n",
                  "line 3: a value is empty or null: leave its key out");
    check_refused("streams: &all\n  - name: a\nexchanges: *all\n",
                  "line 3: aliases are not supported: write the value here");
    check_refused("streams: []\n---\nstreams: []\n",
                  "line 3: the file must be one document with keys and values");
    check_refused("- name: a\n", "line 1: the file must be one document with keys and values");
    check_refused("streams:\n  - \"name = a; max_age\": 1s\n",
                  "line 2: a key must be a word of letters, digits, '_' and '.'");
    check_refused("{a: [[[[[[[[[[[[[[[[[", "line 1: more than 16 levels within one another");
}

TEST(a_plan_in_the_usual_language_may_have_colons)
{
    struct planfile file;
    LOCAL_BUF(problem);
    ck_assert_int_eq(planfile_parse(span_of("streams: [ { name: a; } ];"), &file, &problem), 0);
    ck_assert_str_eq(file.objects[0].name, "a");
    planfile_release(&file);
}

TEST(an_empty_plan_file_is_no_error)
{
    struct planfile file;
    struct buf problem = {0};
    ck_assert_int_eq(planfile_parse(span_of(""), &file, &problem), 0);
    ck_assert_uint_eq(file.count, 0);
    planfile_release(&file);
    buf_release(&problem);
}
