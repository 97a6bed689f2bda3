------------------------------ MODULE Members -------------------------------
(***************************************************************************)
(* One group of Raft whose members change by joint consensus, and whose    *)
(* members may delete their data at any time.                              *)
(*                                                                         *)
(* A configuration is a log entry.  It is in force once it is appended.    *)
(* Servers answer anybody, whatever their configuration.  All that was     *)
(* ever sent stays, and may arrive at any time.                            *)
(*                                                                         *)
(* Sources: dissertation, 4.1 to 4.3; Ongaro, "bug in single-server        *)
(* membership changes", raft-dev, 2015.                                    *)
(* Left out: pre-votes, reads, compaction, writes that take time; whether  *)
(* a learner has caught up, since it may become a voter at any time here.  *)
(***************************************************************************)
EXTENDS Naturals, Sequences, FiniteSets, Witness

CONSTANTS Nodes, Founders, Nobody,
          VoterCounts, LearnerCounts,   \* how many of each a goal may name
          Joint,                        \* FALSE: single-server changes, as a control
          MaxTerm, MaxLength, MaxChanges, MaxDeletions

VARIABLES node,    \* term, vote, role, log, commit; held: the newest entry that it deleted
          asks,    \* requests for votes: <<term, candidate, its last entry>>
          votes,   \* votes that were given: <<term, voter, candidate>>
          led,     \* by term: its leaders, their log and commit index, what each server stored
          changes, deletions

vars == <<node, asks, votes, led, changes, deletions>>

Terms == 1 .. MaxTerm
Prefix(log, k) == SubSeq(log, 1, k)
IsPrefix(a, b) == Len(a) <= Len(b) /\ a = Prefix(b, Len(a))
Last(log) == IF Len(log) = 0 THEN <<0, 0>> ELSE <<log[Len(log)].term, Len(log)>>
AtLeast(a, b) == a[1] > b[1] \/ (a[1] = b[1] /\ a[2] >= b[2])
Held(s) == IF AtLeast(Last(s.log), s.held) THEN Last(s.log) ELSE s.held

-----------------------------------------------------------------------------
(* A configuration has the two sets of voters that count now, old and new, *)
(* and the goal: voters and learners.  It is joint if old and new differ.  *)

Plain(voters) == [old |-> voters, new |-> voters, voters |-> voters, learners |-> {}]
NoConfig == Plain({})
Voters(c) == c.old \cup c.new
IsJoint(c) == c.old # c.new

RECURSIVE ConfigIndex(_, _)
ConfigIndex(log, k) ==
    IF k = 0 THEN 0 ELSE IF log[k].config.new # {} THEN k ELSE ConfigIndex(log, k - 1)
ConfigAt(log, k) ==
    LET at == ConfigIndex(log, k) IN IF at = 0 THEN Plain(Founders) ELSE log[at].config
ConfiguredAt(s) == ConfigIndex(s.log, Len(s.log))
Config(s) == ConfigAt(s.log, Len(s.log))

IsMajority(Q, voters) == 2 * Cardinality(Q \cap voters) > Cardinality(voters)
IsQuorum(Q, s) ==
    LET c == Config(s) IN
    IsMajority(Q, c.old) /\ IsMajority(Q, c.new)

(* The next configuration on the way to the goal: joint, then final.        *)
Following(c) == [c EXCEPT !.old = IF Joint THEN c.new ELSE c.voters, !.new = c.voters]

(* The first one.  New voters are learners in it.                           *)
Towards(c, voters, learners) ==
    LET first == [c EXCEPT !.voters = voters, !.learners = learners] IN
    IF voters \subseteq c.new THEN Following(first) ELSE first

-----------------------------------------------------------------------------
Blank == [term |-> 0, vote |-> Nobody, role |-> "Follower", log |-> <<>>, commit |-> 0,
          held |-> <<0, 0>>]

Init ==
    /\ node = [n \in Nodes |-> Blank]
    /\ led = [t \in Terms |-> [by |-> {}, log |-> <<>>, commit |-> 0, stored |-> [n \in Nodes |-> 0]]]
    /\ asks = {} /\ votes = {} /\ changes = 0 /\ deletions = 0

Become(n, s) == node' = [node EXCEPT ![n] = s]
Follower(s, t) == [s EXCEPT !.term = t, !.role = "Follower", !.vote = IF t = s.term THEN @ ELSE Nobody]
Voted(s, t, c) == [Follower(s, t) EXCEPT !.vote = c]
Appended(s, c) == [s EXCEPT !.role = "Leader", !.log = Append(@, [term |-> s.term, config |-> c])]
Publish(n, s) ==
    led' = [led EXCEPT ![s.term] = [@ EXCEPT !.by = @ \cup {n}, !.log = s.log, !.stored[n] = Len(s.log)]]

(* n appends an entry as the leader of its term.                            *)
Put(n, c) ==
    /\ Len(node[n].log) < MaxLength
    /\ Become(n, Appended(node[n], c))
    /\ Publish(n, Appended(node[n], c))

(* A server that the newest configuration removes may be the only one that  *)
(* can be elected, until that configuration is committed.                   *)
MayCampaign(n) ==
    LET s == node[n] at == ConfiguredAt(s) IN
    /\ AtLeast(Last(s.log), s.held)
    /\ n \in Voters(Config(s)) \cup (IF at > s.commit THEN Voters(ConfigAt(s.log, at - 1)) ELSE {})

Grants(s, t, c, last) ==
    /\ t > s.term \/ (t = s.term /\ s.vote \in {Nobody, c})
    /\ AtLeast(last, Held(s))

Campaign(n) ==
    LET s == node[n] t == s.term + 1 IN
    /\ t \in Terms /\ MayCampaign(n)
    /\ Become(n, [Voted(s, t, n) EXCEPT !.role = "Candidate"])
    /\ asks' = asks \cup {<<t, n, Last(s.log)>>}
    /\ votes' = votes \cup {<<t, n, n>>}
    /\ UNCHANGED <<led, changes, deletions>>

Vote(n) ==
    \E ask \in asks :
        /\ ask[2] # n /\ Grants(node[n], ask[1], ask[2], ask[3])
        /\ Become(n, Voted(node[n], ask[1], ask[2]))
        /\ votes' = votes \cup {<<ask[1], n, ask[2]>>}
        /\ UNCHANGED <<asks, led, changes, deletions>>

Lead(n) ==
    /\ node[n].role = "Candidate"
    /\ IsQuorum({v \in Nodes : <<node[n].term, v, n>> \in votes}, node[n])
    /\ Put(n, NoConfig)
    /\ UNCHANGED <<asks, votes, changes, deletions>>

(* n learns of a later term, or steps down in its own.                      *)
Follow(n) ==
    /\ \E t \in node[n].term .. MaxTerm : Become(n, Follower(node[n], t))
    /\ UNCHANGED <<asks, votes, led, changes, deletions>>

Propose(n) ==
    /\ node[n].role = "Leader"
    /\ Put(n, NoConfig)
    /\ UNCHANGED <<asks, votes, changes, deletions>>

MayChange(s) ==
    /\ s.role = "Leader"
    /\ ConfiguredAt(s) <= s.commit
    /\ s.commit > 0 /\ s.log[s.commit].term = s.term

Change(n) ==
    LET c == Config(node[n]) IN
    /\ changes < MaxChanges /\ MayChange(node[n]) /\ ~IsJoint(c)
    /\ \E voters \in SUBSET Nodes : \E learners \in SUBSET (Nodes \ voters) :
        /\ Cardinality(voters) \in VoterCounts /\ Cardinality(learners) \in LearnerCounts
        /\ ~Joint => Cardinality((voters \ c.new) \cup (c.new \ voters)) <= 1
        /\ Put(n, Towards(c, voters, learners))
    /\ changes' = changes + 1
    /\ UNCHANGED <<asks, votes, deletions>>

Advance(n) ==
    LET c == Config(node[n]) IN
    /\ MayChange(node[n]) /\ Following(c) # c
    /\ Put(n, Following(c))
    /\ UNCHANGED <<asks, votes, changes, deletions>>

(* n stores the first k entries of the leader of t, from appends or from a  *)
(* snapshot, and acknowledges them.  Only entries of t are ever counted.    *)
Store(n, t, k) ==
    LET entries == Prefix(led[t].log, k) IN
    /\ t >= node[n].term /\ ~IsPrefix(entries, node[n].log)
    /\ Become(n, [Follower(node[n], t) EXCEPT !.log = entries])
    /\ led' = IF entries[k].term = t THEN [led EXCEPT ![t].stored[n] = k] ELSE led
    /\ UNCHANGED <<asks, votes, changes, deletions>>

Copy(n) == \E t \in Terms : \E k \in 1 .. Len(led[t].log) : Store(n, t, k)

Commit(n) ==
    LET s == node[n] IN
    /\ s.role = "Leader"
    /\ \E k \in s.commit + 1 .. Len(s.log) :
        /\ s.log[k].term = s.term
        /\ IsQuorum({v \in Nodes : led[s.term].stored[v] >= k}, s)
        /\ Become(n, [s EXCEPT !.commit = k])
        /\ led' = [led EXCEPT ![s.term].commit = k]
    /\ UNCHANGED <<asks, votes, changes, deletions>>

Committed(t) == Prefix(led[t].log, led[t].commit)

(* A follower learns what is committed, or forgets some of it in a restart. *)
Learn(n) ==
    LET s == node[n] IN
    /\ s.role = "Follower"
    /\ \E k \in 0 .. Len(s.log) :
        /\ \E t \in Terms : t <= s.term /\ IsPrefix(Prefix(s.log, k), Committed(t))
        /\ Become(n, [s EXCEPT !.commit = k])
    /\ UNCHANGED <<asks, votes, led, changes, deletions>>

Delete(n) ==
    /\ deletions < MaxDeletions
    /\ Become(n, [Blank EXCEPT !.term = node[n].term + 1, !.held = Held(node[n])])
    /\ deletions' = deletions + 1
    /\ UNCHANGED <<asks, votes, led, changes>>

Next ==
    \E n \in Nodes :
        \/ Campaign(n) \/ Vote(n) \/ Lead(n) \/ Follow(n)
        \/ Propose(n) \/ Copy(n) \/ Commit(n) \/ Learn(n)
        \/ Change(n) \/ Advance(n) \/ Delete(n)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* Fewer behaviours, for more servers.  An election is one step, with no    *)
(* more votes than it needs.  Only voters copy, and only the whole log of a *)
(* server that still leads.  Nobody proposes, and no follower learns what   *)
(* is committed.                                                            *)

Elect(n, t) ==
    LET s == node[n] leader == Appended(Voted(s, t, n), NoConfig) IN
    /\ t > s.term /\ \E v \in Nodes : node[v].term >= t - 1
    /\ Len(s.log) < MaxLength /\ MayCampaign(n)
    /\ \E Q \in SUBSET {v \in Nodes \ {n} : Grants(node[v], t, n, Last(s.log))} :
        /\ IsQuorum(Q \cup {n}, s) /\ \A v \in Q : ~IsQuorum((Q \ {v}) \cup {n}, s)
        /\ node' = [v \in Nodes |-> IF v = n THEN leader ELSE IF v \in Q THEN Voted(node[v], t, n) ELSE node[v]]
    /\ Publish(n, leader)
    /\ UNCHANGED <<asks, votes, changes, deletions>>

Replicate(n) ==
    LET s == node[n] IN s.role = "Leader" /\ \E v \in Voters(Config(s)) : Store(v, s.term, Len(s.log))

CoarseNext ==
    \E n \in Nodes :
        \/ \E t \in Terms : Elect(n, t)
        \/ Replicate(n) \/ Commit(n) \/ Change(n) \/ Advance(n)
        \/ node[n].term > 0 /\ Delete(n)

Coarse == Init /\ [][CoarseNext]_vars

(* Votes matter only to a candidate, and copies only to a leader.           *)
View ==
    LET Is(n, role, t) == node[n].role = role /\ node[n].term = t IN
    <<node, asks, {v \in votes : Is(v[3], "Candidate", v[1])}, changes, deletions,
      [t \in Terms |-> IF \E n \in led[t].by : Is(n, "Leader", t) THEN led[t] ELSE [led[t] EXCEPT !.stored = <<>>]]>>

(* Founders are interchangeable, and so are the others.                     *)
Symmetry == {p \in Permutations(Nodes) : \A n \in Founders : p[n] \in Founders}

-----------------------------------------------------------------------------
(* I-R1 *)
OneLeaderPerTerm == \A t \in Terms : Cardinality(led[t].by) <= 1

(* I-R4 *)
LeadersAreComplete == \A t, u \in Terms : t < u /\ led[u].by # {} => IsPrefix(Committed(t), led[u].log)

(* I-R5: with I-R4, all that servers take for committed is of one log.      *)
CommittedAgrees ==
    \A n \in Nodes : LET s == node[n] IN
        s.commit <= Len(s.log) /\ \E t \in Terms : IsPrefix(Prefix(s.log, s.commit), Committed(t))

THEOREM Spec => [](OneLeaderPerTerm /\ LeadersAreComplete /\ CommittedAgrees)

IsElected(s) == s.role = "Leader" /\ ConfiguredAt(s) > 0 /\ s.log[ConfiguredAt(s)].term < s.term
CanWin(n) ==
    MayCampaign(n) /\ IsQuorum({v \in Nodes : AtLeast(Last(node[n].log), Held(node[v]))}, node[n])

(* Some server would win an election that all take part in.  A deletion may *)
(* end this: the entry that `held` names may have had no other copy.        *)
SomebodyCanWin == deletions = 0 => \E n \in Nodes : CanWin(n)

Witnesses ==
    /\ Reached(1, "a leader is elected under a joint configuration", \E n \in Nodes :
            IsElected(node[n]) /\ IsJoint(Config(node[n])))
    /\ Reached(2, "a removed server is elected", \E n \in Nodes :
            IsElected(node[n]) /\ n \notin Voters(Config(node[n])))
    /\ Reached(3, "a server that joined leads", \E n \in Nodes \ Founders : node[n].role = "Leader")
    /\ Reached(4, "a configuration is overwritten", \E t \in Terms \ {MaxTerm} :
            led[t + 1].commit > 0 /\ ~IsPrefix(Prefix(led[t].log, ConfiguredAt(led[t])), led[t + 1].log))
    /\ Reached(5, "a server without its data votes", deletions > 0 /\ \E n \in Nodes :
            node[n].vote # Nobody /\ ~AtLeast(Last(node[n].log), node[n].held))
    /\ Reached(6, "after a deletion nobody can win", deletions > 0 /\ \A n \in Nodes : ~CanWin(n))
=============================================================================
