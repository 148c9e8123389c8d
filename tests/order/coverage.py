"""coverage: each request of frontd/rgp/kinds.c needs an operation, or a reason to have none."""

from fnmatch import fnmatchcase
from typing import Any, cast

from rights_native import requests

from .scene import OPERATIONS

WITHOUT_OPERATION = {
    "changes nothing": """
        ping, pong, watch, verify, describe *, list *, timers GET, timers LIST, transact LIST,
        dead_letters LIST, access WHOAMI, access USERS, access CAN, access QUOTAS, cluster STATUS,
        cluster TOKENS, cluster AUTHORITIES, cluster PLAN, cluster STORE, cluster CHECK_STORE,
        cluster STORE_*, erasures""",
    "changes only its own connection": "hello, auth, credit",
    "is about ephemeral messages, which a fault may lose": "es_*, request, request_cancel, reply",
    "is always refused": "* NODE, * NAMESPACE, * CLUSTER, * CONNECTIONS, lock EXCHANGE",
    "comes only from a daemon": "group_control REPORT, cluster MIRROR_REPORT",
    "needs an object store": "cluster *SET_STORE, cluster ROTATE_KEY, cluster NOTE_RESTORE",
    "needs a lost or an old node": "cluster RECOVER, cluster REPAIR_STREAM, cluster UPGRADE",
    "would need a new cluster for each trial": "cluster REMOVE_NODE, cluster KEEP_NODE",
}


def problems() -> list[str]:
    covered = {request for operation in OPERATIONS.values() for request in operation.covers}
    patterns = [each.strip() for text in WITHOUT_OPERATION.values() for each in text.split(",")]
    return [
        f"no operation in tests/order/operations sends {request}"
        for request in sorted(requests(cast(Any, None)) - covered)  # it needs no node
        if not any(fnmatchcase(request, pattern) for pattern in patterns)
    ]
