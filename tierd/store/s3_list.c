/* s3_list: see the header. */
#include "tierd/store/s3_list.h"

#include "common/base/err.h"
#include "common/base/str.h"
#include "tierd/store/s3_address.h"
#include "tierd/store/xml.h"

struct object {
    struct buf key;
    uint64_t size;
    bool has_key;
    bool was_new; /* this one, or one before it on the page */
};

void s3_page_release(struct s3_page *self)
{
    buf_release(&self->last);
    buf_release(&self->token);
}

static int finish(struct object *object, const char *root, const struct store_query *query,
                  struct s3_page *page)
{
    const char *key = buf_text(&object->key);
    size_t root_size = strlen(root);
    int order = page->last.size != 0 ? strcmp(key, buf_text(&page->last)) : 1;
    if (!object->has_key || order == 0) {
        return 0; /* some stores repeat the key after which the list begins */
    }
    if (order < 0) {
        return ERR_BAD_FORMAT;
    }
    object->was_new = true;
    buf_set(&page->last, span_of(key));
    if (strncmp(key, root, root_size) == 0 && store_name_is_valid(key + root_size) &&
        strncmp(key + root_size, query->prefix, strlen(query->prefix)) == 0 &&
        strcmp(key + root_size, query->after) > 0) {
        page->is_full = page->visited == query->limit;
        if (!page->is_full) {
            query->visit(query->ud, key + root_size, object->size);
            page->visited++;
        }
    }
    object->has_key = false;
    object->size = 0;
    return 0;
}

int s3_list_read(struct span document, const char *root, const struct store_query *query,
                 struct s3_page *page)
{
    struct xml_element element;
    struct object object = {0};
    bool is_list = false;
    int error = 0;
    int found = 0;
    page->visited = 0;
    page->is_cut = false;
    page->is_full = false;
    buf_reset(&page->token);
    while (error == 0 && (found = xml_next(&document, &element)) == 1) {
        if (span_is(element.name, "ListBucketResult")) {
            is_list = true;
        } else if (span_is(element.name, "IsTruncated")) {
            page->is_cut = span_is(element.text, "true");
        } else if (span_is(element.name, "NextContinuationToken")) {
            buf_append(&page->token, element.text);
        } else if (span_is(element.name, "Contents")) {
            error = finish(&object, root, query, page);
        } else if (span_is(element.name, "Key")) {
            buf_reset(&object.key);
            error = s3_url_decode(&object.key, element.text);
            object.has_key = true;
        } else if (span_is(element.name, "Size")) {
            error = str_to_u64(element.text, &object.size);
        }
    }
    error = error != 0 ? error : found;
    error = error != 0 ? error : finish(&object, root, query, page);
    buf_release(&object.key);
    bool is_stuck = page->is_cut && !object.was_new && page->token.size == 0;
    return is_list && !is_stuck ? error : ERR_BAD_FORMAT;
}
