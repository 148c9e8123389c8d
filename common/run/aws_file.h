/* aws_file: reads the two files of the tools of AWS, ~/.aws/credentials and ~/.aws/config, by the
 * rules of these tools:
 * - A line that begins with # or ; is a comment, and so is what follows [SECTION].
 * - A setting is NAME = VALUE or NAME: VALUE. Its name may have capitals.
 * - Lines that are indented further than a setting belong to it.
 * - [DEFAULT] has settings for all sections.
 * It also accepts a byte order mark, and sections that occur twice but do not disagree.
 * inih and GKeyFile have other rules for indentation, and inih cuts long names of sections. */
#ifndef COMMON_RUN_AWS_FILE_H
#define COMMON_RUN_AWS_FILE_H

#include "common/base/buf.h"
#include "common/base/span.h"

enum aws_file_kind { AWS_CREDENTIALS, AWS_CONFIG };

/* Zeroed is an empty file. */
struct aws_file {
    enum aws_file_kind kind;
    struct buf path;
    struct buf text;
    unsigned bad_line; /* the first line that is not UTF-8; 0: none */
};

/* Read the file that AWS_SHARED_CREDENTIALS_FILE or AWS_CONFIG_FILE names, or else the one in
 * ~/.aws. A missing file is empty. Returns 0, or an error with its reason in `problem`. Release the
 * file in any case. */
int aws_file_load(struct aws_file *self, enum aws_file_kind kind, struct buf *problem);
/* Also erases the text. */
void aws_file_release(struct aws_file *self);

struct aws_query {
    const char *type;    /* of the section in the config file: "profile" or "services" */
    struct span section; /* its name */
    const char *parent;  /* the setting that it is nested in; NULL: none */
    const char *name;
};
struct aws_value {
    struct span text; /* borrowed from the file; empty: it is not set */
    unsigned line;
};
/* Returns 0, or ERR_BAD_FORMAT with file, line and cause in `problem`, but never with a value. */
int aws_file_get(struct aws_file *self, const struct aws_query *query, struct aws_value *ret_value,
                 struct buf *problem);

/* The value of an environment variable without spaces around it; empty if it is not set. */
struct span aws_variable(const char *name);
/* The profile that the environment names; empty if it names none, which means "default". */
struct span aws_profile_named(void);
struct span aws_profile(void);

#endif
