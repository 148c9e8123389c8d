/* s3_list: see the header. */
#include "tierd/store/s3_list.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/xml.h"

/* The state while one page of a list is read. */
struct listing {
    const char *root;
    const struct store_query *query;
    struct s3_page *page;
    struct buf key; /* of the current object */
    uint64_t size;
    bool is_encoded;  /* the store says that it has percent-encoded the keys */
    bool is_list;     /* the document is a ListBucketResult */
    bool has_new_key; /* the page gets beyond the last one */
    int error;
};

void s3_page_release(struct s3_page *self)
{
    buf_release(&self->last);
    buf_release(&self->token);
}

/* Visit the current object if the query wants it. Keys out of order give ERR_BAD_FORMAT. */
static int take_object(struct listing *self)
{
    const struct store_query *query = self->query;
    struct s3_page *page = self->page;
    const char *key = buf_text(&self->key);
    size_t root_size = strlen(self->root);
    int order = strcmp(key, buf_text(&page->last));
    if (key[0] == '\0' || order == 0) {
        return 0; /* some stores repeat the key after which the list begins */
    }
    if (order < 0) {
        return ERR_BAD_FORMAT;
    }
    self->has_new_key = true;
    buf_set(&page->last, span_of(key));
    if (strncmp(key, self->root, root_size) == 0 && store_name_is_valid(key + root_size) &&
        strncmp(key + root_size, query->prefix, strlen(query->prefix)) == 0 &&
        strcmp(key + root_size, query->after) > 0) {
        page->is_full = page->visited == query->limit;
        if (!page->is_full) {
            query->visit(query->ud, key + root_size, self->size);
            page->visited++;
        }
    }
    return 0;
}

/* Some stores ignore the request to percent-encode keys, and then % and + stand for themselves.
 * Others encode without saying so, which shows if they have changed the root or the slashes. */
static int take_key(struct listing *self, struct span text)
{
    buf_reset(&self->key);
    if (self->is_encoded || !span_begins_with(text, span_of(self->root)) ||
        span_find(text, '/') == text.size) {
        return s3_url_decode(&self->key, text);
    }
    buf_append(&self->key, text);
    return 0;
}

static void take_element(void *ud, const char *name, struct span text)
{
    struct listing *self = ud;
    if (self->error != 0) {
        return;
    }
    if (strcmp(name, "ListBucketResult") == 0) {
        self->is_list = true;
    } else if (strcmp(name, "IsTruncated") == 0) {
        self->page->is_cut = span_is(text, "true");
    } else if (strcmp(name, "NextContinuationToken") == 0) {
        buf_append(&self->page->token, text);
    } else if (strcmp(name, "Key") == 0) {
        self->error = take_key(self, text);
    } else if (strcmp(name, "Size") == 0) {
        self->error = str_to_u64(text, &self->size);
    } else if (strcmp(name, "Contents") == 0) {
        self->error = take_object(self);
        self->size = 0;
    }
}

int s3_list_read(struct span document, const char *root, const struct store_query *query,
                 struct s3_page *page)
{
    struct listing self = {.root = root, .query = query, .page = page};
    LOCAL_BUF(encoding);
    self.is_encoded = span_is(xml_find(document, "EncodingType", &encoding), "url");
    page->visited = 0;
    page->is_cut = false;
    page->is_full = false;
    buf_reset(&page->token);
    bool is_xml = xml_read(document, take_element, &self);
    buf_release(&self.key);
    bool is_stuck = page->is_cut && !self.has_new_key && page->token.size == 0;
    return is_xml && self.is_list && !is_stuck ? self.error : ERR_BAD_FORMAT;
}
