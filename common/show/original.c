/* original: see the header. Must never give two groups the same name. */
#include "common/show/original.h"

#include <ctype.h>

#include "common/base/foreign_name.h"
#include "common/base/json.h"
#include "common/base/name.h"
#include "common/show/output_tree.h"

bool original_of_group(struct span group, struct buf *name)
{
    LOCAL_BUF(again);
    foreign_name_decode(name, group);
    for (size_t i = 0; i < name->size; i++) {
        if (iscntrl(name->data[i])) {
            return false;
        }
    }
    foreign_name_encode(&again, buf_span(name));
    return name->size != 0 && name_check(buf_span(name)) != NULL && utf8_is_valid(buf_span(name)) &&
           span_equal(buf_span(&again), group);
}

void original_put_group(struct output *out, const char *group)
{
    LOCAL_BUF(name);
    if (original_of_group(span_or_empty(group), &name)) {
        output_json_text(out, "original_name", buf_span(&name));
    }
}

void original_replace_groups(struct output *out)
{
    struct node *row = out->root;
    row = row != NULL && row->type == NODE_LIST ? row->first : row;
    for (; row != NULL; row = row->next) {
        for (struct node *field = row->first; field != NULL; field = field->next) {
            LOCAL_BUF(name);
            if (strcmp(or_empty(field->name), "group") == 0 &&
                original_of_group(field->text, &name)) {
                field->text = output_keep(out, buf_span(&name));
            }
        }
    }
}
