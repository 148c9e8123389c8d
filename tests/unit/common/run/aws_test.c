/* Tests of common/run/aws_file and aws_address: the settings of AWS mean what they mean to its
 * tools. Nothing here connects to anything. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/run/aws_address.h"
#include "common/run/credentials.h"

#include "tests/lib/test.h"
#include "tests/lib/files.h"

#define KEYS(name) "aws_access_key_id = " name "\naws_secret_access_key = a#b ;c\n"

static void save(const char *variable, struct span text)
{
    char path[500];
    (void) snprintf(path, sizeof(path), "%s/%s", test_folder(), variable);
    test_write(path, text.data, text.size);
    ck_assert_int_eq(setenv(variable, path, 1), 0);
}

static void begin(const char *credentials, const char *config)
{
    (void) test_folder(); /* it may need the environment */
    ck_assert_int_eq(clearenv(), 0);
    save("AWS_SHARED_CREDENTIALS_FILE", span_of(credentials));
    save("AWS_CONFIG_FILE", span_of(config));
}

static void expect_keys(const char *about)
{
    struct credentials found;
    struct buf problem CLOSED_BY(buf_release) = {0};
    ck_assert_msg(credentials_find(&found, &problem) == 0, "%s: %s", about, buf_text(&problem));
    ck_assert_msg(strcmp(found.access_key, "OURS") == 0, "%s: %s", about, found.access_key);
    ck_assert_str_eq(found.secret_key, "a#b ;c");
}

TEST(the_keys_of_the_profile_are_found_however_the_file_is_written)
{
    static const char *const texts[] = {
        "[default]\n" KEYS("OURS") "[prod] # the live account\n" KEYS("PROD"),
        "[prod]\n" KEYS("PROD") "[default] ; see [prod]\n" KEYS("OURS"),
        "\xef\xbb\xbf[default]\r\nAWS_Access_Key_ID:OURS\r\n\r\naws_secret_access_key=a#b ;c",
        "[default]\n  aws_access_key_id = OURS\n  # old\n  aws_secret_access_key = a#b ;c\n",
        "[default]\n" KEYS("OURS") "s3 =\n  aws_access_key_id = NESTED\n",
        "[default]\nregion = a\n[prod]\n" KEYS("PROD") "[default]\n" KEYS("OURS"),
        "[DEFAULT]\n" KEYS("ALL") "[default]\naws_access_key_id = OURS\n",
    };
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        begin(texts[i], "[default]\n" KEYS("CONFIG"));
        expect_keys(texts[i]);
    }
    begin("[default]\naws_access_key_id\u00a0=\u00a0OURS\naws_secret_access_key=a#b ;c", "");
    expect_keys("no-break spaces");
    begin("[default]\n" KEYS("OTHER"),
          "[my test]\n" KEYS("NO") "[profile 'my test']\n" KEYS("OURS"));
    ck_assert_int_eq(setenv("AWS_PROFILE", "my test", 1), 0);
    expect_keys("the config file");
}

TEST(a_file_that_is_not_clear_is_refused_with_its_line_and_without_its_keys)
{
    static const char *const wrong[][2] = {
        {KEYS("OURS"), "FILE, line 1: the file must begin with a section"},
        {"[default]\n" KEYS("OURS") "[prod\n" KEYS("PROD"), "line 4: the name of the section"},
        {"[default]\n" KEYS("OURS") "[default]\n" KEYS("PROD"), "line 5: an earlier line"},
        {"[default]\naws_access_key_id = OURS\n aws_secret_access_key = a\n",
         "line 3: it is indented"},
        {"[default]\n" KEYS("\"OURS\""), "line 2: aws_access_key_id has spaces or quotes"},
        {"[default]\n" KEYS("OURS\xfc"), "FILE, line 2: not UTF-8"},
        {"[default]\naws_access_key_id OURS\n", "line 2: write NAME = VALUE"},
    };
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct credentials found;
        struct buf problem CLOSED_BY(buf_release) = {0};
        begin(wrong[i][0], "");
        ck_assert_int_eq(credentials_find(&found, &problem), ERR_BAD_FORMAT);
        ck_assert_msg(strstr(buf_text(&problem), wrong[i][1]) != NULL, "%s", buf_text(&problem));
        ck_assert_ptr_null(strstr(buf_text(&problem), "OURS"));
    }
}

static void expect_address(const char *typed, const char *complete)
{
    struct buf out CLOSED_BY(buf_release) = {0};
    struct buf sources CLOSED_BY(buf_release) = {0};
    struct buf problem CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(aws_address_complete(typed, true, &out, &sources, &problem), 0);
    ck_assert_str_eq(buf_text(&out), complete);
    ck_assert_int_eq(sources.size != 0, strcmp(typed, complete) != 0);
}

TEST(an_address_gets_what_it_lacks_from_the_first_source)
{
    begin("", "");
    expect_address("s3://b/p", "s3://b/p");
    begin("", "[default]\nregion=r1\nendpoint_url = http://e1\n");
    expect_address("s3://b/p", "s3://b/p?endpoint=http://e1&region=r1");
    begin("",
          "[default]\nregion=r1\nendpoint_url = http://e1\nservices = own\n"
          "s3 =\n  addressing_style = virtual\n"
          "[services own]\nsqs =\n  endpoint_url = http://no\ns3 =\n  endpoint_url = http://e2\n");
    expect_address("s3://b", "s3://b?endpoint=http://e2&region=r1&addressing=virtual");
    ck_assert_int_eq(setenv("AWS_ENDPOINT_URL", "http://e3", 1), 0);
    ck_assert_int_eq(setenv("AWS_DEFAULT_REGION", "r2&x=y", 1), 0);
    expect_address("s3://b?addressing=path",
                   "s3://b?addressing=path&endpoint=http://e3&region=r2%26x%3Dy");
    save("AWS_CONFIG_FILE", span_of(""));
    ck_assert_int_eq(setenv("AWS_ENDPOINT_URL_S3", "http://e4\r", 1), 0);
    ck_assert_int_eq(setenv("AWS_REGION", "r3", 1), 0);
    expect_address("s3://b", "s3://b?endpoint=http://e4&region=r3");
    expect_address("s3://b?region=r&endpoint=http://e", "s3://b?region=r&endpoint=http://e");
    ck_assert_int_eq(setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "True", 1), 0);
    expect_address("s3://b", "s3://b?region=r3");
}

TEST(an_address_that_works_is_not_spoilt_by_the_files)
{
    begin("", "[default]\ns3 =\n  addressing_style = virtual\n");
    expect_address("s3://b?endpoint=http://127.0.0.1:1", "s3://b?endpoint=http://127.0.0.1:1");
    ck_assert_int_eq(setenv("AWS_CONFIG_FILE", test_folder(), 1), 0); /* cannot be read */
    expect_address("s3://b", "s3://b");
}

TEST(a_config_file_in_utf16_is_not_passed_over)
{
    LOCAL_BUF(out);
    LOCAL_BUF(sources);
    LOCAL_BUF(problem);
    begin("", "");
    save("AWS_CONFIG_FILE", span_make("\xff\xfe[\0x\0]\0", 8));
    ck_assert_int_eq(aws_address_complete("s3://b", true, &out, &sources, &problem),
                     ERR_BAD_FORMAT);
    ck_assert_ptr_nonnull(strstr(buf_text(&problem), "AWS_CONFIG_FILE, line 1: not UTF-8"));
}
