------------------------------ MODULE Fencing ------------------------------
(* A primary whose agent freezes or dies, its fencer, and one other member.                                        *)
(* There is no clock. The fencer acts before the lock can expire, and each of the agent's steps can be delayed      *)
(* without limit, so the agent's knowledge can be arbitrarily old.                                                  *)
CONSTANT Mistake

VARIABLES
    lock,      \* "old", "other" or "free"
    lease,     \* whether the fencer's deadline is in the future
    agent,     \* "alive" or "dead"
    step,      \* the agent's progress from a suspension to its end
    server,    \* the old primary: "running", "suspended" or "killed"
    other,     \* "replica", "primary" or "down"
    promoted   \* whether the DCS records a promotion of the other member

vars == <<lock, lease, agent, step, server, other, promoted>>

Init == /\ lock = "old" /\ lease = TRUE /\ agent = "alive" /\ step = "idle"
        /\ server = "running" /\ other = "replica" /\ promoted = FALSE

AgentDies == agent' = "dead" /\ UNCHANGED <<lock, lease, step, server, other, promoted>>

DeadlinePasses ==
    /\ lease /\ lease' = FALSE
    /\ server' = IF server = "killed" \/ agent = "dead" THEN "killed" ELSE "suspended"
    /\ UNCHANGED <<lock, agent, step, other, promoted>>

\* The agent has died, or has not returned within ttl.
FencerKills == ~lease /\ server' = "killed" /\ UNCHANGED <<lock, lease, agent, step, other, promoted>>

LockExpires == /\ (lock = "old" /\ ~lease) \/ (lock = "other" /\ other = "down")
               /\ lock' = "free" /\ UNCHANGED <<lease, agent, step, server, other, promoted>>

OtherIsPromoted == /\ lock = "free" /\ other = "replica"
                   /\ lock' = "other" /\ other' = "primary" /\ promoted' = TRUE
                   /\ UNCHANGED <<lease, agent, step, server>>

OtherFails == other = "primary" /\ other' = "down" /\ UNCHANGED <<lock, lease, agent, step, server, promoted>>

Returned == agent = "alive" /\ server = "suspended"

Renew == /\ Returned /\ step = "idle" /\ lock = "old"
         /\ lease' = TRUE /\ step' = "verified" /\ UNCHANGED <<lock, agent, server, other, promoted>>

ReadFreeLock == /\ Returned /\ step = "idle" /\ lock = "free" /\ ~promoted
                /\ step' = "racing" /\ UNCHANGED <<lock, lease, agent, server, other, promoted>>

Acquire == /\ Returned /\ step = "racing" /\ lock = "free"
           /\ lock' = "old" /\ lease' = TRUE
           /\ step' = IF Mistake = "no read after the election" THEN "verified" ELSE "acquired"
           /\ UNCHANGED <<agent, server, other, promoted>>

ReadOwnLock == /\ Returned /\ step = "acquired" /\ lock = "old" /\ ~promoted
               /\ step' = "verified" /\ UNCHANGED <<lock, lease, agent, server, other, promoted>>

Resume == /\ Returned /\ step = "verified" /\ (lease \/ Mistake = "resumed without a lease")
          /\ server' = "running" /\ step' = "idle" /\ UNCHANGED <<lock, lease, agent, other, promoted>>

\* A new HA cycle. A lock that has not been verified stays so.
StartOver == /\ Returned /\ (step = "racing" \/ step = "verified" \/ (step = "acquired" /\ lock # "old"))
             /\ step' = "idle" /\ UNCHANGED <<lock, lease, agent, server, other, promoted>>

AgentKills == /\ Returned /\ (lock = "other" \/ promoted)
              /\ server' = "killed" /\ UNCHANGED <<lock, lease, agent, step, other, promoted>>

Next == \/ AgentDies \/ DeadlinePasses \/ FencerKills \/ LockExpires \/ OtherIsPromoted \/ OtherFails
        \/ Renew \/ ReadFreeLock \/ Acquire \/ ReadOwnLock \/ Resume \/ StartOver \/ AgentKills

Spec == Init /\ [][Next]_vars

\* The old primary never accepts writes after another member's promotion.
Safety == server = "running" => ~promoted

\* An agent that returns before a promotion can always take a step towards the resumption.
Progress == Returned /\ ~promoted => ENABLED (Renew \/ ReadFreeLock \/ Acquire \/ ReadOwnLock \/ Resume \/ StartOver)
=============================================================================
