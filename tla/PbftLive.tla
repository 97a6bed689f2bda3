------------------------------ MODULE PbftLive ------------------------------
(***************************************************************************)
(* Every correct replica gets to know a committed batch, whatever the      *)
(* faulty ones do or leave undone.                                         *)
(*                                                                         *)
(* Assumed: what correct replicas signed arrives some day.  Views are      *)
(* bounded here, so "patience doubles, and primaries take turns" becomes:  *)
(* the last view has a correct primary, and nobody complains about it.     *)
(*                                                                         *)
(* Source: Castro and Liskov 1999, section 4.5.2.                          *)
(* Left out: clocks; restarts.                                             *)
(***************************************************************************)
EXTENDS Pbft

VARIABLE newView      \* the beginning that the last primary has chosen, as a set

all == <<vars, newView>>

Proposal == CHOOSE value \in Value : TRUE

(* A replica complains while it is not served, and about views that it has  *)
(* left.  The f + 1 complaints that end a view may have f of liars.         *)
Complaints(v) ==
    Cardinality({r \in Correct : replica[r].view > v \/ (replica[r].view = v /\ known[r] = <<>>)})
GivesUp(r, liars) ==
    /\ replica[r].view < MaxView /\ Complaints(replica[r].view) + liars > Faulty
    /\ Leave(r, replica[r].view + 1)

NewView == newView = {} /\ (\E begins \in Begins(MaxView) : newView' = {begins}) /\ UNCHANGED vars

Unaided(kind) == {at \in Backed(kind) : Cardinality(Voters(kind, at)) >= Quorum}

(* What happens without any help of the faulty ones.                        *)
Progress ==
    \/ Cardinality(Changes(MaxView)) >= Quorum /\ NewView
    \/ /\ UNCHANGED newView
       /\ \/ \E r \in Correct :
                \/ GivesUp(r, 0)
                \/ \E begins \in newView : Enter(r, MaxView, begins)
                \/ replica[r].view = MaxView /\ Accept(r, Proposal)
                \/ \E other \in Correct : Learn(r, known[other])   \* it shows its COMMITs
          \/ \E at \in Unaided("prepare") : \E r \in Correct : Lock(r, at)
          \/ \E at \in Unaided("commit") : \E r \in Correct : Learn(r, at.log)

(* What they can bring about besides.                                       *)
Lies ==
    \/ NewView
    \/ /\ UNCHANGED newView
       /\ \/ \E r \in Correct :
                \/ GivesUp(r, Faulty)
                \/ replica[r].view < MaxView /\ \E value \in Value : Accept(r, value)
          \/ \E v \in View \ {MaxView} : \E begins \in Begins(v), r \in Correct : Enter(r, v, begins)
          \/ \E at \in Prepared, r \in Correct : Follow(r, at) \/ Lock(r, at)
          \/ \E at \in Committed, r \in Correct : Learn(r, at.log)

LiveSpec == Init /\ newView = {} /\ [][Progress \/ Lies]_all /\ WF_all(Progress)

I_B12 == <>(\A r \in Correct : known[r] # <<>>)

THEOREM LiveSpec => I_B12
=============================================================================
