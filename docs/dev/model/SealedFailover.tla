--------------------------- MODULE SealedFailover ---------------------------
(* Is a commit ever lost when a standby takes over without waiting for the end of the lease?

   Time has no place here. Anybody may be slow, cut off or believed dead for as long as you like; a primary that was
   replaced goes on until it happens to notice. Nothing acknowledged may be missing on the leader that /sync names.
   That no two servers accept writes is the question of HeldWrites.tla.

   Left out: elections after the end of a lease, a primary that restarts, cascades, and log that comes from an archive. *)
EXTENDS Integers, Sequences, FiniteSets

CONSTANTS
    Member,
    First,          \* has just taken over; the others are its standbys, and have yet to follow it
    Quorum,         \* how many of these may lack a commit that is acknowledged
    MaxLog, MaxVersion,
    Steady,         \* primaries leave their settings alone: fewer states, so more members can be looked at
    Mistake         \* "none", or the name of a deliberate mistake

VARIABLES
    sync,           \* /sync in the store: version, leader, standbys, quorum
    sealed,         \* who has sealed on this version of /sync; a seal on an older one counts for nothing
    log,            \* log[m]: entries, each with the timeline and the reign in which it was written
    source,         \* source[m]: from whom m receives; m itself: from nobody
    office,         \* office[m]: what m knows and does as a primary, rightly or not; or Standby
    acknowledged    \* every entry that a client was ever told to be committed, with its place

vars == <<sync, sealed, log, source, office, acknowledged>>

Standby == [reign |-> 0]
IsPrimary(m) == office[m] # Standby
Size(set) == Cardinality(set)

(* A reign is known by the version of /sync that began it. PostgreSQL only knows the timeline's number, and two primaries
   that never heard of each other choose the same. *)
Office(m, timeline, said) == [
    reign |-> said.version, timeline |-> timeline,
    said |-> said,                                  \* /sync as this primary knows it
    names |-> said.standbys,                        \* synchronous_standby_names: a commit waits for `count` of these
    count |-> Size(said.standbys) - said.quorum,
    since |-> Len(log[m]),                          \* where the log ended when these names came into force
    flushed |-> [other \in Member |-> 0]]           \* how much each standby has ever confirmed

Init ==
    /\ sync = [version |-> 1, leader |-> First, standbys |-> Member \ {First}, quorum |-> Quorum]
    /\ sealed = {}
    /\ log = [m \in Member |-> <<>>]
    /\ source = [m \in Member |-> m]
    /\ office = [m \in Member |-> IF m = First THEN Office(m, 2, sync) ELSE Standby]
    /\ acknowledged = {}

----------------------------------------------------------------------------
(* PostgreSQL *)

Write(p) ==
    /\ IsPrimary(p) /\ Len(log[p]) < MaxLog
    /\ log' = [log EXCEPT ![p] = Append(@, [timeline |-> office[p].timeline, reign |-> office[p].reign])]
    /\ UNCHANGED <<sync, sealed, source, office>>

Receive(m) ==
    LET p == source[m]
        place == Len(log[m]) + 1
    IN  /\ p # m /\ place <= Len(log[p])
        /\ log' = [log EXCEPT ![m] = Append(@, log[p][place])]
        /\ office' = [office EXCEPT ![p].flushed[m] = place]
        /\ UNCHANGED <<sync, sealed, source>>

(* A commit is acknowledged as soon as it may be. Later would be no worse. *)
Enough(p, place) == Size({m \in office[p].names : office[p].flushed[m] >= place}) >= office[p].count
Committed == UNION {
    {<<place, log[p][place]>> : place \in {i \in 1..Len(log[p]) : Enough(p, i)}} : p \in {m \in Member : IsPrimary(m)}}

----------------------------------------------------------------------------
(* The standbys *)

Seal(m) ==      \* for whatever reason: a needless seal may cost time, never a commit
    /\ ~IsPrimary(m) /\ m \in sync.standbys \ sealed
    /\ sealed' = sealed \union {m}
    /\ source' = IF Mistake = "a sealed standby goes on receiving" THEN source ELSE [source EXCEPT ![m] = m]
    /\ UNCHANGED <<sync, log, office>>

Common(a, b) ==     \* what is left of `a` when it is rewound to follow `b`
    LET same == {i \in 0..Len(a) : i <= Len(b) /\ SubSeq(a, 1, i) = SubSeq(b, 1, i)}
    IN  SubSeq(a, 1, CHOOSE i \in same : \A j \in same : j <= i)

Follow(m) ==
    LET leader == sync.leader
        kept == Common(log[m], log[leader])
    IN  /\ ~IsPrimary(m) /\ source[m] # leader
        /\ m \notin sealed \/ Mistake = "a seal is taken back"
        /\ source' = [source EXCEPT ![m] = leader]
        /\ log' = [log EXCEPT ![m] = kept]
        /\ office' = [office EXCEPT ![leader].flushed[m] = Len(kept)]
        /\ UNCHANGED <<sync, sealed>>

Timeline(a) == IF a = <<>> THEN 1 ELSE a[Len(a)].timeline
IsAhead(a, b) == Timeline(a) > Timeline(b) \/ (Timeline(a) = Timeline(b) /\ Len(a) > Len(b))

(* Among any quorum + 1 standbys there is one that has every acknowledged commit, and when these have sealed no more can be
   acknowledged. Only they stay in /sync: somebody else may have received what the old primary wrote last, on a timeline
   whose number the new primary is about to use again, and would look more advanced than it is. *)
TakeOver(c) ==
    \E voters \in SUBSET sealed :
        LET left == (IF Mistake = "who has not sealed stays in /sync" THEN sync.standbys ELSE voters) \ {c}
            isEnough == sync.quorum < Size(left)
            next == [version |-> sync.version + 1, leader |-> c,
                     standbys |-> IF isEnough THEN left ELSE {}, quorum |-> IF isEnough THEN sync.quorum ELSE 0]
        IN  /\ c \in voters /\ sync.version < MaxVersion
            /\ Size(voters) >= sync.quorum + (IF Mistake = "one seal too few" THEN 0 ELSE 1)
            /\ \A m \in voters : ~IsAhead(log[m], log[c]) \/ Mistake = "not the most advanced takes over"
            /\ sync' = next
            /\ sealed' = {}
            /\ office' = [office EXCEPT ![c] = Office(c, Timeline(log[c]) + 1, next)]
            /\ source' = [source EXCEPT ![c] = c]
            /\ UNCHANGED log

----------------------------------------------------------------------------
(* The primary. It changes /sync and synchronous_standby_names one after the other, in any order and to anything, as long
   as two rules are kept. *)

(* First rule: any `count` of the names and any quorum + 1 of the standbys have a member in common. *)
Overlap(said, names, count) ==
    said.standbys = {} \/ Size(said.standbys \union names) <= said.quorum + count

(* Second rule: what was acknowledged under earlier names is with all but `quorum` of the new standbys. Either they have
   proved it, or it follows from what /sync said before. *)
HaveWhatWasBefore(p, standbys, quorum) ==
    LET before == office[p].said
        behind == {m \in standbys : office[p].flushed[m] < office[p].since}
        holders == Size(before.standbys) - before.quorum - Size(before.standbys \ standbys)
    IN  standbys = {} \/ Size(behind) <= quorum \/ Size(standbys) - holders <= quorum

ChangeNames(p) ==
    \E names \in SUBSET (Member \ {p}) : \E count \in 0..Size(names) :
        /\ ~Steady /\ IsPrimary(p) /\ (count = 0) = (names = {})
        /\ <<names, count>> # <<office[p].names, office[p].count>>
        /\ Overlap(office[p].said, names, count) \/ Mistake = "commits wait for fewer before /sync says so"
        /\ office' = [office EXCEPT ![p].names = names, ![p].count = count, ![p].since = Len(log[p])]
        /\ UNCHANGED <<sync, sealed, log, source>>

ChangeSync(p) ==    \* also to the same again: this frees whoever has sealed, and fails whoever is about to take over
    \E standbys \in SUBSET (Member \ {p}) : \E quorum \in 0..Size(standbys) :
        LET next == [version |-> sync.version + 1, leader |-> p, standbys |-> standbys, quorum |-> quorum]
        IN  /\ IsPrimary(p) /\ sync.version < MaxVersion
            /\ office[p].said.version = sync.version \/ Mistake = "a replaced primary writes /sync again"
            /\ quorum < Size(standbys) \/ (standbys = {} /\ quorum = 0)
            /\ Steady => standbys = office[p].said.standbys /\ quorum = office[p].said.quorum
            /\ \A m \in standbys \ office[p].said.standbys : source[m] = p
            /\ Overlap(next, office[p].names, office[p].count)
            /\ HaveWhatWasBefore(p, standbys, quorum) \/ Mistake = "a standby gets into /sync too early"
            /\ sync' = next
            /\ sealed' = {}
            /\ office' = [office EXCEPT ![p].said = next]
            /\ UNCHANGED <<log, source>>

StepDown(p) ==      \* when it notices, when its lease ends, when the fencer strikes: nothing here depends on when
    /\ IsPrimary(p) /\ sync.leader # p
    /\ office' = [office EXCEPT ![p] = Standby]
    /\ source' = [m \in Member |-> IF source[m] = p THEN m ELSE source[m]]
    /\ UNCHANGED <<sync, sealed, log>>

----------------------------------------------------------------------------
Next ==
    /\ \E m \in Member :
        Write(m) \/ Receive(m) \/ Seal(m) \/ Follow(m) \/ TakeOver(m) \/ ChangeNames(m) \/ ChangeSync(m) \/ StepDown(m)
    /\ acknowledged' = acknowledged \union Committed'

Spec == Init /\ [][Next]_vars

NothingIsLost ==
    \A <<place, entry>> \in acknowledged : place <= Len(log[sync.leader]) /\ log[sync.leader][place] = entry

(* Whoever isn't First could be anybody else. *)
Alike == {f \in [Member -> Member] : f[First] = First /\ {f[m] : m \in Member} = Member}
=============================================================================
