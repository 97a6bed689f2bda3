------------------------------- MODULE Epochs -------------------------------
(***************************************************************************)
(* A PBFT group changes its members by epochs.  No code implements this.   *)
(*                                                                         *)
(* The first valid change that is executed ends an epoch.  Its members     *)
(* sign a charter: the next epoch's number, log, state and members.  With  *)
(* a quorum of signatures that is the epoch certificate.                   *)
(*                                                                         *)
(* Each epoch has three correct members and a liar, whose signature is     *)
(* there whenever it helps, also after the end.  A set of members lists    *)
(* the correct ones, so {} is a group of liars.                            *)
(*                                                                         *)
(* Left out: views and single votes, since Order stands for module Pbft;   *)
(* transfers within an epoch; digests; bundles; progress.                  *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets, Witness

CONSTANTS Staying,    \* two correct members of all epochs; the third of epoch e is called e
          Kinds,      \* which commands are ordered
          MaxEpoch, MaxLength

VARIABLES node,       \* charter, executed log, state, whether the epoch has ended
          disk,       \* the same, as a restart finds it
          ordered,    \* logs with a quorum of COMMITs, and the charter that those name
          signed,     \* correct members' signatures of charters
          checked     \* who signed a checkpoint in which epoch

vars == <<node, disk, ordered, signed, checked>>

Node == Staying \cup 0 .. MaxEpoch
Planned(e) == Staying \cup {e}
IsQuorum(correct, members) == members = {} \/ Cardinality(correct \cap members) + 1 >= 3

IsPrefix(s, t) == Len(s) <= Len(t) /\ SubSeq(t, 1, Len(s)) = s
Last(s) == s[Len(s)]

(* One command of a client, sent any number of times.  Operators approve   *)
(* the planned change, and a rival that replaces only the liar.  The liar  *)
(* alone signs a coup.  A change may be ordered again in a later epoch.    *)
Command(kind, e, next, by) == [kind |-> kind, epoch |-> e, next |-> next, by |-> by]
Put == Command("put", 0, {}, {})
Changes(e) == {Command("change", e, Planned(e + 1), Staying),
               Command("rival", e, Planned(e), Staying), Command("coup", e, {}, {})}
Commands == {x \in {Put} \cup UNION {Changes(e) : e \in 0 .. MaxEpoch - 1} : x.kind \in Kinds}

IsValid(x, charter) ==
    /\ x # Put
    /\ x.epoch = charter.epoch
    /\ IsQuorum(x.by, charter.members)

Empty == [puts |-> 0, table |-> {}]
Wrong == [puts |-> 9, table |-> {}]
Apply(state, x) ==
    IF x = Put /\ x \notin state.table THEN [puts |-> state.puts + 1, table |-> {x}] ELSE state

Charter(e, log, state, members) == [epoch |-> e, log |-> log, state |-> state, members |-> members]
Genesis == Charter(0, <<>>, Empty, Planned(0))
Begin(c) == [charter |-> c, log |-> c.log, state |-> c.state, ended |-> FALSE]
Blank == Begin(Charter(0, <<>>, Empty, {}))

(* The liar offers what was signed, and the same with a field replaced.    *)
Offered == UNION {{m.next, [m.next EXCEPT !.state = Wrong], [m.next EXCEPT !.members = {}]} : m \in signed}
Covered(d) == d
Signers(c, d) == {m.by : m \in {m \in signed : m.charter = c /\ Covered(m.next) = Covered(d)}}
Certified(c) == {d \in Offered : IsQuorum(Signers(c, d), c.members)}

(* What a member or client can be brought to believe, from the genesis on. *)
RECURSIVE Chain(_)
Chain(e) == IF e = 0 THEN {Genesis} ELSE UNION {Certified(c) : c \in Chain(e - 1)}
Believed == TLCEval(UNION {Chain(e) : e \in 0 .. MaxEpoch})

Init ==
    /\ node = [n \in Node |-> IF n \in Planned(0) THEN Begin(Genesis) ELSE Blank]
    /\ disk = node /\ ordered = {} /\ signed = {} /\ checked = {}

TakesPart(n, c) == node[n].charter = c /\ ~\E m \in signed : m.by = n /\ m.charter = c
LogOf(c) ==
    LET logs == {c.log} \cup {o.log : o \in {o \in ordered : o.charter = c}} IN
    CHOOSE log \in logs : \A other \in logs : Len(other) <= Len(log)

(* An epoch orders one log, also behind its end.                           *)
Order(c) ==
    /\ Len(LogOf(c)) < MaxLength
    /\ IsQuorum({n \in Node : TakesPart(n, c)}, c.members)
    /\ \E x \in Commands : ordered' = ordered \cup {[charter |-> c, log |-> Append(LogOf(c), x)]}
    /\ UNCHANGED <<node, disk, signed, checked>>

(* Executing waits for no disk.                                            *)
Execute(n, o) ==
    /\ Len(o.log) = Len(node[n].log) + 1 /\ IsPrefix(node[n].log, o.log)
    /\ o.charter = node[n].charter
    /\ ~node[n].ended
    /\ node' = [node EXCEPT ![n].log = o.log, ![n].state = Apply(@, Last(o.log)),
                            ![n].ended = @ \/ IsValid(Last(o.log), node[n].charter)]
    /\ UNCHANGED <<disk, ordered, signed, checked>>

Sync(n) == disk' = [disk EXCEPT ![n] = node[n]]
Become(n, s) ==
    /\ node' = [node EXCEPT ![n] = s] /\ disk' = [disk EXCEPT ![n] = s]
    /\ UNCHANGED <<ordered, signed, checked>>

SignEnd(n) ==
    LET s == node[n]
        next == Charter(s.charter.epoch + 1, s.log, s.state, Last(s.log).next) IN
    /\ s.ended /\ Sync(n)
    /\ signed' = signed \cup {[by |-> n, charter |-> s.charter, next |-> next]}
    /\ UNCHANGED <<node, ordered, checked>>

(* Any state that fits the certificate is at hand: the liar may serve it.  *)
Start(n, c) ==
    /\ n \in c.members /\ c.epoch > node[n].charter.epoch
    /\ Become(n, Begin(c))

Checkpoint(n) ==
    /\ node[n].charter.epoch > 0 /\ TakesPart(n, node[n].charter) /\ Sync(n)
    /\ checked' = checked \cup {<<n, node[n].charter.epoch>>}
    /\ UNCHANGED <<node, ordered, signed>>

Delete(n, c) ==
    /\ n \notin c.members /\ c.epoch = node[n].charter.epoch + 1 /\ node[n] # Blank
    /\ IsQuorum({m \in Node : <<m, c.epoch>> \in checked}, c.members)
    /\ Become(n, Blank)

Restart(n) == node[n] # disk[n] /\ Become(n, disk[n])

Next ==
    \/ \E c \in Believed : Order(c) \/ \E n \in Node : Start(n, c) \/ Delete(n, c)
    \/ \E n \in Node : SignEnd(n) \/ Checkpoint(n) \/ Restart(n) \/ \E o \in ordered : Execute(n, o)

Spec == Init /\ [][Next]_vars

(* What one member has only in memory decides nothing for another.         *)
OneUnsynced == Cardinality({n \in Node : node[n] # disk[n]}) <= 1

(* Bounds of single configurations.                                        *)
PutFirst == \A o \in ordered : o.log[1] = Put
NoCheckpoints == checked = {}

Symmetry == Permutations(Staying)

-----------------------------------------------------------------------------
Held == Believed \cup {node[n] : n \in Node}

OneCertificate == LET all == Believed IN \A c, d \in all : c.epoch = d.epoch => c = d

(* It names a change that the epoch before approved and committed.         *)
EndIsRight == \A c \in Believed \ {Genesis} :
    /\ \E o \in ordered : o.log = c.log /\ o.charter.epoch = c.epoch - 1
    /\ LET x == Last(c.log) IN x.kind \in {"change", "rival"} /\ x.epoch = c.epoch - 1 /\ x.next = c.members

OneHistory == LET logs == {h.log : h \in Held} IN \A s, t \in logs : IsPrefix(s, t) \/ IsPrefix(t, s)

(* The client's command has run once, however often it was ordered.        *)
Puts(log) == {i \in DOMAIN log : log[i] = Put}
StateIsRight == \A h \in Held : h.state.puts = IF Puts(h.log) = {} THEN 0 ELSE 1

(* f + 1 correct disks have a certified state, or a later one.             *)
StateSurvives == \A c \in Believed : Cardinality({n \in Node : IsPrefix(c.log, disk[n].log)}) >= 2

THEOREM Spec => [](OneCertificate /\ EndIsRight /\ OneHistory /\ StateIsRight /\ StateSurvives)

Witnesses ==
    /\ Reached(1, "an entry behind the end is given up", \E o \in ordered, n \in Node :
            Len(o.log) = Len(node[n].log) /\ o.log # node[n].log)
    /\ Reached(2, "a newcomer gets a command of the epoch before again",
            Puts(node[1].charter.log) # {} /\ Puts(node[1].log) # Puts(node[1].charter.log))
    /\ Reached(3, "a member has deleted its copy", disk[0] = Blank)
    /\ Reached(4, "a restart would undo an end", \E n \in Node : node[n].ended /\ ~disk[n].ended)
    /\ Reached(5, "an epoch commits two valid changes", \E o \in ordered :
            Cardinality({x \in {o.log[i] : i \in DOMAIN o.log} : IsValid(x, o.charter)}) > 1)
    /\ Reached(6, "a member is two epochs behind", \E n, m \in Staying :
            node[n].charter.epoch = node[m].charter.epoch + 2)
=============================================================================
