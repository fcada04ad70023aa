#!/usr/bin/env python3
"""A model of the commit protocol of block builders: is each span in exactly one place of every answer?

    commit_model.py                 explores every reachable state of the worlds below; exits with 1 if an answer can be wrong
    commit_model.py --without RULE  the same without one rule: prints the shortest way to a wrong answer
    commit_model.py --check-rules   exits with 1 unless the rules are enough and each of them is needed

One partition, one tenant, one span a record. A span is a letter; the log is a string. Every step of a builder is one request to the
bucket or to Kafka, and a builder may crash or pause between any two. An answer is made of one moment: how readers order their requests,
and the wait before a block is published, are proven elsewhere and are not changed by this protocol.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

RULES = {
    "fence": "a result is created only if absent, and whoever finds one finishes exactly that",
    "relist": "after reading a result the builder lists the commits, and stops if one has caught up with it",
    "plan": "the first section ends where an earlier release planned it, and takes over its finished block",
    "higher": "a group offset of an earlier release that is ahead of the bucket counts",
    "void": "a pending result that such an offset has overtaken loses its metas",
    "checkpoint": "a commit remembers its last record; if the log no longer has it, a new generation begins",
    "overlap": "a range that blocks may have already is skipped by queries and deduplicated by the builder",
    "published": "a published block always counts",
    "bucket": "readers take the commit from the bucket, not only from the group",
    "log": "commits are named after their log; those of other logs are not used",
    "copy": "any builder copies a group offset that has no object",
}


class Commit(NamedTuple):
    sequence: int
    generation: int
    offset: int
    overlap_end: int
    records: str  # the log up to the offset: stands for the checkpoints


class Block(NamedTuple):
    spans: str
    generation: int
    first: int
    writer: str


class Result(NamedTuple):
    commit: Commit
    block: Block | None


class Builder(NamedTuple):
    step: str = "open"
    result: Result | None = None


class State(NamedTuple):
    log: str
    builders: tuple[Builder, ...]
    commits: frozenset[Commit] = frozenset()
    results: frozenset[Result] = frozenset()
    fresh: frozenset[Block] = frozenset()
    published: frozenset[Block] = frozenset()
    mirror: tuple[int, bool] | None = None  # offset, and whether an earlier release wrote it
    plan: int = 0
    neighbour: int = 0  # the commit of another cluster in this bucket
    crashes: int = 1  # that may still happen
    events: tuple[str, ...] = ()  # what has yet to happen, in this order


Step = tuple[str, State]


class World:
    def __init__(self, first: State, rules: frozenset[str]) -> None:
        self.first, self.rules = first, rules

    def steps(self, state: State) -> Iterator[Step]:
        for number, builder in enumerate(state.builders):
            for text, after, now in self.build(state, builder, "AB"[number]):
                builders = (*after.builders[:number], now, *after.builders[number + 1 :])
                yield f"{'AB'[number]} {text}", after._replace(builders=builders)
            if builder != Builder() and state.crashes:
                builders = (*state.builders[:number], Builder(), *state.builders[number + 1 :])
                yield f"{'AB'[number]} crashes", state._replace(builders=builders, crashes=state.crashes - 1)
        for block in state.fresh:
            if self.counts(state, block):
                yield f"{block.spans} is published", state._replace(fresh=state.fresh - {block}, published=state.published | {block})
        if state.events:
            yield from self.happen(state._replace(events=state.events[1:]), state.events[0])

    def happen(self, state: State, event: str) -> Iterator[Step]:
        kind, _, rest = event.partition(" ")
        if kind == "truncate":  # to so many records, and other records take the offsets
            kept, new = rest.split()
            yield event, state._replace(log=state.log[: int(kept)] + new)
        elif kind == "recreate":  # on a broker without topic ids
            yield event, state._replace(log=rest, mirror=None, plan=0)
        elif kind == "expire" and (state.commits or "copy" not in self.rules):  # after seven days: a builder has come by
            yield event, state._replace(mirror=None)
        elif kind == "copy":
            offset = state.mirror[0] if state.mirror else 0
            copied = {Commit(0, 0, offset, 0, state.log[:offset])} if "copy" in self.rules else set()
            yield event, state._replace(commits=state.commits | copied)
        elif kind == "rollback" and self.can_roll_back(state):
            start = state.mirror[0] if state.mirror else 0
            made = {Block(state.log[start:], 0, start, "old")}
            builders = (Builder(),) * len(state.builders)
            yield event, state._replace(builders=builders, published=state.published | made, mirror=(len(state.log), True))

    def can_roll_back(self, state: State) -> bool:
        """A rollback begins with a clean stop: no meta is left uncommitted, and the mirror is up to date."""
        is_clean = all(self.counts(state, block) for block in state.fresh)
        return is_clean and (state.mirror[0] if state.mirror else 0) == self.newest(state).offset < len(state.log)

    def newest(self, state: State) -> Commit:
        return max(state.commits, default=Commit(-1, 0, 0, 0, ""))

    def build(self, state: State, builder: Builder, name: str) -> Iterator[tuple[str, State, Builder]]:
        result = builder.result
        if builder.step == "open":
            yield from self.propose(state, name)
        elif result is None:
            return
        elif builder.step == "create":
            there = [one for one in state.results if one.commit.sequence == result.commit.sequence]
            if there and "fence" in self.rules:
                yield "finds a result", state, Builder("list", there[0])
            else:
                yield "creates a result", state._replace(results=state.results - set(there) | {result}), Builder("list", result)
        elif builder.step == "list":
            is_past = self.newest(state).sequence >= result.commit.sequence and "relist" in self.rules
            yield "lists the commits", state, Builder() if is_past else Builder("meta", result)
        elif builder.step == "meta":
            metas = {result.block} - state.published if result.block else set()
            yield "writes the meta", state._replace(fresh=state.fresh | metas), Builder("commit", result)
        elif builder.step == "commit":
            yield f"commits {result.commit[:4]}", state._replace(commits=state.commits | {result.commit}), Builder("mirror", result)
        elif builder.step == "mirror":
            results = frozenset(one for one in state.results if one.commit.sequence > result.commit.sequence)
            yield "mirrors and cleans up", state._replace(mirror=(result.commit.offset, False), results=results), Builder()

    def propose(self, state: State, name: str) -> Iterator[tuple[str, State, Builder]]:
        """What a builder does next, from what it reads."""
        last, log = self.newest(state), state.log
        following = last._replace(sequence=last.sequence + 1)
        pending = [one for one in state.results if one.commit.sequence == following.sequence]
        if state.mirror and state.mirror[1] and state.mirror[0] > last.offset and "higher" in self.rules:
            adopted = following._replace(offset=state.mirror[0], records=log[: state.mirror[0]])
            if pending and "void" in self.rules:
                yield "voids a result", state._replace(fresh=state.fresh - {pending[0].block}), Builder("commit", Result(adopted, None))
            else:
                yield "adopts the group's offset", state, Builder("create", Result(adopted, None))
        elif pending:
            yield "reads a pending result", state, Builder("list", pending[0])
        elif not log.startswith(last.records) and "checkpoint" in self.rules:
            # Checkpoints are sparse: the generation may begin anywhere up to the divergence.
            for offset in range(len(log) + 1):
                if last.records.startswith(log[:offset]):
                    overlap_end = min(max(last.offset, last.overlap_end), len(log))
                    begun = Commit(following.sequence, last.generation + 1, offset, overlap_end, log[:offset])
                    yield f"begins a generation at {offset}", state, Builder("create", Result(begun, None))
        elif not state.commits:
            overlap_end = len(log) if log[:1] and log[0] in self.in_blocks(state) else 0
            yield "begins", state, Builder("create", Result(following._replace(overlap_end=overlap_end), None))
        else:
            planned = state.plan > last.offset and "plan" in self.rules
            for end in [state.plan] if planned else range(last.offset + 1, len(log) + 1):
                known = self.in_blocks(state) if "overlap" in self.rules else ""
                spans = "".join(span for span in log[last.offset : end] if span not in known)
                block = Block(spans, last.generation, last.offset, name) if spans else None
                old = [one for one in state.fresh if planned and one.writer == "old"]
                result = Result(following._replace(offset=end, records=log[:end]), old[0] if old else block)
                yield f"uploads {last.offset}..{end}", state, Builder("create", result)

    def position(self, state: State) -> Commit:
        """The commit, as a reader sees it."""
        commit = self.newest(state)
        if "log" not in self.rules:
            commit = commit._replace(offset=max(commit.offset, state.neighbour))
        if "bucket" not in self.rules:
            return commit._replace(offset=state.mirror[0] if state.mirror else 0)
        if state.mirror and state.mirror[1] and state.mirror[0] > commit.offset:
            return commit._replace(offset=state.mirror[0])
        return commit

    def counts(self, state: State, block: Block) -> bool:
        commit = self.position(state)
        return (block.generation, block.first) < (commit.generation, commit.offset)

    def in_blocks(self, state: State) -> str:
        blocks = [block for block in state.fresh if self.counts(state, block)]
        blocks += [block for block in state.published if "published" in self.rules or self.counts(state, block)]
        return "".join(block.spans for block in blocks)

    def judge(self, state: State) -> str | None:
        """What is wrong with an answer now."""
        commit, log = self.position(state), state.log
        if not state.commits and self.first.mirror is None and self.first.published:
            return None  # The commit expired under an earlier release: nobody can know until a builder has looked.
        overlap_end = commit.overlap_end if "overlap" in self.rules else 0
        is_refused = not log.startswith(commit.records) and "checkpoint" in self.rules  # by live stores
        answer = self.in_blocks(state) + ("" if is_refused else log[max(commit.offset, overlap_end) :])
        is_partial = is_refused or commit.offset < overlap_end
        if twice := {span for span in answer if answer.count(span) > 1}:
            return f"twice: {sorted(twice)}"
        if gone := {span for block in state.published for span in block.spans} - set(answer):
            return f"hidden: {sorted(gone)}"
        if (missing := set(log) - set(answer)) and not is_partial:
            return f"missing: {sorted(missing)}"
        return None

    def explore(self) -> tuple[int, list[str] | None]:
        """Breadth first. Gives the number of states, and the shortest way to a wrong answer."""
        came: dict[State, tuple[State, str] | None] = {self.first: None}
        queue, can_finish = deque([self.first]), False
        while queue:
            state = queue.popleft()
            if wrong := self.judge(state):
                way = [f"=> {wrong}"]
                while before := came[state]:
                    state, text = before
                    way.insert(0, text)
                return len(came), way
            can_finish |= not state.events and set(state.log) <= set(self.in_blocks(state))
            for text, after in self.steps(state):
                if after not in came:
                    came[after] = state, text
                    queue.append(after)
        return len(came), None if can_finish else ["=> the log never gets into blocks"]


ONE, TWO = (Builder(),), (Builder(), Builder())
BEGUN = frozenset({Commit(0, 0, 0, 0, "")})
OLD_A, OLD_AB, OLD_BC = (frozenset({Block(spans, 0, first, "old")}) for spans, first in (("a", 0), ("ab", 0), ("bc", 1)))
# With the rules that each world is there to need.
WORLDS = [
    ("two builders of a partition", State("abc", TWO, BEGUN), "fence relist"),
    ("an earlier release stopped after an upload", State("abcd", TWO, fresh=OLD_BC, published=OLD_A, mirror=(1, True), plan=3), "plan"),
    ("a rollback, then an upgrade", State("abc", ONE, events=("rollback",)), "higher void"),
    ("a truncated log", State("abc", ONE, events=("truncate 1 xyz",)), "checkpoint overlap"),
    ("a truncated log, and two builders", State("a", TWO, BEGUN, events=("truncate 0 x",)), ""),
    ("a recreated topic without ids", State("ab", ONE, events=("recreate xyz",)), "checkpoint"),
    ("two clusters share a bucket", State("ab", ONE, neighbour=1), "log"),
    ("a removed partition", State("ab", (), published=OLD_AB, mirror=(2, True), events=("copy", "expire")), "copy"),
    ("no commit anywhere", State("abc", TWO, published=OLD_AB), "published overlap"),
    ("the group's offsets expire", State("ab", ONE, events=("expire",)), "bucket"),
]


def has_fault(rules: frozenset[str]) -> bool:
    for name, first, _ in WORLDS:
        states, way = World(first, rules).explore()
        print(f"{states:9,} states  {name}", *(way or ()), sep="\n    ", flush=True)
        if way:
            return True
    return False


def main(arguments: list[str]) -> int:
    every = frozenset(RULES)
    if arguments == ["--check-rules"]:
        needless = [rule for _, first, needs in WORLDS for rule in needs.split() if not World(first, every - {rule}).explore()[1]]
        if needless:
            print("no answer is wrong without:", *needless)
        return int(has_fault(every) or bool(needless))
    if not arguments or (len(arguments) == 2 and arguments[0] == "--without" and arguments[1] in RULES):
        return int(has_fault(every - set(arguments[1:])))
    print(__doc__, *(f"{name:11} {text}" for name, text in RULES.items()), sep="\n", file=sys.stderr)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
