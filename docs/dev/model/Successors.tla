----------------------------- MODULE Successors -----------------------------
(* Can two servers accept writes at the same time where commits don't wait for standbys?

   This is HeldWrites.tla with a quorum of zero: any one standby of the list may take over, so the primary needs the promises of
   all. The list is the key `successors`. What that model leaves out is modelled here, as nothing else protects such a cluster:
   - an agent dies alone, and its PostgreSQL goes on until the fencer ends it;
   - a lease ends and a member is elected, while a standby that has sealed still believes in the old list;
   - the list says how long the silence has to be, and that changes.

   Left out: lost answers, clocks and new agents, which are as in HeldWrites.tla; and the moment between a machine's awakening
   and the fencer's strike. *)
EXTENDS Integers, FiniteSets

CONSTANTS
    Member,
    First,          \* leads at the beginning
    Patience,       \* the longest silence, in ticks
    MaxVersion,
    Nobody,
    Mistake         \* "none", or the name of a deliberate mistake

VARIABLES
    list,           \* the key in the store: version, leader, standbys, silence
    key,            \* the holder of the leader key, or Nobody
    known,          \* known[m]: the list as m has read or written it last
    leads,          \* the members that run as primaries
    orphans,        \* those of them whose agent has died
    exposed,        \* those whose heartbeats have carried the version that they know
    heard,          \* heard[m]: the version that the last heartbeat has carried to m
    quiet,          \* quiet[m]: ticks since m has heard a heartbeat
    age,            \* age[p][m]: ticks since p has sent the last heartbeat that m has answered
    sealed          \* the standbys that have sealed on the version that they know

vars == <<list, key, known, leads, orphans, exposed, heard, quiet, age, sealed>>
Long == [m \in Member |-> Patience]

Init ==
    /\ list = [version |-> 1, leader |-> First, standbys |-> Member \ {First}, silence |-> Patience]
    /\ key = First
    /\ known = [m \in Member |-> list]
    /\ leads = {First}
    /\ orphans = {} /\ exposed = {} /\ sealed = {}
    /\ heard = [m \in Member |-> 0]
    /\ quiet = Long
    /\ age = [m \in Member |-> Long]

----------------------------------------------------------------------------
(* The agent holds the writes when the promises end. Without an agent the fencer ends PostgreSQL at the same moment. *)

IsPromised(p) ==
    LET promised == {m \in known[p].standbys : age[p][m] < known[p].silence}
    IN  IF Mistake = "one successor's promise is enough" THEN promised # {} ELSE promised = known[p].standbys

Accepts(p) ==
    /\ p \in leads
    /\ \/ p \notin exposed
       \/ IsPromised(p)
       \/ p \in orphans /\ Mistake = "the fencer knows the lease only"

NeverTwo == \A p, q \in leads : Accepts(p) /\ Accepts(q) => p = q

----------------------------------------------------------------------------
(* The primary *)

Older(ticks) == [m \in Member |-> IF ticks[m] < Patience THEN ticks[m] + 1 ELSE Patience]

Tick ==
    /\ quiet' = Older(quiet)
    /\ age' = [p \in Member |-> Older(age[p])]
    /\ UNCHANGED <<list, key, known, leads, orphans, exposed, heard, sealed>>

Expose(p) ==
    /\ p \in leads \ (exposed \union orphans)
    /\ exposed' = exposed \union {p}
    /\ UNCHANGED <<list, key, known, leads, orphans, heard, quiet, age, sealed>>

Heartbeat(p, m) ==      \* the answer comes, or is lost
    /\ p \in leads \ orphans /\ m \notin leads \union sealed /\ known[m].leader = p
    /\ quiet' = [quiet EXCEPT ![m] = 0]
    /\ heard' = [heard EXCEPT ![m] = IF p \in exposed THEN known[p].version ELSE 0]
    /\ age' \in {age, [age EXCEPT ![p][m] = 0]}
    /\ UNCHANGED <<list, key, known, leads, orphans, exposed, sealed>>

Replace(p, standbys, silence) ==
    /\ list.version < MaxVersion
    /\ list' = [version |-> list.version + 1, leader |-> p, standbys |-> standbys, silence |-> silence]
    /\ known' = [known EXCEPT ![p] = list']

Write(p) ==
    /\ p \in leads \ orphans /\ list.version = known[p].version
    /\ \E standbys \in SUBSET (Member \ {p}), silence \in 1..Patience : Replace(p, standbys, silence)
    /\ exposed' = exposed \ {p}
    /\ UNCHANGED <<key, leads, orphans, heard, quiet, age, sealed>>

DropAlone(p) ==
    /\ Mistake = "a silent successor is dropped without the store" /\ p \in leads \ orphans
    /\ known' = [known EXCEPT ![p].standbys = {m \in @ : age[p][m] < known[p].silence}]
    /\ UNCHANGED <<list, key, leads, orphans, exposed, heard, quiet, age, sealed>>

AgentDies(p) ==
    /\ p \in leads \ orphans
    /\ orphans' = orphans \union {p}
    /\ UNCHANGED <<list, key, known, leads, exposed, heard, quiet, age, sealed>>

Ends(p) ==              \* with its lease, or before
    /\ p \in leads
    /\ leads' = leads \ {p} /\ orphans' = orphans \ {p} /\ exposed' = exposed \ {p}
    /\ key' = IF key = p THEN Nobody ELSE key
    /\ age' = [age EXCEPT ![p] = Long]
    /\ UNCHANGED <<list, known, heard, quiet, sealed>>

----------------------------------------------------------------------------
(* The standbys *)

Read(m) ==
    /\ m \notin leads /\ list.version > known[m].version
    /\ known' = [known EXCEPT ![m] = list]
    /\ sealed' = sealed \ {m}
    /\ UNCHANGED <<list, key, leads, orphans, exposed, heard, quiet, age>>

Seal(m) ==
    /\ m \in known[m].standbys \ (sealed \union leads) /\ heard[m] = known[m].version
    /\ quiet[m] >= IF Mistake = "a standby waits as long as its own settings say" THEN 1 ELSE known[m].silence
    /\ sealed' = sealed \union {m}
    /\ UNCHANGED <<list, key, known, leads, orphans, exposed, heard, quiet, age>>

Leads(m) ==
    /\ leads' = leads \union {m} /\ sealed' = sealed \ {m}
    /\ UNCHANGED <<orphans, exposed, heard, quiet, age>>

TakeOver(m) ==          \* list and leader key at once, however late the request arrives
    /\ m \in sealed /\ known[m].version = list.version
    /\ Replace(m, {}, Patience) /\ key' = m /\ Leads(m)

Elected(m) ==
    /\ key = Nobody /\ key' = m /\ m \notin leads
    /\ UNCHANGED <<list, known, leads, orphans, exposed, heard, quiet, age, sealed>>

Promote(m) ==           \* by a view of the store in which the leader key is its own
    /\ key = m /\ m \notin leads /\ Leads(m) /\ UNCHANGED key
    /\ IF Mistake = "an elected member leaves the list as it is"
       THEN UNCHANGED <<list, known>> ELSE Replace(m, {}, Patience)

----------------------------------------------------------------------------
Next ==
    \/ Tick
    \/ \E p, m \in Member : Heartbeat(p, m)
    \/ \E m \in Member :
        \/ Expose(m) \/ Write(m) \/ DropAlone(m) \/ AgentDies(m) \/ Ends(m)
        \/ Read(m) \/ Seal(m) \/ TakeOver(m) \/ Elected(m) \/ Promote(m)

Spec == Init /\ [][Next]_vars

(* The members other than First are interchangeable. *)
Alike == {f \in [Member -> Member] : f[First] = First /\ {f[m] : m \in Member} = Member}
=============================================================================
