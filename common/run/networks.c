/* networks: see the header. */
#include "common/run/networks.h"

#include <arpa/inet.h>
#include <string.h>

#include "common/base/str.h"

enum { IP_BITS = 128, V4_BITS = 32 };

struct ip ip_of_v4(const void *four)
{
    struct ip ip = {0};
    memset(ip.bytes + IP_V4_AT - 2, 0xff, 2);
    memcpy(ip.bytes + IP_V4_AT, four, IP_SIZE - IP_V4_AT);
    return ip;
}

/* Read "ADDRESS" or "ADDRESS/BITS". */
static bool network_read(struct span word, struct ip *ret_ip, uint64_t *ret_bits)
{
    char text[INET6_ADDRSTRLEN];
    struct in_addr four;
    bool has_bits = memchr(word.data, '/', word.size) != NULL;
    if (str_copy(text, sizeof(text), str_take(&word, '/')) != 0) {
        return false;
    }
    bool is_v4 = inet_pton(AF_INET, text, &four) == 1;
    if (is_v4) {
        *ret_ip = ip_of_v4(&four);
    } else if (inet_pton(AF_INET6, text, ret_ip->bytes) != 1) {
        return false;
    }
    uint64_t most = is_v4 ? V4_BITS : IP_BITS;
    uint64_t bits = most;
    if (has_bits && (str_to_u64(word, &bits) != 0 || bits > most)) {
        return false;
    }
    *ret_bits = IP_BITS - most + bits;
    return true;
}

static bool next_word(const char **list, struct span *ret_word)
{
    static const char between[] = ", \t\r\n";
    *list += strspn(*list, between);
    *ret_word = span_make(*list, strcspn(*list, between));
    *list += ret_word->size;
    return ret_word->size != 0;
}

bool networks_have(const char *list, struct ip ip)
{
    struct ip network;
    uint64_t bits = 0;
    for (struct span word; next_word(&list, &word) && network_read(word, &network, &bits);) {
        size_t whole = bits / 8;
        if (memcmp(ip.bytes, network.bytes, whole) == 0 &&
            (bits % 8 == 0 || (ip.bytes[whole] ^ network.bytes[whole]) >> (8 - bits % 8) == 0)) {
            return true;
        }
    }
    return false;
}

bool networks_are_valid(const char *list)
{
    struct ip network;
    uint64_t bits = 0;
    for (struct span word; next_word(&list, &word);) {
        if (!network_read(word, &network, &bits)) {
            return false;
        }
    }
    return true;
}
