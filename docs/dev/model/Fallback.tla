------------------------------ MODULE Fallback ------------------------------
(* Elections after a promotion that can fail at any step, with and without the `fallback` field of /sync.

   Safety:   the leader in /sync has every acknowledged commit.
   Progress: if all voters of a fallback are running and have replayed their WAL, one of them qualifies.

   The leader lock is assumed to work, so a leader stops before the next election. A failure is therefore not a separate
   step: an election can happen in any state, and any member can be absent from it. *)
EXTENDS Integers, Sequences, FiniteSets, TLC

CONSTANTS
    Member,
    First,          \* the primary on timeline 1
    Mode,           \* "priority" or "quorum"
    Strict,         \* synchronous_mode_strict
    MaxLog, MaxTimeline,
    Mistake         \* "none", or the name of a deliberate mistake

VARIABLES
    sync,           \* /sync: leader, standbys, quorum and holder (see Key)
    names,          \* the leader's synchronous_standby_names: a commit waits for `count` of `members`
    phase,          \* the last step that the leader has completed: "elected", "reserved" or "promoted"
    reserved,       \* the newest timeline ID that is reserved in the DCS
    history,        \* the timeline in /history
    log,            \* log[m]: the WAL that m has written or received, as the timeline ID of each record
    committed       \* the WAL up to the last acknowledged commit

vars == <<sync, names, phase, reserved, history, log, committed>>

Size(set) == Cardinality(set)
Min(x, y) == IF x < y THEN x ELSE y
Max(x, y) == IF x > y THEN x ELSE y
IsPrefix(x, y) == Len(x) <= Len(y) /\ SubSeq(y, 1, Len(x)) = x
Timeline(wal) == IF wal = <<>> THEN 1 ELSE wal[Len(wal)]

(* /sync is represented as SyncState.includingFallback returns it. `holder` is empty if there is no fallback. Otherwise it
   contains the fallback's former leader, which is also one of `standbys`. *)
Key(leader, standbys, quorum) == [leader |-> leader, standbys |-> standbys, quorum |-> quorum, holder |-> {}]
KeyWithFallback(leader, holder, standbys, quorum) ==
    [leader |-> leader, standbys |-> standbys \union {holder}, quorum |-> quorum, holder |-> {holder}]
HasFallback == sync.holder # {}

AnyOf(count, members) == [count |-> count, members |-> members]
Asynchronous == AnyOf(0, {})
Placeholder == AnyOf(1, {})

Init ==
    /\ sync = Key(First, {}, 0)
    /\ names = Placeholder
    /\ phase = "promoted"
    /\ reserved = 1
    /\ history = 1
    /\ log = [m \in Member |-> <<>>]
    /\ committed = <<>>

----------------------------------------------------------------------------
(* PostgreSQL. Every WAL record counts as a commit, including the first record of a timeline. *)

Write ==
    /\ phase = "promoted" /\ Len(log[sync.leader]) < MaxLog
    /\ log' = [log EXCEPT ![sync.leader] = Append(@, reserved)]
    /\ UNCHANGED <<sync, names, phase, reserved, history>>

(* A replica can stream from a leader that has not been promoted yet. *)
Receive(m) ==
    /\ IsPrefix(log[m], log[sync.leader]) /\ log[m] # log[sync.leader]
    /\ log' = [log EXCEPT ![m] = SubSeq(log[sync.leader], 1, Len(@) + 1)]
    /\ UNCHANGED <<sync, names, phase, reserved, history>>

Rewind(m) ==
    LET shared == {i \in 0..Len(log[m]) : IsPrefix(SubSeq(log[m], 1, i), log[sync.leader])}
    IN  /\ phase = "promoted" /\ ~IsPrefix(log[m], log[sync.leader])
        /\ log' = [log EXCEPT ![m] = SubSeq(@, 1, Size(shared) - 1)]
        /\ UNCHANGED <<sync, names, phase, reserved, history>>

(* The value of `committed` after a step. A commit is acknowledged as early as possible, which is the worst case. *)
Acknowledged ==
    LET wal == log'[sync'.leader]
        ends == {i \in (Len(committed) + 1)..Len(wal) :
                    /\ phase' = "promoted" /\ wal[i] = reserved'
                    /\ Size({m \in names'.members : IsPrefix(SubSeq(wal, 1, i), log'[m])}) >= names'.count}
    IN  IF ends = {} THEN committed ELSE SubSeq(wal, 1, CHOOSE i \in ends : \A j \in ends : j <= i)

----------------------------------------------------------------------------
(* The election *)

(* A member's report has the replayed timeline and walTimeline, the timeline of the last record that it has received. *)
Unknown == 0
ReportAfterReplay(m) == [replayed |-> Timeline(log[m]), wal |-> Timeline(log[m])]

(* Replay is not a variable: in each election, a member can have replayed any part of its WAL. A leader that has been
   promoted completes crash recovery before it reports. *)
AnyReports(m) ==
    IF m = sync.leader /\ phase = "promoted" THEN {ReportAfterReplay(m)}
    ELSE [replayed : {1} \union {log[m][i] : i \in DOMAIN log[m]}, wal : {Unknown, Timeline(log[m])}]
ReportsAfterReplay(m) == {ReportAfterReplay(m)}

UsesWALTimeline ==
    IF HasFallback THEN ~(Mistake = "a voter reports its replayed timeline")
    ELSE ~(Mistake = "walTimeline is used only under a fallback")

Compared(report) == IF UsesWALTimeline /\ report.wal # Unknown THEN report.wal ELSE report.replayed

Abstains(report) ==
    /\ UsesWALTimeline /\ report.wal = Unknown /\ report.replayed < reserved
    /\ ~(Mistake = "a voter with an unknown timeline votes")

(* Whether the vote of v, which is on timeline `theirs`, counts for candidate c, which is on timeline `own`.
   The holder lacks only commits of the current leader. These are on the newest reserved timeline, so a voter on any older
   timeline has none of them, even if that voter is ahead of the holder. *)
StandbyVotes(v, theirs, c, own) ==
    \/ theirs <= own /\ Len(log[v]) <= Len(log[c])
    \/ /\ HasFallback /\ theirs < own /\ own = reserved
       /\ ~(Mistake = "a voter on an older timeline compares LSNs")
    \/ /\ c \in sync.holder
       /\ IF Mistake = "the holder gets no vote from a voter that is ahead" THEN theirs < own ELSE theirs < reserved

LeaderVotes(v, theirs, c, own) == theirs = own /\ Len(log[v]) <= Len(log[c])

IsEligible(c, own) ==
    \/ c = sync.leader
    \/ /\ Mode = "priority" => c \in sync.standbys
       /\ IF c \notin sync.holder THEN own >= history
          ELSE /\ Mistake = "a reserved timeline disqualifies the former leader" => own >= reserved
               /\ Mistake = "the timeline in /history disqualifies the holder" => own >= history

Qualifies(c, running, Reports(_)) ==
    \E own \in {Compared(report) : report \in Reports(c)} :
        LET Timelines(v) == {Compared(report) : report \in {r \in Reports(v) : ~Abstains(r)}}
            voters == {v \in sync.standbys \intersect running :
                          v = c \/ \E theirs \in Timelines(v) : StandbyVotes(v, theirs, c, own)}
        IN  /\ IsEligible(c, own)
            /\ \/ c = sync.leader
               \/ Size(voters) > sync.quorum
               \/ sync.leader \in running /\ \E theirs \in Timelines(sync.leader) : LeaderVotes(sync.leader, theirs, c, own)

----------------------------------------------------------------------------
(* The promotion *)

(* The members other than the winner c that are proven to have every commit. *)
Holders(c) ==
    IF c # sync.leader THEN {sync.leader}
    ELSE IF sync.quorum = 0 \/ Mistake = "a standby is the holder despite a quorum above 0" THEN sync.standbys
    ELSE {}

(* Quorum commit, if other voters remain (QuorumStateAfterPromotion). *)
KeepVoters(c, voters) ==
    /\ sync' = IF sync.quorum < Size(voters) THEN Key(c, voters, sync.quorum)
               ELSE KeyWithFallback(c, sync.leader, voters, sync.quorum)
    /\ names' = AnyOf(Min(Size(voters), Max(1, Size(sync.standbys) - sync.quorum)), voters)

(* Strict mode, if /sync retains no standby. FIRST 1 acknowledges no commit that ANY 1 would not. *)
WaitForAnyMember(c) ==
    \E possible \in SUBSET (Member \ {c}) :
        /\ names' = AnyOf(1, possible)
        /\ IF Holders(c) = {} THEN sync' = Key(c, {}, 0)
           ELSE \E holder \in Holders(c) :
               LET others == possible \ {holder}
                   quorum == IF Mistake = "a strict fallback needs one vote too few"
                             THEN Max(0, Size(others) - 1) ELSE Size(others)
               IN  sync' = KeyWithFallback(c, holder, others, quorum)

(* Any qualified candidate can win, regardless of its rank. It writes /sync and sets synchronous_standby_names. These are
   one step, because the setting has no effect before the promotion. *)
Elect(c) ==
    LET voters == sync.standbys \ {c}
    IN  /\ Qualifies(c, Member, AnyReports) = TRUE      \* a Boolean value, so that TLC does not branch on it
        /\ IF Mode = "quorum" /\ voters # {} THEN KeepVoters(c, voters)
           ELSE IF Strict THEN WaitForAnyMember(c)
           ELSE sync' = Key(c, {}, 0) /\ names' = Asynchronous
        /\ phase' = "elected"
        /\ UNCHANGED <<reserved, history, log>>

Reserve ==
    /\ phase = "elected" /\ reserved < MaxTimeline
    /\ reserved' = reserved + 1
    /\ phase' = "reserved"
    /\ UNCHANGED <<sync, names, history, log>>

Promote ==
    /\ phase = "reserved" /\ Len(log[sync.leader]) < MaxLog
    /\ log' = [log EXCEPT ![sync.leader] = Append(@, reserved)]
    /\ phase' = "promoted"
    /\ UNCHANGED <<sync, names, reserved, history>>

RecordHistory ==
    /\ phase = "promoted"
    /\ history' = reserved
    /\ UNCHANGED <<sync, names, phase, reserved, log>>

----------------------------------------------------------------------------
(* The primary. None of these steps has to happen, so /sync can keep its fallback or its last standbys indefinitely. *)

BlockCommits ==
    /\ phase = "promoted" /\ Strict
    /\ names' = Placeholder
    /\ UNCHANGED <<sync, phase, reserved, history, log>>

RemoveStandbysAndFallback ==
    /\ phase = "promoted"
    /\ sync' = Key(sync.leader, {}, 0)
    /\ UNCHANGED <<names, phase, reserved, history, log>>

(* Asynchronous commits are the worst case of every other value of synchronous_standby_names. *)
ChangeNames ==
    /\ phase = "promoted"
    /\ sync.standbys = {} \/ (HasFallback /\ Mistake = "the fallback outlasts a change of the standby names")
    /\ names' = Asynchronous
    /\ UNCHANGED <<sync, phase, reserved, history, log>>

(* Lists standbys that have caught up, and removes the fallback. SealedFailover.tla checks the intermediate steps. *)
ListStandbys ==
    \E standbys \in SUBSET (Member \ {sync.leader}) : \E quorum \in 0..(Size(standbys) - 1) :
        LET behind == {m \in standbys : ~IsPrefix(committed, log[m]) \/ Timeline(log[m]) # reserved}
        IN  /\ phase = "promoted" /\ Size(behind) <= quorum
            /\ Mode = "priority" => quorum = 0
            /\ sync' = Key(sync.leader, standbys, quorum)
            /\ names' = AnyOf(Size(standbys) - quorum, standbys)
            /\ UNCHANGED <<phase, reserved, history, log>>

----------------------------------------------------------------------------
Next ==
    /\ \/ \E m \in Member : Receive(m) \/ Rewind(m) \/ Elect(m)
       \/ Write \/ Reserve \/ Promote \/ RecordHistory
       \/ BlockCommits \/ RemoveStandbysAndFallback \/ ChangeNames \/ ListStandbys
    /\ committed' = Acknowledged

Spec == Init /\ [][Next]_vars

Safety == IsPrefix(committed, log[sync.leader])

Progress == HasFallback => \E c \in sync.standbys : Qualifies(c, sync.standbys, ReportsAfterReplay)

Symmetry == Permutations(Member \ {First})
=============================================================================
