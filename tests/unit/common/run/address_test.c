/* address: socket addresses as text. */
#include "common/run/address.h"

#include "tests/lib/test.h"

TEST(a_client_with_ipv4_looks_the_same_on_a_socket_for_both_families)
{
    static const char *const texts[][2] = {
        {"10.1.2.3", "10.1.2.3:7"}, {"::ffff:10.1.2.3", "10.1.2.3:7"}, {"fd00::3", "[fd00::3]:7"}};
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        union address address;
        socklen_t size = 0;
        char text[ADDRESS_TEXT_SIZE];
        ck_assert_int_eq(address_parse(texts[i][0], 7, &address, &size), 0);
        address_format(&address, text, sizeof(text));
        ck_assert_str_eq(text, texts[i][1]);
    }
}
