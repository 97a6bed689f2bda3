-------------------------------- MODULE Pbft --------------------------------
(***************************************************************************)
(* PBFT on one chained log, with replicas that lie.                        *)
(*                                                                         *)
(* What was signed is available to everybody for ever, so loss, delay and  *)
(* replay need no state.  Faulty replicas have none either: their          *)
(* signature is there whenever it helps.  Nothing that a primary says is   *)
(* relied on, so every primary is taken for a liar: each replica may be    *)
(* shown any proposal, and any quorum of VIEW-CHANGEs.                     *)
(*                                                                         *)
(* Sources: Castro and Liskov 1999, sections 4.2 and 4.4; for the chain    *)
(* docs/design/pbft.md.                                                    *)
(* Left out: checkpoints; digests, since a log stands for itself; the time *)
(* between a write and its message, since a crash there loses the message. *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets, Witness

CONSTANTS Correct,    \* the replicas that do not lie
          Faulty,     \* how many do
          Value,      \* batches
          MaxView, MaxLength

VARIABLES replica,    \* view, whether it was entered, log, lock
          disk,       \* the same, as a restart finds it
          signed,     \* all that correct replicas ever signed
          known,      \* known[r]: what r knows to be committed
          truth       \* history: the longest of those

vars == <<replica, disk, signed, known, truth>>

Quorum == (Cardinality(Correct) + 2 * Faulty) \div 2 + 1
View == 1 .. MaxView

Logs == INSTANCE AppendOnlyLogs WITH Group <- {1}, Node <- Correct, Entry <- Value,
                                     truth <- <<truth>>, known <- <<known>>
IsPrefix(s, t) == Logs!IsPrefix(s, t)
OneChain(s, t) == IsPrefix(s, t) \/ IsPrefix(t, s)

(* A vote is for a log in a view.  With a quorum of PREPAREs that is a      *)
(* certificate; the highest one that a replica has is its lock.             *)
At(v, log) == [view |-> v, log |-> log]
NoLock == At(0, <<>>)
AtMost(a, b) == a.view < b.view \/ (a.view = b.view /\ Len(a.log) <= Len(b.log))

Said(r, kind, v, at) == [by |-> r, kind |-> kind, view |-> v, at |-> at]
Vote(r, kind, at) == Said(r, kind, at.view, at)
Voters(kind, at) == {m.by : m \in {m \in signed : m.at = at /\ m.kind = kind}}
IsQuorum(correct) == Cardinality(correct) + Faulty >= Quorum

(* TLCEval(S) is S.  Without it TLC filters the set again at each use.      *)
Backed(kind) ==
    TLCEval({at \in {m.at : m \in {m \in signed : m.kind = kind}} : IsQuorum(Voters(kind, at))})
Prepared == Backed("prepare")
Committed == Backed("commit")

(* Where view v may begin: at the highest lock of a quorum.  A faulty       *)
(* replica reports any certificate that exists.  Liars alone are no quorum. *)
Changes(v) == {m \in signed : m.kind = "view-change" /\ m.view = v}
Begins(v) ==
    LET changes == TLCEval(Changes(v)) IN
    IF changes = {} THEN {} ELSE
    TLCEval({at \in Prepared \cup {NoLock} :
        at.view < v /\ IsQuorum({m.by : m \in {c \in changes : AtMost(c.at, at)}})})

Init ==
    /\ replica = [r \in Correct |-> [view |-> 1, entered |-> TRUE, log |-> <<>>, lock |-> NoLock]]
    /\ disk = replica /\ signed = {}
    /\ known = [r \in Correct |-> <<>>] /\ truth = <<>>

(* r writes its new state, and then signs.                                  *)
Sign(r, state, message) ==
    /\ replica' = [replica EXCEPT ![r] = state]
    /\ disk' = [disk EXCEPT ![r] = state]
    /\ signed' = signed \cup {message}
    /\ UNCHANGED <<known, truth>>

Prepare(r, v, log) ==
    Sign(r, [replica[r] EXCEPT !.view = v, !.entered = TRUE, !.log = log], Vote(r, "prepare", At(v, log)))

TakesPart(r, v) == replica[r].entered /\ replica[r].view = v

(* A PRE-PREPARE only ever extends the log.                                 *)
Accept(r, value) ==
    /\ replica[r].entered /\ Len(replica[r].log) < MaxLength
    /\ Prepare(r, replica[r].view, Append(replica[r].log, value))

(* A certificate of the view replaces what contradicts it.                  *)
Follow(r, at) ==
    /\ TakesPart(r, at.view) /\ ~IsPrefix(at.log, replica[r].log)
    /\ Prepare(r, at.view, at.log)

Lock(r, at) ==
    /\ TakesPart(r, at.view) /\ IsPrefix(at.log, replica[r].log)
    /\ ~AtMost(at, replica[r].lock)
    /\ Sign(r, [replica[r] EXCEPT !.lock = at], Vote(r, "commit", at))

(* In any view, of any view.                                                *)
Learn(r, log) ==
    /\ ~IsPrefix(log, known[r])
    /\ known' = [known EXCEPT ![r] = log]
    /\ truth' = IF Len(log) > Len(truth) THEN log ELSE truth
    /\ UNCHANGED <<replica, disk, signed>>

Leave(r, v) ==
    /\ v > replica[r].view
    /\ Sign(r, [replica[r] EXCEPT !.view = v, !.entered = FALSE], Said(r, "view-change", v, replica[r].lock))

Enter(r, v, begins) ==
    /\ v >= replica[r].view /\ ~TakesPart(r, v)
    /\ Prepare(r, v, begins.log)

(* What is committed is not stored.                                         *)
Restart(r) ==
    /\ replica' = [replica EXCEPT ![r] = disk[r]]
    /\ known' = [known EXCEPT ![r] = <<>>]
    /\ UNCHANGED <<disk, signed, truth>>

Next ==
    \/ \E r \in Correct : Restart(r) \/ \E value \in Value : Accept(r, value)
    \/ \E at \in Prepared, r \in Correct : Follow(r, at) \/ Lock(r, at)
    \/ \E at \in Committed, r \in Correct : Learn(r, at.log)
    \/ \E v \in View, r \in Correct : Leave(r, v)
    \/ \E v \in View : \E begins \in Begins(v), r \in Correct : Enter(r, v, begins)

Spec == Init /\ [][Next]_vars

(* What one replica knows decides nothing for another.                      *)
OneKnows == Cardinality({r \in Correct : known[r] # <<>>}) <= 1

Symmetry == Permutations(Correct) \cup Permutations(Value)

-----------------------------------------------------------------------------
(* Certificates of one view lie on one chain.                               *)
I_B1 == \A a, b \in Prepared : a.view = b.view => OneChain(a.log, b.log)

(* Every later view begins with what is committed.                          *)
I_B3 == \A at \in Committed : \A v \in at.view + 1 .. MaxView :
            \A begins \in Begins(v) : IsPrefix(at.log, begins.log)

(* All that is committed is of one log.                                     *)
I_B4 == \A a, b \in Committed : OneChain(a.log, b.log)

(* Who has left a view signs nothing in it.                                 *)
I_B10 == [][\A new \in signed' \ signed, old \in signed : new.by = old.by => new.view >= old.view]_vars

(* The group is one log that only grows.                                    *)
F1 == Logs!Grows

THEOREM Spec => [](I_B1 /\ I_B3 /\ I_B4) /\ I_B10 /\ F1

Witnesses ==
    /\ Reached(1, "a replica signs for two chains in one view", \E a, b \in signed :
            a.by = b.by /\ a.at.view = b.at.view /\ ~OneChain(a.at.log, b.at.log))
    /\ Reached(2, "a view may begin in two ways", \E v \in View : Cardinality(Begins(v)) > 1)
    /\ Reached(3, "a certificate is given up", \E a \in Prepared : ~OneChain(a.log, truth))
    /\ Reached(4, "a batch is committed in two views", \E a, b \in Committed :
            a.log = b.log /\ a.log # <<>> /\ a.view # b.view)
=============================================================================
