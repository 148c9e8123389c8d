/* store_fuzz: what an object store answers, and the address that an operator types. Whatever comes,
 * visited names are valid, in order and within the limit. Input: a byte that selects the kind of
 * text, then the text. */
#include <string.h>

#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/text.h"
#include "common/run/credentials.h"
#include "tierd/store/role_source.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/s3_list.h"
#include "tierd/store/xml.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { LIMIT = 3 };

struct visited {
    size_t count;
    struct buf last;
};

static void visit(void *ud, const char *name, uint64_t size)
{
    struct visited *visited = ud;
    (void) size;
    INVARIANT(store_name_is_valid(name));
    INVARIANT(strncmp(name, "s/", 2) == 0 && strcmp(name, "s/1") > 0);
    INVARIANT(strcmp(name, buf_text(&visited->last)) > 0);
    buf_reset(&visited->last);
    buf_append_text(&visited->last, name);
    visited->count++;
}

static void fuzz_list(struct span text)
{
    struct visited visited = {0};
    struct s3_page page = {0};
    const struct store_query query = {"s/", "s/1", LIMIT, visit, &visited, STORE_CLEANS_NOTHING};
    (void) s3_list_read(text, "root/", &query, &page); /* most texts are no list */
    INVARIANT(visited.count <= LIMIT && visited.count == page.visited);
    s3_page_release(&page);
    buf_release(&visited.last);
}

static void fuzz_answer(struct span text)
{
    LOCAL_BUF(said);
    INVARIANT(xml_find(text, "Code", &said).size <= text.size);
    buf_reset(&said);
    xml_append_error(&said, text, span_of("secret"));
    INVARIANT(said.size < 500 && strstr(buf_text(&said), "secret") == NULL);
    for (enum role_kind kind = ROLE_STS; kind <= ROLE_AGENT; kind++) {
        struct role_keys keys = {0};
        if (role_keys_read(kind, text, &keys) == 0) {
            INVARIANT(keys.expiry_s != 0 && keys.credentials.secret_key[0] != '\0');
            INVARIANT(strpbrk(keys.credentials.session_token, "\r\n") == NULL);
        }
    }
}

static void fuzz_address(struct span text)
{
    struct s3_address address;
    struct buf problem = {0};
    struct buf out = {0};
    char *copy = mem_text(text.data, text.size);
    int error = s3_address_parse(copy, &address, &problem);
    INVARIANT((error == 0) == (problem.size == 0));
    if (error == 0) {
        s3_address_host(&address, "region", &out);
        s3_address_path(&address, "name", &out);
        INVARIANT(memchr(out.data, ' ', out.size) == NULL &&
                  memchr(out.data, '\n', out.size) == NULL);
    }
    mem_free(copy);
    buf_release(&out);
    buf_release(&problem);
}

static void fuzz_credentials(struct span text)
{
    struct credentials credentials;
    struct aws_file file = {.kind = text.size % 2 == 0 ? AWS_CREDENTIALS : AWS_CONFIG};
    struct aws_value value;
    struct buf problem = {0};
    file.bad_line = text_decode(text, &file.text);
    if (credentials_read(&file, &credentials, &problem) == 0) {
        INVARIANT(credentials.access_key[0] != '\0' && credentials.secret_key[0] != '\0');
    }
    const struct aws_query nested = {"services", span_of("a"), "s3", "endpoint_url"};
    INVARIANT(aws_file_get(&file, &nested, &value, &problem) == 0 || problem.size != 0);
    aws_file_release(&file);
    buf_release(&problem);
}

/* A copy of exactly the given size, so that a sanitizer finds reads past the end. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const choices[])(struct span) = {fuzz_list, fuzz_answer, fuzz_address,
                                                   fuzz_credentials};
    if (size > 0) {
        uint8_t *copy = mem_copy(data + 1, size - 1);
        choices[data[0] % 4](span_make(copy, size - 1));
        mem_free(copy);
    }
    return 0;
}
