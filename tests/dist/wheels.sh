#!/bin/bash
# wheels: installs the wheels with pip and with uv, and runs a user's test.
set -euo pipefail
[ -z "$(command -v cc)" ]
cp wheel_test.py ~
cd
offline=(--quiet --no-index --find-links /src --find-links /src/others)
python3 -m venv venv
venv/bin/pip install "${offline[@]}" railgun-server railgun-client pytest kafka-python uv
venv/bin/adminctl --version
venv/bin/pytest -q wheel_test.py
venv/bin/uvx "${offline[@]}" --from /src/railgun_server-*.whl adminctl --version
venv/bin/uvx "${offline[@]}" --with railgun-server,railgun-client,kafka-python pytest -q wheel_test.py
[ -z "$(find /tmp -maxdepth 1 -name 'railgun*')" ]
