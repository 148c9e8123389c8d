/* jet_domain: the name of a JetStream domain, which is a word in the subjects of the API. */
#ifndef COMMON_GATEWAYS_JET_DOMAIN_H
#define COMMON_GATEWAYS_JET_DOMAIN_H

#include <stdbool.h>
#include <string.h>

#define JET_DOMAIN_RULE "at most 63 letters, digits, '_' and '-'"

/* An empty name stands for no domain. */
static inline bool jet_domain_is_valid(const char *name)
{
    size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-");
    return size <= 63 && name[size] == '\0';
}

#endif
