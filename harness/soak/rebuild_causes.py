"""The reasons for which a replica is allowed to need a new copy of the data."""

from collections.abc import Sequence

from .history import BASE_BACKUP, DUPLICATE_TIMELINE, MISSING_WAL, REWIND, Event, History, Span
from .tolerance import DCS_FAULTS, HANDOVERS, is_harmless

# A rewind or a restore of a small database takes at most this many seconds, unless a step delays it.
COPY_TIME = 10


def was_interrupted(copy: Event, until: float, history: History, spans: Sequence[Span]) -> bool:
    """Whether a step affected a running copy, at its member or at its source."""
    source = history.leader_at(copy.time)
    delays = [span.end for span in spans if span.category == 'slowness' and span.overlaps(copy.time, copy.time + COPY_TIME)]
    end = min(until, max([copy.time, *delays]) + COPY_TIME)
    # A handover or a DCS fault affects a copy only by stopping the source.
    stops = history.events_between(copy.time - 1, end, 'shutdown request', 'server start')
    has_source_stopped = any(event.member == source for event in stops)
    return any(
        # The step that made the copy necessary has ended by the time that the copy is under way.
        span.overlaps(copy.time, end)
        and (span.action == 'kill-standby-node' or not is_harmless(span))
        and span.category != 'slowness'
        and (span.affects(copy.member) or span.affects(source) or (has_source_stopped and span.action in HANDOVERS | DCS_FAULTS))
        for span in spans
    )


def excuse_for_rebuild(member: str, moment: float, history: History, spans: Sequence[Span]) -> str:
    """Return why the member cannot continue with its data, or an empty string. `spans` are the steps of the episode."""
    start = min((span.start for span in spans), default=moment)
    events = [event for event in history.events_between(start, moment, REWIND, MISSING_WAL) if event.member == member]
    if any(event.name == REWIND and was_interrupted(event, moment, history, spans) for event in events):
        return 'its rewind was interrupted'
    for duplicate in history.events_between(start, moment, DUPLICATE_TIMELINE):
        restores = [span for span in spans if span.action == 'restore-dcs' and span.start < duplicate.time]
        absences = [span for span in spans if span.affects(member) and not is_harmless(span)]
        if any(span.overlaps(restore.start, duplicate.time) for span in absences for restore in restores):
            return 'the DCS lost the ID of its timeline while it was down'
    for missing in [event for event in events if event.name == MISSING_WAL]:
        clones = [one for one in history.events_between(start, missing.time, BASE_BACKUP) if one.member != member]
        failures = [span.start for span in spans if span.affects(member) and not is_harmless(span)]
        if any(clone.member == history.leader_at(missing.time) and since < clone.time for clone in clones for since in failures):
            return 'the leader was cloned after this member had failed, and so never had the WAL that it needs'
    bulk = [span.start for span in spans if span.action in ('bulk-write', 'lose-wal')]
    if any(event.name == MISSING_WAL and time < event.time for event in events for time in bulk):
        return 'PostgreSQL removed the WAL that it needs after a bulk write'
    return ''
