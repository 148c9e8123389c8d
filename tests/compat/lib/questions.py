"""questions: asks a cluster the commands of a file questions.NAME, and compares the answers with expected/NAME."""
import hashlib
import json
import os
import re
import shlex
import sys
from typing import Any

import answers
from nodes import KIT, Cluster

# What depends on the node that leads, and on the work in the background.
VOLATILE = {'bytes', 'leader', 'replicas', 'shipped', 'epoch', 'last_record', 'frontds', 'routerds'}


def stable(value: object) -> Any:
    if isinstance(value, list):
        return [stable(item) for item in value]
    if isinstance(value, dict):
        return {key: stable(item) for key, item in value.items() if key not in VOLATILE}
    return value


def shape(value: object) -> Any:
    if isinstance(value, list):
        return [shape(item) for item in value[:1]]
    if isinstance(value, dict):
        return {key: shape(item) for key, item in value.items()}
    return 'number' if type(value) in (int, float) else type(value).__name__


def titles(table: str) -> dict[int, str]:
    line = re.search(r'^[A-Z][A-Z_ ]*  [A-Z_ ]*$', table, re.M)
    return dict(enumerate(re.split('  +', line[0].strip()))) if line else {}


def answer(cluster: Cluster, adminctl: str, number: int, question: str, only_shape: bool) -> tuple[str, int]:
    words = shlex.split(question.replace('\\', '\\\\'))
    form = words.pop(0) if words[0] in ('sha256', 'sorted', 'columns') else None
    target, variables = ['--dir', cluster.dir(number)], {}
    if words[0] == 'as':
        target, variables, words = [], {'RAILGUN_SERVER': cluster.connection_string(words[1])}, words[2:]
    output = 'table' if '-f' in words or form == 'columns' else 'json'
    done = cluster.call([adminctl, *target, '-o', output, *words], **variables)
    values = answers.parse(done.stdout) if output == 'json' else None
    if form == 'sha256':
        text = 'sha256 ' + hashlib.sha256(done.stdout.encode()).hexdigest()
    elif form == 'sorted':
        text = ' '.join(sorted(done.stdout.split()))
    elif form == 'columns':
        text = json.dumps(titles(done.stdout))
    elif values is None:
        text = done.stdout
    else:
        text = '\n'.join(map(json.dumps, shape(values) if only_shape else stable(values)))
    return text, done.returncode


def listed(name: str) -> list[str]:
    with open(f'{KIT}/questions.{name}') as file:
        return [line.strip() for line in file if line.strip() and not line.startswith('#')]


def ask(cluster: Cluster, name: str, programs: str, number: int = 1,
        write: bool = False) -> tuple[int, int]:
    """Ask node `number` with the adminctl in `programs`. Returns the number of right answers, and of wrong ones."""
    asked = listed(name)
    expected = f'{KIT}/expected/{name}'
    now = expected if write else os.path.join(cluster.folder, name + '.now')
    with open(now, 'w') as file:
        for question in asked:
            text, code = answer(cluster, programs + '/adminctl', number, question,
                                name == 'scripts')
            file.write(f'$ {question}\n{text}\nexit {code}\n')
    verdict = cluster.call([sys.executable, answers.__file__, 'same', expected, now]).stdout.splitlines()
    for line in verdict[:-1]:
        print(line)
    right = int(verdict[-1].split()[0])
    return right, len({*asked}) - right
