------------------------------- MODULE Epochs -------------------------------
(***************************************************************************)
(* A PBFT group changes its members by epochs, over one log.               *)
(*                                                                         *)
(* Nobody accepts an entry behind a change of its epoch.  Who has          *)
(* committed the change signs a charter: the next epoch's number, log and  *)
(* members.  With quorums of the old and of the next members that is the   *)
(* epoch certificate.                                                      *)
(*                                                                         *)
(* Each epoch has three correct members and a liar, whose signature is     *)
(* there whenever it helps, also after the end.  A set of members lists    *)
(* the correct ones, so {} is a group of liars.                            *)
(*                                                                         *)
(* Left out: views and single votes, since Order stands for module Pbft;   *)
(* the steps before a release; state transfers; bundles; progress.         *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets, Witness

CONSTANTS Staying,    \* two correct members of all epochs; the third of epoch e is called e
          Kinds,      \* which entries are proposed
          MaxEpoch, MaxLength

VARIABLES node,       \* charter, log, how much of it is locked and committed, the state there
          disk,       \* the same, as a restart finds it
          ordered,    \* logs with a quorum of COMMITs, and the charter that those name
          signed      \* correct nodes' signatures of charters

vars == <<node, disk, ordered, signed>>

Node == Staying \cup 0 .. MaxEpoch
Planned(e) == Staying \cup {e}
IsQuorum(correct, members) == members = {} \/ Cardinality(correct \cap members) + 1 >= 3

IsPrefix(s, t) == Len(s) <= Len(t) /\ SubSeq(t, 1, Len(s)) = s
Last(s) == s[Len(s)]

(* One command of a client, sent any number of times.  Members release the *)
(* planned change, and a rival that replaces only the liar.  The liar      *)
(* alone signs a coup.  A change may be proposed in any epoch.             *)
Command(kind, e, next, by) == [kind |-> kind, epoch |-> e, next |-> next, by |-> by]
Put == Command("put", 0, {}, {})
Changes(e) == {Command("change", e, Planned(e + 1), Staying),
               Command("rival", e, Planned(e), Staying), Command("coup", e, {}, {})}
Commands == {x \in {Put} \cup UNION {Changes(e) : e \in 0 .. MaxEpoch - 1} : x.kind \in Kinds}

IsValid(x, charter) ==
    /\ x.epoch = charter.epoch
    /\ IsQuorum(x.by, charter.members)

Empty == [puts |-> 0, table |-> {}]
Apply(state, x) ==
    IF x = Put /\ x \notin state.table THEN [puts |-> state.puts + 1, table |-> {x}] ELSE state

Charter(e, log, members) == [epoch |-> e, log |-> log, members |-> members]
Genesis == Charter(0, <<>>, Planned(0))
Blank(c) == [charter |-> c, log |-> <<>>, lock |-> 0, commit |-> 0, state |-> Empty, gone |-> FALSE]

(* The liar offers what was signed, and the same with a field replaced.    *)
Offered == UNION {{m.next, [m.next EXCEPT !.log[Len(m.next.log)] = Put],
                   [m.next EXCEPT !.members = {}]} : m \in signed}
Covered(d) == d
Signers(c, d) == {m.by : m \in {m \in signed : m.charter = c /\ Covered(m.next) = Covered(d)}}
Certifies(by, c, d) == IsQuorum(by, c.members) /\ IsQuorum(by, d.members)
Certified(c) == {d \in Offered : d.epoch = c.epoch + 1 /\ Certifies(Signers(c, d), c, d)}

(* What a member or client can be brought to believe, from the genesis on. *)
RECURSIVE Chain(_)
Chain(e) == IF e = 0 THEN {Genesis} ELSE UNION {Certified(c) : c \in Chain(e - 1)}
Believed == TLCEval(UNION {Chain(e) : e \in 0 .. MaxEpoch})

(* Newcomers are learners from the start.                                  *)
Init == node = [n \in Node |-> Blank(Genesis)] /\ disk = node /\ ordered = {} /\ signed = {}

ChangesIn(log, c) == {i \in Len(c.log) + 1 .. Len(log) : log[i] # Put}
IsClosed(s) == ChangesIn(s.log, s.charter) # {}
Votes(n) == n \in node[n].charter.members /\ node[n].commit >= Len(node[n].charter.log)
Accepts(n, x) ==
    /\ Votes(n) /\ Len(node[n].log) < MaxLength
    /\ ~IsClosed(node[n])
    /\ x # Put => IsValid(x, node[n].charter)

Write(some, s(_)) ==
    /\ node' = [n \in Node |-> IF n \in some THEN s(n) ELSE node[n]]
    /\ disk' = [n \in Node |-> IF n \in some THEN s(n) ELSE disk[n]]
Become(n, s) == Write({n}, LAMBDA m : s) /\ UNCHANGED <<ordered, signed>>

(* Two correct members and the liar accept an entry, and lock it.          *)
Order(n, m, x) ==
    LET c == node[n].charter
        log == Append(node[n].log, x) IN
    /\ node[m].log = node[n].log /\ node[m].charter = c /\ Accepts(n, x) /\ Accepts(m, x)
    /\ IsQuorum({n, m}, c.members)
    /\ Write({n, m}, LAMBDA k : [node[k] EXCEPT !.log = log, !.lock = Len(log)])
    /\ ordered' = ordered \cup {[charter |-> c, log |-> log]}
    /\ UNCHANGED signed

(* Where changes compete, a member may accept one that nobody locks.       *)
Stray(n, x) ==
    /\ "rival" \in Kinds /\ x # Put /\ Accepts(n, x)
    /\ Become(n, [node[n] EXCEPT !.log = Append(@, x)])

NewView(n) ==
    LET s == node[n] IN
    /\ Votes(n) /\ Len(s.log) > s.lock /\ Len(s.log) > s.commit
    /\ Become(n, [s EXCEPT !.log = SubSeq(@, 1, Len(@) - 1)])

(* Learning what is committed, and executing it, waits for no disk.        *)
Learn(n, o) ==
    LET s == node[n] IN
    /\ Len(o.log) = s.commit + 1
    /\ IF o.charter = s.charter THEN TRUE ELSE IsPrefix(o.log, s.charter.log)
    /\ node' = [node EXCEPT ![n].log = IF IsPrefix(o.log, @) THEN @ ELSE o.log,
                            ![n].commit = @ + 1, ![n].state = Apply(@, Last(o.log))]
    /\ UNCHANGED <<disk, ordered, signed>>

SignEnd(n) ==
    LET s == node[n]
        next == Charter(s.charter.epoch + 1, s.log, Last(s.log).next) IN
    /\ IsClosed(s) /\ n \in s.charter.members \cup next.members
    /\ s.commit = Len(s.log)
    /\ disk' = [disk EXCEPT ![n] = s]
    /\ signed' = signed \cup {[by |-> n, charter |-> s.charter, next |-> next]}
    /\ UNCHANGED <<node, ordered>>

(* The log may be behind.  It goes on, and so does the state.              *)
Adopt(n) == \E d \in Certified(node[n].charter) : Become(n, [node[n] EXCEPT !.charter = d])

(* A node that has deleted its copy takes no more steps.                   *)
Begun(c) == {m \in Node : disk[m].charter.epoch >= c.epoch}
Delete(n) ==
    LET c == node[n].charter IN
    /\ n \notin c.members /\ ~IsClosed(disk[n])
    /\ IsQuorum(Begun(c), c.members)
    /\ Become(n, [Blank(c) EXCEPT !.gone = TRUE])

Sync(n) == node[n] # disk[n] /\ Become(n, node[n])
Restart(n) == node[n] # disk[n] /\ Become(n, disk[n])

Next == \E n \in Node :
    /\ ~node[n].gone
    /\ \/ \E x \in Commands : Stray(n, x) \/ \E m \in Node : Order(n, m, x)
       \/ \E o \in ordered : Learn(n, o)
       \/ NewView(n) \/ SignEnd(n) \/ Adopt(n) \/ Delete(n) \/ Sync(n) \/ Restart(n)

Spec == Init /\ [][Next]_vars

(* What one node has only in memory decides nothing for another.           *)
OneUnsynced == Cardinality({n \in Node : node[n] # disk[n]}) <= 1

(* Bounds of single configurations.                                        *)
PutFirst == \A o \in ordered : o.log[1] = Put /\ (Len(o.log) > 1 => o.log[2] # Put)
OthersIdle == \A n \in 0 .. MaxEpoch : n # 1 => node[n] = Blank(Genesis)

Symmetry == Permutations(Staying)

-----------------------------------------------------------------------------
I_E1 == \A c \in Believed \ {Genesis} : LET x == Last(c.log) IN
    x.kind \in {"change", "rival"} /\ x.epoch = c.epoch - 1 /\ x.next = c.members

I_E2 == LET all == Believed IN
    /\ \A o, p \in ordered : IsPrefix(o.log, p.log) \/ IsPrefix(p.log, o.log)
    /\ \A o \in ordered : ChangesIn(o.log, o.charter) \subseteq {Len(o.log)}
    /\ \A c, d \in all : c.epoch = d.epoch => c = d
    /\ \A c \in all \ {Genesis} : \E o \in ordered : o.log = c.log /\ o.charter.epoch = c.epoch - 1

I_E3 == LET all == Believed IN
    /\ \A c \in all : \/ \E d \in all : d.epoch > c.epoch
                      \/ Cardinality({n \in c.members : IsPrefix(c.log, disk[n].log)}) >= 2
    /\ \A n \in Node : disk[n].gone => \E c \in all :
            /\ c.epoch >= disk[n].charter.epoch
            /\ Cardinality({m \in c.members \cap Begun(c) : ~disk[m].gone}) >= 2

(* The client's command has run once, however often it was ordered.        *)
Puts(s) == {i \in 1 .. s.commit : s.log[i] = Put}
I_O1 == \A n \in Node : node[n].state.puts = IF Puts(node[n]) = {} THEN 0 ELSE 1

THEOREM Spec => [](I_E1 /\ I_E2 /\ I_E3 /\ I_O1)

Witnesses ==
    /\ Reached(1, "a member has a change that lost", \E o \in ordered, n \in Node :
            Len(o.log) = Len(node[n].log) /\ o.log # node[n].log)
    /\ Reached(2, "a newcomer gets a command of the epoch before again",
            node[1].charter.epoch = 1 /\ Puts(node[1]) = {1, 3})
    /\ Reached(3, "a member has deleted its copy", disk[0].gone)
    /\ Reached(4, "a restart would lose a change", \E n \in Node :
            IsClosed(node[n]) /\ ~IsClosed(disk[n]))
    /\ Reached(5, "a member lacks the base of its epoch", \E n \in Staying :
            ~IsPrefix(node[n].charter.log, node[n].log))
    /\ Reached(6, "a node with an empty log follows two certificates",
            node[1].charter.epoch = 2 /\ node[1].log = <<>>)
=============================================================================
