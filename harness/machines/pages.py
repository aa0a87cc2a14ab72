"""Extracts the numbered procedures from a page of the manual, and runs their commands on the nodes that each step names."""
import re
import shlex
import textwrap

from .checks import expect
from .site import PROJECT, say, until

NODE = r'(?:pg|dr|app)\d'
NODES = re.compile(rf'\b[Oo]n\s+(every\s+node|{NODE}(?:(?:,|\s+and)\s+{NODE})*)')


def read_steps(text):
    """Maps (heading, step number) to (node names, command) for each step with an `sh` block. No names means every node."""
    steps = {}
    for heading, body in re.findall(r'^#+ ([^\n]+)\n(.*?)(?=^#|\Z)', text, re.MULTILINE | re.DOTALL):
        for number, step in re.findall(r'^(\d+)\. (.*?)(?=^\S|\Z)', body, re.MULTILINE | re.DOTALL):
            if block := re.search(r'```sh\n(.*?)\n *```', step, re.DOTALL):
                nodes = NODES.search(step, 0, block.start())
                expect(nodes, f'step {number} of "{heading}" does not name a node')
                steps[heading, int(number)] = re.findall(NODE, nodes[1]), textwrap.dedent(block[1])
    expect(len(steps) == text.count('```sh\n'), 'a command is outside a numbered step, or a step has two')
    return steps


class Page:
    """A context manager that fails on exit unless every command of the page has been run or explicitly skipped."""

    def __init__(self, path, machines):
        self.path, self.machines, self.heading = path, machines, None
        self.steps = read_steps((PROJECT / 'docs' / path).read_text())
        self.pending = set(self.steps)

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        expect(error or not self.pending, f'{self.path}: these steps were not run: {sorted(self.pending)}')

    def section(self, heading):
        say(f'{self.path}: {heading}')
        self.heading = heading

    def skip(self, number):
        self.pending.remove((self.heading, number))

    def run(self, *numbers, answers=('y',), token='', options=''):
        """Runs the steps, and returns their output. `answers` are typed at the prompts, and `token` replaces TOKEN.

        `options` are appended to the command.
        """
        output = ''
        for number in numbers:
            expect((self.heading, number) in self.steps, f'{self.path}: step {number} of "{self.heading}" has no command')
            names, command = self.steps[self.heading, number]
            self.pending.discard((self.heading, number))
            by_name = {machine.name: machine for machine in self.machines}
            nodes = [machine for machine in self.machines if machine.process and not machine.name.startswith('app')]
            targets = [by_name[name] for name in names] or nodes
            typed = shlex.quote('\n'.join(answers))
            command = f"{command.replace('TOKEN', token)} {options}".rstrip()
            for machine in targets:
                output += machine.run(f'export HOME=/root; cd; exec <<< {typed}\n{command}')
        return output

    def wait_for(self, number, pattern, seconds=120, **options):
        """Repeats a step until it succeeds with output that matches the regular expression."""
        def check():
            output = self.run(number, **options)
            expect(re.search(pattern, output, re.DOTALL), f'{self.path}: step {number} does not print /{pattern}/: {output}')
            return output
        return until(check, seconds)
