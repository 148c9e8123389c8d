/* output_tree: what an output has collected. Only for the files of this folder. */
#ifndef COMMON_SHOW_OUTPUT_TREE_H
#define COMMON_SHOW_OUTPUT_TREE_H

#include "common/show/output.h"

enum node_type { NODE_OBJECT, NODE_LIST, NODE_TEXT, NODE_RAW };

/* A node and its texts are in the memory of its output. */
struct node {
    enum node_type type;
    const char *name;
    struct span text;  /* NODE_TEXT: the bytes; NODE_RAW: JSON source */
    struct span human; /* what a table shows instead; empty: `text` */
    struct node *parent;
    struct node *first;
    struct node *last;
    struct node *next;
    size_t children;
};

enum { OUTPUT_COLUMNS_MAX = 24 };

/* Rows of a list that no longer need their nodes. */
struct rendered {
    size_t rows;
    struct buf bytes; /* JSON, or a table's cells without their padding */
    size_t widths[OUTPUT_COLUMNS_MAX];
    bool are_right[OUTPUT_COLUMNS_MAX];
};

struct output {
    enum output_format format;
    struct node *root;
    struct node *open; /* the object or list to which fields are added; NULL: none is open */
    struct output_block *newest;
    struct buf digits;        /* scratch */
    struct rendered rendered; /* the rows before those of `root` */
};

/* Copy a text into the output's memory. A NUL follows the copy. */
struct span output_keep(struct output *self, struct span text);

#endif
