/* s3_parts: addresses, signatures and lists, without a server. */
#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/run/address.h"
#include "tests/lib/test.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/s3_exchange.h"
#include "tierd/store/s3_list.h"
#include "tierd/store/s3_sign.h"
#include "tierd/store/xml.h"

/* --- signatures: the examples that AWS publishes --- */

static void check_signature(const char *query, const char *expected)
{
    enum { DAY_S = 1369353600 }; /* 2013-05-24 */
    struct buf headers CLOSED_BY(buf_release) = {0};
    char hash[S3_HASH_SIZE];
    const struct credentials credentials = {
        .access_key = "AKIAIOSFODNN7EXAMPLE",
        .secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
    };
    s3_hash((struct span){0}, hash);
    const struct s3_request request = {.method = "GET",
                                       .host = "examplebucket.s3.amazonaws.com",
                                       .path = "/",
                                       .query = query,
                                       .hash = hash,
                                       .md5 = ""};
    s3_sign(&request, &credentials, "us-east-1", DAY_S, &headers);
    ck_assert_ptr_nonnull(strstr(buf_text(&headers), "x-amz-date: 20130524T000000Z\n"));
    ck_assert_msg(strstr(buf_text(&headers), expected) != NULL, "%s", buf_text(&headers));
}

TEST(signatures_are_those_of_the_published_examples)
{
    check_signature("lifecycle=",
                    "Signature=fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543\n");
    check_signature("max-keys=2&prefix=J",
                    "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7\n");
}

/* --- addresses --- */

static void check_place(const char *text, const char *host, const char *path)
{
    struct s3_address address;
    struct buf problem CLOSED_BY(buf_release) = {0};
    struct buf found CLOSED_BY(buf_release) = {0};
    ck_assert_msg(s3_address_parse(text, &address, &problem) == 0, "%s", buf_text(&problem));
    s3_address_host(&address, address.region[0] != '\0' ? address.region : "R", &found);
    ck_assert_str_eq(buf_text(&found), host);
    buf_reset(&found);
    s3_address_path(&address, "s/1.rgc", &found);
    ck_assert_str_eq(buf_text(&found), path);
}

TEST(an_address_leads_to_its_host_and_path)
{
    check_place("s3://data", "data.s3.R.amazonaws.com", "/s/1.rgc");
    check_place("s3://data/a/b/?region=eu-west-1", "data.s3.eu-west-1.amazonaws.com",
                "/a/b/s/1.rgc");
    check_place("s3://data?region=cn-north-1", "data.s3.cn-north-1.amazonaws.com.cn", "/s/1.rgc");
    check_place("s3://My_Data/a", "s3.R.amazonaws.com", "/My_Data/a/s/1.rgc");
    check_place("s3://my.data/a", "s3.R.amazonaws.com", "/my.data/a/s/1.rgc");
    check_place("s3://data/a?endpoint=http://minio:9000", "minio:9000", "/data/a/s/1.rgc");
    check_place("s3://data?endpoint=https%3A%2F%2Fs3.example.org/&ca_file=/ca.pem",
                "s3.example.org", "/data/s/1.rgc");
    /* HTTP clients leave out the usual port, and the signature must have what they send */
    check_place("s3://data?endpoint=https://minio:443", "minio", "/data/s/1.rgc");
    check_place("s3://data?endpoint=http://minio:80/", "minio", "/data/s/1.rgc");
    check_place("s3://data?endpoint=http://minio:443", "minio:443", "/data/s/1.rgc");
    check_place("s3://data?endpoint=https://minio:8443", "minio:8443", "/data/s/1.rgc");
}

TEST(a_wrong_address_is_refused_with_the_remedy)
{
    static const char *const wrong[][2] = {
        {"http://minio:9000/data", "write s3://BUCKET/PREFIX"},
        {"s3:/data", "write s3://BUCKET/PREFIX"},
        {"s3://", "invalid bucket"},
        {"s3:///data", "invalid bucket"},
        {"s3://data/a b", "invalid prefix"},
        {"s3://data/a//b", "invalid prefix"},
        {"s3://data?endpoint=minio:9000", "write http://HOST:PORT"},
        {"s3://data?endpoint=http://user@minio", "write http://HOST:PORT"},
        {"s3://data?endpoit=http://minio", "the options are endpoint, region, addressing and"},
        {"s3://data?region=%zz", "write % as %25"},
        {"s3://data?region=a.b", "eu-central-1"},
        {"s3://data?ca_file=ca.pem", "the whole path"},
    };
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct s3_address address;
        struct buf problem CLOSED_BY(buf_release) = {0};
        ck_assert_int_eq(s3_address_parse(wrong[i][0], &address, &problem), ERR_BAD_CONFIG);
        ck_assert_msg(strstr(buf_text(&problem), wrong[i][1]) != NULL, "%s: %s", wrong[i][0],
                      buf_text(&problem));
    }
}

/* Only looks at addresses: nothing is sent. */
TEST(link_local_addresses_are_forbidden)
{
    static const struct {
        const char *text;
        bool is_forbidden;
    } cases[] = {{"169.254.10.20", true}, {"fe80::1", true},      {"::ffff:169.254.10.20", true},
                 {"127.0.0.1", false},    {"169.253.0.1", false}, {"::1", false}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        union address address;
        socklen_t size;
        ck_assert_int_eq(address_parse(cases[i].text, 1, &address, &size), 0);
        ck_assert_msg(s3_address_is_forbidden(&address.any) == cases[i].is_forbidden, "%s",
                      cases[i].text);
    }
}

/* --- answers --- */

static void add_name(void *ud, const char *name, uint64_t size)
{
    buf_printf(ud, "%s=%u ", name, (unsigned) size);
}

static int read_list(const char *document, struct buf *names, struct s3_page *page)
{
    const struct store_query query = {"s/", "s/1", 2, add_name, names, STORE_CLEANS_NOTHING};
    return s3_list_read(span_of(document), "root/", &query, page);
}

#define LIST(content)   "<ListBucketResult>" content "</ListBucketResult>"
#define ITEM(key, size) "<Contents><Key>" key "</Key><Size>" size "</Size></Contents>"

TEST(a_list_has_only_valid_names_after_the_one_given)
{
    struct buf names CLOSED_BY(buf_release) = {0};
    struct s3_page page = {0};
    ck_assert_int_eq(read_list("<?xml version=\"1.0\"?><!-- x --><ListBucketResult xmlns='y'>"
                               "<Prefix/><IsTruncated>true</IsTruncated>" ITEM("other", "1")
                                   ITEM("root%2Fs%2F1", "2") ITEM("root/s/2", "3")
                                       ITEM("root/s/2%20x", "4") ITEM("root/s/3", "5")
                                           ITEM("root/s/4", "6") "</ListBucketResult>",
                               &names, &page),
                     0);
    ck_assert_str_eq(buf_text(&names), "s/2=3 s/3=5 ");
    ck_assert(page.is_cut);
    ck_assert_str_eq(buf_text(&page.last), "root/s/4");
    s3_page_release(&page);
}

TEST(a_key_that_is_repeated_counts_once)
{
    struct buf names CLOSED_BY(buf_release) = {0};
    struct s3_page page = {0};
    buf_append_text(&page.last, "root/s/2");
    ck_assert_int_eq(read_list("<ListBucketResult>" ITEM("root/s/2", "1") ITEM("root/s/3", "2")
                                   ITEM("root/s/3", "2") "</ListBucketResult>",
                               &names, &page),
                     0);
    ck_assert_str_eq(buf_text(&names), "s/3=2 ");
    s3_page_release(&page);
}

TEST(entities_and_cdata_are_decoded)
{
    LOCAL_BUF(names);
    struct s3_page page = {0};
    static const char list[] = "\ufeff" LIST(ITEM(
        "root&#47;<![CDATA[s/2]]>", "3") "<NextContinuationToken>a&amp;b</NextContinuationToken>");
    ck_assert_int_eq(read_list(list, &names, &page), 0);
    ck_assert_str_eq(buf_text(&names), "s/2=3 ");
    ck_assert_str_eq(buf_text(&page.token), "a&b");
    s3_page_release(&page);
}

TEST(keys_are_percent_decoded_only_if_the_store_has_encoded_them)
{
    static const char *const cases[][2] = {
        {LIST(ITEM("root/s/2", "3") ITEM("root/s/2%FJK%", "1")), "root/s/2%FJK%"},
        {LIST(ITEM("root/s/2", "3") ITEM("root/s/2*", "1") ITEM("root/s/2+", "1")), "root/s/2+"},
        {LIST(ITEM("root/s/2", "3") ITEM("root/s/2+%25", "1") "<EncodingType>url</EncodingType>"),
         "root/s/2 %"},
        {LIST(ITEM("root%2Fs%2F2", "3")), "root/s/2"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        LOCAL_BUF(names);
        struct s3_page page = {0};
        ck_assert_int_eq(read_list(cases[i][0], &names, &page), 0);
        ck_assert_str_eq(buf_text(&names), "s/2=3 ");
        ck_assert_str_eq(buf_text(&page.last), cases[i][1]);
        s3_page_release(&page);
    }
}

TEST(an_error_page_becomes_one_line_without_the_secret)
{
    static const char *const pages[][2] = {
        {"", ""},
        {"<Error><Code>No</Code><Message>a &lt;b&gt;\n c</Message></Error>", ", No (a <b> c)"},
        {"<Error><Code>No</Code><Message>bad token123</Message><Cut", ", No (bad)"},
        {"<html><hr><h1>Bad Gateway</h1>f\xfcr token123", " (Bad Gateway f?r)"},
    };
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++) {
        LOCAL_BUF(line);
        xml_append_error(&line, span_of(pages[i][0]), span_of("token123"));
        ck_assert_str_eq(buf_text(&line), pages[i][1]);
    }
}

TEST(damaged_lists_are_refused)
{
    static const char *const wrong[] = {
        "",
        "<html><body>Welcome</body></html>",
        "<ListBucketResult",
        "<ListBucketResult><",
        "<ListBucketResult>" ITEM("a", "1"),
        LIST(ITEM("b", "1") ITEM("a", "1")),
        "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
        LIST(ITEM("a", "-1")),
        LIST(ITEM("%a", "1")),
    };
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct buf names CLOSED_BY(buf_release) = {0};
        struct s3_page page = {0};
        ck_assert_msg(read_list(wrong[i], &names, &page) == ERR_BAD_FORMAT, "%s", wrong[i]);
        s3_page_release(&page);
    }
}
