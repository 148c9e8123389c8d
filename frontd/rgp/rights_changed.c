/* rights_changed: see the header. Owns nothing. */
#include "frontd/rgp/rights_changed.h"

#include "common/base/err.h"

void rights_changed(struct session *session)
{
    conn_fail(session->conn, ERR_AUTH_EXPIRED,
              "the user has other roles or rules now: connect again");
}
