# shellcheck shell=bash
# amqp: the other machine is this one. tests/gateways/amqp_test.py runs the blocks in Python.
# replace: node1.example.com -> localhost
# replace: python3 -> /usr/bin/python3

# finally
adminctl queue ls # "jobs"
