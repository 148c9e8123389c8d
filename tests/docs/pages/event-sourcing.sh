# shellcheck shell=bash
# skip: examples/shop.py -> it needs the Python library; tests/sdk/shop_example.py runs it
