# shellcheck shell=bash
# setup
small_nodes
start 1

# finally
eventually prints frontd-2 adminctl status # the frontds connect a moment later
