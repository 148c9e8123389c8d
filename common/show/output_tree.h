/* output_tree: what an output has collected. Only for the files of this folder. */
#ifndef COMMON_SHOW_OUTPUT_TREE_H
#define COMMON_SHOW_OUTPUT_TREE_H

#include "common/show/output.h"

enum node_type { NODE_OBJECT, NODE_LIST, NODE_TEXT, NODE_RAW };

struct node {
    enum node_type type;
    char *name;
    struct buf text;  /* NODE_TEXT: the bytes; NODE_RAW: JSON source */
    struct buf human; /* what a table shows instead; empty: `text` */
    struct node *parent;
    struct node *first;
    struct node *last;
    struct node *next;
    size_t children;
};

struct output {
    enum output_format format;
    struct node *root;
    struct node *open; /* the object or list to which fields are added; NULL: none is open */
};

#endif
