/* authorities: where this system keeps the certificates that it trusts. OpenSSL and libcurl know only
 * the place of the distribution that built them, but `make dist` takes them to others. */
#ifndef COMMON_BASE_AUTHORITIES_H
#define COMMON_BASE_AUTHORITIES_H

/* The system's file, or NULL if it has none. */
const char *authorities_of_system(void);
/* The file to use instead of a library's own. NULL if that one exists, or if no other does. */
const char *authorities_instead_of(const char *built_in);

#endif
