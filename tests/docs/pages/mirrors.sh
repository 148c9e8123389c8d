# shellcheck shell=bash
# replace: east:7470 -> 127.0.0.1:7470
# replace: west:7470 -> 127.0.0.1:7471

# setup
small_nodes
start 1
start 2
at() { export RAILGUN_SERVER="unix:$PWD/$1/run/clients-0.sock"; }
at run
fill orders.eu
for name in a b c; do adminctl stream ensure "orders.$name"; done

# before: adminctl mirror ensure east
at node2

# before: adminctl read orders.eu -n 3
eventually prints 100 adminctl read orders.eu

# before: adminctl stream freeze
at run

# before: adminctl mirror promote east
at node2

# before: adminctl user add east
[ "$(adminctl consume orders.eu -g billing -n 1)" = 11 ]
adminctl pub orders.eu 101

# before: adminctl mirror ensure west
at run

# before: adminctl stream freeze
at node2

# before: adminctl mirror promote west
at run

# before: adminctl mirror promote east --timeout
[ "$(adminctl read orders.eu)" = "$(seq 101)" ]
[ "$(adminctl consume orders.eu -g billing -n 1)" = 12 ]
at node2
eventually prints copy_of adminctl stream info orders.eu
stop 2
at run
adminctl pub orders.eu unsent
stop 1
start 2
at node2

# before: adminctl stream freeze
start 1
at run

# before: adminctl mirror delete
[ "$(grep -o '"payload":.*' unsent.jsonl | tr -d ' ')" = '"payload":"unsent"}' ]
eventually prints 'west is open' adminctl read orders.eu
at node2
