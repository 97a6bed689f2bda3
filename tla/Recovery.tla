------------------------------ MODULE Recovery ------------------------------
(***************************************************************************)
(* A member whose disk was replaced by an older copy of itself, and that   *)
(* knows it: how it comes back without breaking what it had promised.      *)
(*                                                                         *)
(* It asks every other member for its term and its last entry, and takes   *)
(* part in nothing until all have answered.  Then it goes on where it      *)
(* cannot vote twice, votes for no log that lacks what it may have held,   *)
(* and does not campaign before its own log has it.                        *)
(*                                                                         *)
(* Votes, requests for votes and acknowledgements of its earlier life may  *)
(* arrive at any time: all that was ever sent stays.                       *)
(*                                                                         *)
(* Sources: Liskov and Cowling, "Viewstamped Replication Revisited", 4.3,  *)
(* for the question; Raft paper, 5.2 to 5.4, for the rest.                 *)
(* Left out: what a member must notice to know that it has forgotten;      *)
(* crashes that lose nothing; snapshots.                                   *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets, Witness

CONSTANTS Nodes, Nobody, MaxTerm, MaxLength, MaxLosses

VARIABLES term, vote, role, log,
          held,       \* the newest entry that a member may have held; Unknown while it asks
          answers,    \* what it was told: <<who, term, entry>>
          asks,       \* requests for votes: <<term, candidate, its last entry>>
          votes,      \* votes that were given: <<term, voter, candidate>>
          acks,       \* <<term, follower, index>>
          led,        \* who ever led: <<term, leader>>
          committed,  \* what was committed: <<term of the leader, entries>>
          losses

vars == <<term, vote, role, log, held, answers, asks, votes, acks, led, committed, losses>>
talk == <<asks, votes, acks>>

Unknown == <<MaxTerm + 1, 0>>
None == <<0, 0>>

AtLeast(a, b) == a[1] > b[1] \/ (a[1] = b[1] /\ a[2] >= b[2])
Newest(entries) == CHOOSE a \in entries : \A b \in entries : AtLeast(a, b)
Last(n) == IF log[n] = <<>> THEN None ELSE <<log[n][Len(log[n])], Len(log[n])>>
Held(n) == Newest({Last(n), held[n]})
IsPrefix(s, t) == Len(s) <= Len(t) /\ s = SubSeq(t, 1, Len(s))
IsQuorum(nodes) == 2 * Cardinality(nodes) > Cardinality(Nodes)
TakesPart(n) == held[n] # Unknown

Init ==
    /\ term = [n \in Nodes |-> 0] /\ vote = [n \in Nodes |-> Nobody]
    /\ role = [n \in Nodes |-> "Follower"] /\ log = [n \in Nodes |-> <<>>]
    /\ held = [n \in Nodes |-> None] /\ answers = [n \in Nodes |-> {}]
    /\ asks = {} /\ votes = {} /\ acks = {} /\ led = {} /\ committed = {} /\ losses = 0

(* Enters a later term, or stays in its own.                                *)
Follow(n, t) ==
    /\ term' = [term EXCEPT ![n] = t]
    /\ role' = [role EXCEPT ![n] = "Follower"]

Campaign(n) ==
    LET t == term[n] + 1 IN
    /\ t <= MaxTerm /\ TakesPart(n) /\ AtLeast(Last(n), held[n])
    /\ term' = [term EXCEPT ![n] = t] /\ vote' = [vote EXCEPT ![n] = n]
    /\ role' = [role EXCEPT ![n] = "Candidate"]
    /\ asks' = asks \cup {<<t, n, Last(n)>>}
    /\ votes' = votes \cup {<<t, n, n>>}
    /\ UNCHANGED <<log, held, answers, acks, led, committed, losses>>

Vote(n, ask) ==
    LET t == ask[1] c == ask[2] IN
    /\ c # n
    /\ t > term[n] \/ (t = term[n] /\ vote[n] \in {Nobody, c})
    /\ TakesPart(n)
    /\ AtLeast(ask[3], Held(n))
    /\ Follow(n, t) /\ vote' = [vote EXCEPT ![n] = c]
    /\ votes' = votes \cup {<<t, n, c>>}
    /\ UNCHANGED <<log, held, answers, asks, acks, led, committed, losses>>

(* An entry of its own opens a leader's term.                               *)
Lead(n) ==
    /\ role[n] = "Candidate" /\ Len(log[n]) < MaxLength
    /\ IsQuorum({v \in Nodes : <<term[n], v, n>> \in votes})
    /\ role' = [role EXCEPT ![n] = "Leader"]
    /\ log' = [log EXCEPT ![n] = Append(@, term[n])]
    /\ led' = led \cup {<<term[n], n>>}
    /\ UNCHANGED <<term, vote, held, answers, talk, committed, losses>>

(* A follower has the leader's first k entries, and says so.                *)
Copy(l, n, k) ==
    LET entries == SubSeq(log[l], 1, k) IN
    /\ role[l] = "Leader" /\ n # l /\ term[n] <= term[l] /\ TakesPart(n)
    /\ log' = IF IsPrefix(entries, log[n]) THEN log ELSE [log EXCEPT ![n] = entries]
    /\ Follow(n, term[l])
    /\ vote' = IF term[n] = term[l] THEN vote ELSE [vote EXCEPT ![n] = Nobody]
    /\ acks' = acks \cup {<<term[l], n, k>>}
    /\ UNCHANGED <<held, answers, asks, votes, led, committed, losses>>

Commit(l, k) ==
    /\ role[l] = "Leader" /\ log[l][k] = term[l]
    /\ IsQuorum({l} \cup {n \in Nodes : \E i \in k .. MaxLength : <<term[l], n, i>> \in acks})
    /\ committed' = committed \cup {<<term[l], SubSeq(log[l], 1, k)>>}
    /\ UNCHANGED <<term, vote, role, log, held, answers, talk, led, losses>>

LearnTerm(n, m) ==
    /\ term[m] > term[n] /\ TakesPart(n) /\ TakesPart(m)
    /\ Follow(n, term[m]) /\ vote' = [vote EXCEPT ![n] = Nobody]
    /\ UNCHANGED <<log, held, answers, talk, led, committed, losses>>

(* The first k entries are left, and no vote.                               *)
Lose(n, k) ==
    LET left == SubSeq(log[n], 1, k) IN
    /\ losses < MaxLosses /\ TakesPart(n)
    /\ log' = [log EXCEPT ![n] = left]
    /\ Follow(n, IF k = 0 THEN 0 ELSE left[k]) /\ vote' = [vote EXCEPT ![n] = Nobody]
    /\ held' = [held EXCEPT ![n] = Unknown] /\ answers' = [answers EXCEPT ![n] = {}]
    /\ losses' = losses + 1
    /\ UNCHANGED <<talk, led, committed>>

Answer(m, n) ==
    /\ ~TakesPart(n) /\ TakesPart(m) /\ \A a \in answers[n] : a[1] # m
    /\ answers' = [answers EXCEPT ![n] = @ \cup {<<m, term[m], Held(m)>>}]
    /\ UNCHANGED <<term, vote, role, log, held, talk, led, committed, losses>>

(* Who lost no entry stays in the latest term, without a vote to give.      *)
Return(n) ==
    LET latest == CHOOSE t \in {a[2] : a \in answers[n]} \cup {term[n]} :
                     \A a \in answers[n] : t >= a[2] /\ t >= term[n]
        newest == Newest({a[3] : a \in answers[n]})
        whole == AtLeast(Last(n), newest)
    IN
    /\ ~TakesPart(n) /\ {a[1] : a \in answers[n]} = Nodes \ {n}
    /\ held' = [held EXCEPT ![n] = newest] /\ answers' = [answers EXCEPT ![n] = {}]
    /\ Follow(n, IF whole THEN latest ELSE latest + 1)
    /\ vote' = [vote EXCEPT ![n] = IF whole THEN n ELSE Nobody]
    /\ UNCHANGED <<log, talk, led, committed, losses>>

(* Members are interchangeable.                                             *)
Symmetry == Permutations(Nodes)

Next ==
    \/ \E n \in Nodes : Campaign(n) \/ Lead(n) \/ Return(n)
    \/ \E n \in Nodes, ask \in asks : Vote(n, ask)
    \/ \E l, n \in Nodes : \E k \in 1 .. Len(log[l]) : Copy(l, n, k)
    \/ \E n \in Nodes : \E k \in 1 .. Len(log[n]) : Commit(n, k)
    \/ \E n \in Nodes : \E k \in 0 .. Len(log[n]) : Lose(n, k)
    \/ \E n, m \in Nodes : LearnTerm(n, m) \/ Answer(n, m)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* I-R1 *)
OneLeaderPerTerm == \A a, b \in led : a[1] = b[1] => a = b

(* I-R4 *)
LeadersAreComplete ==
    \A l \in Nodes : role[l] = "Leader" => \A c \in committed : c[1] < term[l] => IsPrefix(c[2], log[l])

(* I-R5 *)
CommittedAgrees == \A a, b \in committed : IsPrefix(a[2], b[2]) \/ IsPrefix(b[2], a[2])

THEOREM Spec => [](OneLeaderPerTerm /\ LeadersAreComplete /\ CommittedAgrees)

Witnesses ==
    /\ Reached(1, "a committed entry is lost by a member", \E n \in Nodes, c \in committed :
            ~TakesPart(n) /\ <<c[1], n, Len(c[2])>> \in acks /\ ~IsPrefix(c[2], log[n]))
    /\ Reached(2, "a member that lost entries is back", \E n \in Nodes : TakesPart(n) /\ held[n] # None /\ ~AtLeast(Last(n), held[n]))
    /\ Reached(3, "a member that lost data has caught up", \E n \in Nodes : TakesPart(n) /\ held[n] # None /\ AtLeast(Last(n), held[n]))
    /\ Reached(4, "a member that lost data leads", \E n \in Nodes : role[n] = "Leader" /\ held[n] # None)
=============================================================================
