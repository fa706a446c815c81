"""Other processes on a file, which run what a test sends them."""

import ast
import subprocess
import sys

PROGRAM = """
import ast, os, sys, orrerydb
con = orrerydb.connect(sys.argv[1], **ast.literal_eval(sys.argv[2]))
print(None, flush=True)
for line in sys.stdin:
    try:
        print(repr(eval(line)), flush=True)
    except orrerydb.Error as error:
        print(repr(error.sqlstate), flush=True)
"""


class Worker:
    def __init__(self, path, **options):
        arguments = [sys.executable, "-c", PROGRAM, str(path), repr({"autocommit": True, **options})]
        self.process = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/")
        self.answer()

    def start(self, expression):
        print(expression, file=self.process.stdin, flush=True)

    def answer(self):
        return ast.literal_eval(self.process.stdout.readline())

    def run(self, expression):
        self.start(expression)
        return self.answer()

    def query(self, sql):
        return self.run(f"con.execute({sql!r}).fetchall()")

    def script(self, sql):
        assert self.run(f"con.executescript({sql!r})") is None

    def kill(self):
        with self.process:
            self.process.kill()

    def exit(self):
        self.process.stdin.close()
        assert self.process.wait() == 0
