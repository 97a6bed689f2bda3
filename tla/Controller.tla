----------------------------- MODULE Controller -----------------------------
(***************************************************************************)
(* The catalog's controller creates, repairs and deletes one group.        *)
(*                                                                         *)
(* The catalog holds intent, and the group's log decides its members.      *)
(* Controllers act on stale observations, and keep no other state, so a    *)
(* crash is a stuttering step.  A deposed controller keeps an old record,  *)
(* and cannot commit.  Actions arrive late, repeatedly, or never.          *)
(*                                                                         *)
(* Omitted: leaders and joint configurations (see Members), the reuse of   *)
(* ids, pinned groups, balancing, pauses, and the nodes' copies.           *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets, Witness

CONSTANTS
    Founders,
    Count,      \* how many voters the group should have
    Exists,     \* whether it serves in the initial state
    Events      \* the faults and requests that can happen, each once

Nodes == 1 .. 4
Zone == <<"a", "b", "b", "c">>

VARIABLES
    record,     \* the catalog's record; an empty target is none
    deposed,    \* the record of the deposed controller, as a set of at most one
    backup,     \* likewise
    view,       \* the last observation
    network,
    config,     \* the group's newest configuration
    hosts,      \* the nodes with a replica
    barred,     \* the nodes that never create it again
    down,
    dead,       \* down for replace_after
    happened,   \* a subset of Events
    served,     \* history: the catalog has recorded the group as serving
    deleted     \* history: the nodes whose disk has seen its deletion

catalog == <<record, deposed, backup, served>>
group == <<config, hosts, barred, deleted>>
faults == <<down, dead, happened>>
vars == <<catalog, view, network, group, faults>>

HasQuorum(voters, running) == 2 * Cardinality(voters \cap running) > Cardinality(voters)
Truth == [config |-> config, hosts |-> hosts \ down, up |-> Nodes \ down]
Serves(v) == HasQuorum(v.config.voters, v.hosts)
IsSettled(c) == c.voters = c.goal

Init ==
    /\ record = [state |-> IF Exists THEN "serving" ELSE "absent", index |-> 0, target |-> {}]
    /\ config = [voters |-> Founders, goal |-> Founders, index |-> 0]
    /\ hosts = (IF Exists THEN Founders ELSE {}) /\ served = Exists
    /\ deposed = {} /\ backup = {} /\ network = {} /\ barred = {} /\ deleted = {}
    /\ down = {} /\ dead = {} /\ happened = {}
    /\ view = Truth

-----------------------------------------------------------------------------
(* The controllers.                                                         *)

Observe == view' = Truth /\ UNCHANGED <<catalog, network, group, faults>>

Commit(r) ==
    /\ record' = r /\ served' = (served \/ r.state = "serving")
    /\ UNCHANGED <<deposed, backup, view, network, group, faults>>

IsBehind(r) == IsSettled(view.config) /\ view.config.index > r.index

(* Also adopts a group that a restored catalog lacks.                       *)
Follow ==
    /\ Serves(view) /\ record.state # "deleted"
    /\ record.state # "serving" \/ IsBehind(record)
    /\ Commit([state |-> "serving", index |-> view.config.index, target |-> {}])

Planned(r) == IF r.target = {} THEN view.config.goal ELSE r.target
Zones(nodes) == {Zone[n] : n \in nodes}

(* Keeps the planned voters that are alive, and adds one in an unused zone  *)
(* if it can.  With no node to add, it cancels the change.                  *)
Targets ==
    LET voters == view.config.voters
        kept == {n \in Planned(record) : n \in view.up \/ n \in voters \ dead}
        free == view.up \ kept
        apart == {n \in free : Zone[n] \notin Zones(kept)}
    IN  IF Cardinality(kept) >= Count THEN {kept}
        ELSE IF free = {} THEN {voters}
        ELSE {kept \cup {n} : n \in IF apart = {} THEN free ELSE apart}

Plan ==
    /\ record.state = "serving" /\ ~IsBehind(record)
    /\ 3 * Cardinality(Nodes \ view.up) <= Cardinality(Nodes)
    /\ \E target \in Targets \ {Planned(record)} : Commit([record EXCEPT !.target = target])

Send(m) == network' = network \cup {m} /\ UNCHANGED <<catalog, view, group, faults>>

SendCreate(r) == r.state = "creating" /\ Send([type |-> "Create"])
SendDelete(r) == r.state = "deleted" /\ Send([type |-> "Delete"])

(* The field `up` is only read by I_P1.                                     *)
SendChange(r) ==
    /\ r.state = "serving" /\ r.target # {} /\ ~IsBehind(r)
    /\ r.target # view.config.goal \/ IsSettled(view.config)
    /\ Serves(view) /\ HasQuorum(r.target, view.up)
    /\ Send([type |-> "Change", on |-> view.config.index, goal |-> r.target, up |-> view.up])

Act(r) == SendCreate(r) \/ SendDelete(r) \/ SendChange(r)

(* It learns that it is deposed before the second further configuration.    *)
DeposedActs == \E r \in deposed : view.config.index <= r.index + 1 /\ Act(r)

-----------------------------------------------------------------------------
(* The nodes and the group.                                                 *)

Sent(type) == {m \in network : m.type = type}
OnNodes(step) == step /\ UNCHANGED <<catalog, view, network, faults>>

Create(n) ==
    /\ Sent("Create") # {} /\ n \in Founders \ barred
    /\ hosts' = hosts \cup {n} /\ UNCHANGED <<config, barred, deleted>>

Delete(n) ==
    /\ Sent("Delete") # {} /\ n \in hosts
    /\ hosts' = hosts \ {n} /\ barred' = barred \cup {n} /\ deleted' = deleted \cup {n}
    /\ UNCHANGED config

Join(n) ==
    /\ Serves(Truth) /\ n \in config.goal \ deleted
    /\ hosts' = hosts \cup {n} /\ UNCHANGED <<config, barred, deleted>>

Leave(n) ==
    /\ Serves(Truth) /\ n \in hosts \ (config.voters \cup config.goal)
    /\ hosts' = hosts \ {n} /\ barred' = barred \cup {n} /\ UNCHANGED <<config, deleted>>

Configure(voters, goal) ==
    /\ Serves(Truth) /\ config' = [voters |-> voters, goal |-> goal, index |-> config.index + 1]
    /\ UNCHANGED <<hosts, barred, deleted>>

Begin == \E m \in Sent("Change") : m.on = config.index /\ Configure(config.voters, m.goal)

Finish ==
    /\ ~IsSettled(config) /\ config.goal \ config.voters \subseteq hosts \ down
    /\ HasQuorum(config.goal, hosts \ down) /\ Configure(config.goal, config.goal)

GroupStep ==
    OnNodes(Begin \/ Finish \/ \E n \in Nodes \ down : Create(n) \/ Delete(n) \/ Join(n) \/ Leave(n))

-----------------------------------------------------------------------------
(* Operators and faults.                                                    *)

Once(event) == event \in Events \ happened /\ happened' = happened \cup {event}

Request(event, from, to) ==
    /\ Once(event) /\ record.state \in from /\ record' = [record EXCEPT !.state = to]
    /\ UNCHANGED <<deposed, backup, served, view, network, group, down, dead>>

Remember ==
    /\ \/ Once("depose") /\ deposed' = {record} /\ UNCHANGED backup
       \/ Once("backup") /\ backup' = {record} /\ UNCHANGED deposed
    /\ UNCHANGED <<record, served, view, network, group, down, dead>>

(* A group that was being created may have served since.                    *)
Restored(state) == IF state = "creating" THEN "serving" ELSE state

Restore ==
    /\ \E r \in backup : record' = [state |-> Restored(r.state), index |-> 0, target |-> {}]
    /\ backup' = {} /\ view' = Truth
    /\ UNCHANGED <<deposed, served, network, group, faults>>

(* A node with a new disk fetches the current catalog before it acts, so it *)
(* refuses what was planned on an older one.                                *)
Wipe(n) ==
    /\ Once("wipe") /\ hosts' = hosts \ {n} /\ barred' = barred \ {n} /\ deleted' = deleted \ {n}
    /\ network' = network \ Sent("Create") /\ deposed' = {}
    /\ view' = Truth' /\ UNCHANGED <<record, backup, served>>

Outage ==
    /\ \/ Once("crash") /\ (\E n \in Nodes : down' = {n}) /\ UNCHANGED dead
       \/ down # {} /\ Once("return") /\ down' = {} /\ dead' = {}
    /\ UNCHANGED <<catalog, view, network, group>>

Expire == dead' = down /\ UNCHANGED <<catalog, view, network, group, down, happened>>

Progress == Observe \/ Follow \/ Plan \/ Act(record) \/ GroupStep \/ Expire

Next ==
    \/ Progress \/ DeposedActs \/ Remember \/ Restore \/ Outage
    \/ Request("add", {"absent"}, "creating")
    \/ Request("remove", {"creating", "serving"}, "deleted")
    \/ UNCHANGED <<config, down, dead>> /\ \E n \in hosts : Wipe(n)

Spec == Init /\ [][Next]_vars /\ WF_vars(Progress)

-----------------------------------------------------------------------------

I_P1 == \A m \in Sent("Change") :
    m.on = config.index => HasQuorum(config.voters, m.up) /\ HasQuorum(m.goal, m.up)

I_P2 == Cardinality(config.voters) >= Cardinality(Founders)

I_P3 == [][\A n \in hosts \ hosts' :
    n \notin config.voters \/ "remove" \in happened \/ "wipe" \in happened' \ happened]_vars

I_P4 == [][served /\ hosts = {} /\ "remove" \notin happened => hosts' = {}]_vars

I_P5 == hosts \cap deleted = {}

I_P6 == [][config'.goal # config.goal =>
    \E m \in Sent("Change") : m.on = config.index /\ m.goal = config'.goal]_vars

I_P7 == [][\A n \in record'.target \ (Planned(record) \cup view.config.voters) :
    Zone[n] \in Zones(record'.target \ {n}) => Zones(view.up) \subseteq Zones(record'.target)]_vars

Converged ==
    CASE record.state = "deleted" -> hosts \subseteq down
      [] record.state = "creating" -> ~HasQuorum(Founders, Nodes \ down)
      [] OTHER -> Serves(Truth) =>
            /\ record.state = "serving" /\ record.target = {} /\ IsSettled(config)
            /\ Cardinality(config.voters) = Count /\ config.voters = hosts \ down

I_P8 == <>[]Converged /\ <>[][FALSE]_vars

Witnesses ==
    /\ Reached(1, "a dead voter is replaced", dead \cap (Founders \ config.voters) # {})
    /\ Reached(2, "two changes compete",
           \E m, k \in Sent("Change") : m.on = k.on /\ m.goal # k.goal)
    /\ Reached(3, "a restored catalog lacks the group", record.state = "absent" /\ hosts # {})
    /\ Reached(4, "a creation arrives after the deletion", deleted # {} /\ Sent("Create") # {})
=============================================================================
