# shellcheck shell=bash
# kafka: the other machine is this one.
# replace: node1.example.com -> localhost
