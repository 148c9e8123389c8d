/* Where the system's authorities are looked for. tests/dist tries another distribution's place. */
#include <unistd.h>

#include "common/base/authorities.h"

#include "tests/lib/test.h"

TEST(the_authorities_that_a_library_finds_itself_are_not_replaced)
{
    ck_assert_ptr_null(authorities_instead_of("/dev/null"));
    ck_assert_ptr_null(authorities_instead_of(NULL));
}

TEST(a_library_from_another_system_gets_the_authorities_of_this_one)
{
    const char *debian = "/etc/ssl/certs/ca-certificates.crt";
    if (access(debian, R_OK) != 0) {
        test_skip("it needs Debian's ca-certificates");
        return;
    }
    ck_assert_str_eq(authorities_instead_of("/nowhere/cert.pem"), debian);
}
