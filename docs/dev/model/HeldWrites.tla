----------------------------- MODULE HeldWrites -----------------------------
(* Can two servers accept writes at the same time?

   Standbys seal only on the version of /sync that the last heartbeat has carried. A primary lets its heartbeats carry the
   version when it wants to be replaced quickly, should it fall silent. From then on it accepts writes only while enough
   standbys have promised not to seal; when too few are left, its agent lets PostgreSQL stand still, which here means that it
   accepts nothing. A new /sync in its own name frees it: nobody can seal on that before a heartbeat carries it. So it may
   also stop to count on others at any time, and whoever knows less than it does can't do any harm by that. What becomes of the
   commits is the question of SealedFailover.tla.

   Left out, because an agent that isn't there can't hold the writes:
   - An agent that dies alone, beside a PostgreSQL that lives. Standbys that reach this PostgreSQL never seal against it. If
     they can't, because the network broke too, the old primary still takes writes, but can't acknowledge them.
   - A machine that stood still: it accepts writes from its awakening until the fencer strikes.
   Left out too: the end of a lease, which ends a primary in any case. *)
EXTENDS Integers, FiniteSets

CONSTANTS
    Member,
    First,          \* leads at the beginning, the others are its standbys
    Quorum,         \* how many of these may be missing when a commit is acknowledged
    Patience,       \* for so many ticks a standby that has promised doesn't seal
    MaxVersion,
    Nobody,         \* leads in /sync when commits wait for no standby any more
    Mistake         \* "none", or the name of a deliberate mistake

VARIABLES
    sync,           \* /sync in the store: version, leader, standbys, quorum
    key,            \* who holds the leader key
    known,          \* known[m]: /sync as m has read or written it last
    leads,          \* who runs as a primary and hasn't been killed
    exposed,        \* the primaries that somebody may seal against: heartbeats have carried the version that they know
    heard,          \* heard[m]: the version that the last heartbeat has carried to m
    sealed,         \* who has sealed on the version of /sync that it knows
    patience,       \* patience[m]: ticks until m may seal
    promise,        \* promise[p][m]: ticks for which p counts on m's promise
    fresh           \* fresh[p]: ticks for which p counts on having begun to send the version

vars == <<sync, key, known, leads, exposed, heard, sealed, patience, promise, fresh>>

(* A primary holds the writes one tick before the end of what it counts on. Meanwhile two clocks may disagree by one tick, and
   here they always do: the primary's has lost it. *)
Margin == IF Mistake = "no margin for the clocks" THEN 0 ELSE 1
Drift == 1
Counted(ticks) == ticks - Margin + Drift

Size(set) == Cardinality(set)
Max(a, b) == IF a > b THEN a ELSE b
Nothing == [m \in Member |-> 0]

Init ==
    /\ sync = [version |-> 1, leader |-> First, standbys |-> Member \ {First}, quorum |-> Quorum]
    /\ key = First
    /\ known = [m \in Member |-> sync]
    /\ leads = {First}
    /\ exposed = {}
    /\ heard = Nothing
    /\ sealed = {}
    /\ patience = Nothing
    /\ promise = [m \in Member |-> Nothing]
    /\ fresh = Nothing

----------------------------------------------------------------------------
(* Who accepts writes? *)

IsPromised(p) ==        \* the others are too few to take over
    LET said == known[p]
        promised == {m \in said.standbys : promise[p][m] > 0}
        needed == Size(said.standbys) - said.quorum
    IN  Size(promised) >= (IF Mistake = "one promise too few" THEN needed - 1 ELSE needed)

Accepts(p) ==
    /\ p \in leads
    /\ \/ p \notin exposed
       \/ known[p].leader = p /\ (fresh[p] > 0 \/ IsPromised(p))
       \/ known[p].leader = Nobody /\ Mistake = "when /sync is gone nobody has taken over"
       \/ Mistake = "sealed against a PostgreSQL whose agent alone has died"

NeverTwo == \A p, q \in leads : Accepts(p) /\ Accepts(q) => p = q

----------------------------------------------------------------------------
(* Time and heartbeats *)

Less(ticks) == [m \in Member |-> Max(ticks[m] - 1, 0)]

Tick ==
    /\ patience' = Less(patience)
    /\ promise' = [p \in Member |-> Less(promise[p])]
    /\ fresh' = Less(fresh)
    /\ UNCHANGED <<sync, key, known, leads, exposed, heard, sealed>>

Expose(p) ==        \* from now on its heartbeats carry the version
    /\ p \in leads \ exposed /\ known[p].leader = p
    /\ exposed' = exposed \union {p}
    /\ fresh' = [fresh EXCEPT ![p] = Counted(Patience)]
    /\ UNCHANGED <<sync, key, known, leads, heard, sealed, patience, promise>>

MayPromise(m, p) ==
    /\ p \in leads /\ m \notin leads
    /\ known[m].leader = p \/ Mistake = "a standby promises whoever asks"
    /\ m \notin sealed \/ Mistake = "a sealed standby promises"

Hear(m, p) ==
    /\ MayPromise(m, p)
    /\ patience' = [patience EXCEPT ![m] = Patience]
    /\ heard' = [heard EXCEPT ![m] = IF p \in exposed THEN known[p].version ELSE 0]
    /\ UNCHANGED <<sync, key, known, leads, exposed, sealed, promise, fresh>>

(* The answer comes at once or later. Counted from before the heartbeat was sent, it is worth what is left of the patience. *)
Promised(p, m) ==
    /\ MayPromise(m, p) /\ patience[m] > 0
    /\ promise' = [promise EXCEPT ![p][m] =
        Counted(IF Mistake = "a promise counts from its answer" THEN Patience ELSE patience[m])]
    /\ UNCHANGED <<sync, key, known, leads, exposed, heard, sealed, patience, fresh>>

----------------------------------------------------------------------------
(* The primary writes /sync, the same again or with other standbys, by compare-and-swap on the version that it knows. Without
   an answer it goes by what it knew before. *)

Contents(p) ==
    {[leader |-> p, standbys |-> {}, quorum |-> 0], [leader |-> Nobody, standbys |-> {}, quorum |-> 0]} \union
    {said \in [leader : {p}, standbys : SUBSET (Member \ {p}), quorum : 0..Size(Member)] : said.quorum < Size(said.standbys)}
Sync(said) ==
    LET next == [version |-> sync.version, leader |-> said.leader, standbys |-> said.standbys, quorum |-> said.quorum]
    IN  IF next = sync /\ Mistake = "an unchanged /sync keeps its version" THEN sync ELSE [next EXCEPT !.version = @ + 1]
CanWrite(p) ==
    /\ p \in leads /\ sync.version = known[p].version /\ sync.version < MaxVersion
    /\ sync.leader # Nobody \/ key = p

Write(p) ==
    /\ CanWrite(p)
    /\ \E said \in Contents(p) : sync' = Sync(said)
    /\ known' = [known EXCEPT ![p] = sync']
    /\ exposed' = exposed \ {p}
    /\ UNCHANGED <<key, leads, heard, sealed, patience, promise, fresh>>

Ask(p) ==           \* ... and no answer comes: it may have arrived or not
    /\ CanWrite(p)
    /\ \/ sync' = sync
       \/ \E said \in Contents(p) : sync' = Sync(said)
    /\ exposed' = IF Mistake = "a write without an answer frees" THEN exposed \ {p} ELSE exposed
    /\ UNCHANGED <<key, known, leads, heard, sealed, patience, promise, fresh>>

----------------------------------------------------------------------------
(* Everybody reads /sync, sooner or later *)

ReadOwn(p) ==       \* what has arrived, or what it has removed; the one who replaced it may have done that, too
    /\ p \in leads /\ sync.leader \in {p, Nobody} /\ sync.version > known[p].version
    /\ known' = [known EXCEPT ![p] = sync]
    /\ UNCHANGED <<sync, key, leads, exposed, heard, sealed, patience, promise, fresh>>

Renew(p) ==         \* the leader key; whoever takes over by seals has it before he can remove /sync
    /\ p \in leads /\ key = p /\ known[p].leader = Nobody
    /\ exposed' = exposed \ {p}
    /\ UNCHANGED <<sync, key, known, leads, heard, sealed, patience, promise, fresh>>

NewAgentOfPrimary(p) ==     \* beside the running PostgreSQL; nobody knows what its predecessor has sent
    /\ p \in leads
    /\ exposed' = IF Mistake = "the primary's new agent trusts its luck" THEN exposed \ {p} ELSE exposed \union {p}
    /\ promise' = [promise EXCEPT ![p] = Nothing]
    /\ fresh' = [fresh EXCEPT ![p] = 0]
    /\ UNCHANGED <<sync, key, known, leads, heard, sealed, patience>>

Read(m) ==          \* a primary that was replaced is killed
    /\ sync.leader # m /\ sync.version > known[m].version
    /\ key # m
    /\ known' = [known EXCEPT ![m] = sync]
    /\ sealed' = sealed \ {m}
    /\ leads' = leads \ {m}
    /\ exposed' = exposed \ {m}
    /\ promise' = [promise EXCEPT ![m] = Nothing]
    /\ fresh' = [fresh EXCEPT ![m] = 0]
    /\ UNCHANGED <<sync, key, heard, patience>>

----------------------------------------------------------------------------
(* The standbys *)

Seal(m) ==
    /\ m \in known[m].standbys \ (sealed \union leads)
    /\ heard[m] = known[m].version \/ Mistake = "sealed on a version that no heartbeat has carried"
    /\ patience[m] = 0 \/ Mistake = "a seal does not wait for the silence"
    /\ sealed' = sealed \union {m}
    /\ patience' = [patience EXCEPT ![m] = 0]
    /\ UNCHANGED <<sync, key, known, leads, exposed, heard, promise, fresh>>

NewAgentOfStandby(m) ==     \* doesn't know what the old one has heard and promised; a seal is kept on disk
    /\ m \notin sealed \union leads
    /\ heard' = [heard EXCEPT ![m] = IF Mistake = "a standby's new agent trusts its luck" THEN known[m].version ELSE 0]
    /\ patience' = [patience EXCEPT ![m] = 0]
    /\ UNCHANGED <<sync, key, known, leads, exposed, sealed, promise, fresh>>

TakeOver(c) ==
    LET voters == {m \in sealed \intersect sync.standbys : known[m].version = sync.version}
        left == voters \ {c}
        said == IF sync.quorum < Size(left) THEN [leader |-> c, standbys |-> left, quorum |-> sync.quorum]
                ELSE [leader |-> c, standbys |-> {}, quorum |-> 0]
    IN  /\ c \in voters /\ Size(voters) > sync.quorum /\ sync.version < MaxVersion
        /\ sync' = Sync(said)
        /\ key' = c
        /\ known' = [known EXCEPT ![c] = sync']
        /\ leads' = leads \union {c}
        /\ exposed' = exposed \ {c}
        /\ sealed' = sealed \ {c}
        /\ UNCHANGED <<heard, patience, promise, fresh>>

----------------------------------------------------------------------------
Next ==
    \/ Tick
    \/ \E p, m \in Member : Hear(m, p) \/ Promised(p, m)
    \/ \E m \in Member :
        \/ Expose(m) \/ Write(m) \/ Ask(m) \/ ReadOwn(m) \/ Renew(m) \/ Read(m)
        \/ Seal(m) \/ TakeOver(m) \/ NewAgentOfStandby(m) \/ NewAgentOfPrimary(m)

Spec == Init /\ [][Next]_vars

(* Whoever isn't First could be anybody else. *)
Alike == {f \in [Member -> Member] : f[First] = First /\ {f[m] : m \in Member} = Member}
=============================================================================
