------------------------------- MODULE Rejoin -------------------------------
(***************************************************************************)
(* A member that lost its disk comes back without hearing everybody.       *)
(*                                                                         *)
(* A quorum confirms a leader to it, and later a leader of a higher term.  *)
(* That one was elected after the loss and has committed an entry, so no   *)
(* campaign that holds a forgotten vote can win any more.                  *)
(*                                                                         *)
(* It takes five members for a quorum to leave one out.  To keep the       *)
(* search small, First has led term 1, only First and Rival campaign, only *)
(* Wiped loses its disk, and logs are copied whole.                        *)
(* Left out: the messages of a read, which is one step here; the term that *)
(* the member enters to force the election; what Recovery leaves out.      *)
(***************************************************************************)
EXTENDS Recovery

CONSTANTS First, Rival, Wiped

VARIABLE confirmed  \* the first term whose leader was confirmed to Wiped; 0: none yet

RejoinInit ==
    /\ term = [n \in Nodes |-> 1] /\ vote = [n \in Nodes |-> First]
    /\ role = [n \in Nodes |-> IF n = First THEN "Leader" ELSE "Follower"]
    /\ log = [n \in Nodes |-> <<1>>]
    /\ held = [n \in Nodes |-> None] /\ answers = [n \in Nodes |-> {}]
    /\ asks = {} /\ votes = {} /\ acks = {<<1, n, 1>> : n \in Nodes \ {First}}
    /\ led = {<<1, First>>} /\ committed = {<<1, <<1>>>>} /\ losses = 0 /\ confirmed = 0

(* When a leader returns a read index.                                      *)
Confirms(l) ==
    /\ role[l] = "Leader" /\ <<term[l], log[l]>> \in committed
    /\ IsQuorum({n \in Nodes : TakesPart(n) /\ term[n] = term[l]})

FirstRead(l) ==
    /\ ~TakesPart(Wiped) /\ confirmed = 0 /\ Confirms(l)
    /\ confirmed' = term[l] /\ UNCHANGED vars

SecondRead(l) ==
    /\ ~TakesPart(Wiped) /\ confirmed > 0 /\ Confirms(l)
    /\ term[l] > confirmed
    /\ Follow(Wiped, term[l]) /\ vote' = [vote EXCEPT ![Wiped] = Wiped]
    /\ held' = [held EXCEPT ![Wiped] = Last(l)] /\ confirmed' = 0
    /\ UNCHANGED <<log, answers, talk, led, committed, losses>>

(* Rival's campaigns are from before the loss, and First's follow it.       *)
Campaigns(l) == Campaign(l) /\ (l = Rival <=> losses = 0)

Step ==
    \/ \E l \in {First, Rival} :
        \/ Campaigns(l) \/ Lead(l) \/ Commit(l, Len(log[l]))
        \/ \E n \in Nodes : Copy(l, n, Len(log[l]))
    \/ \E n \in Nodes, ask \in asks : Vote(n, ask)
    \/ Lose(Wiped, 0)

RejoinNext ==
    \/ Step /\ UNCHANGED confirmed
    \/ \E l \in {First, Rival} : FirstRead(l) \/ SecondRead(l)

RejoinSpec == RejoinInit /\ [][RejoinNext]_<<vars, confirmed>>

Others == Permutations(Nodes \ {First, Rival, Wiped})

RejoinWitnesses ==
    Reached(1, "a forgotten vote outlasts the recovery",
        TakesPart(Wiped) /\ role[Rival] = "Candidate" /\ term[Rival] > term[Wiped]
            /\ <<term[Rival], Wiped, Rival>> \in votes)
=============================================================================
