import type { NodeId } from '../../../../foundation/ids.ts'
import { sourceRings } from '../../../../protocols/quorum/ring-record.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import type { AntiEntropy, ComparedKeyspace } from './anti-entropy.ts'
import { Handoff, type HandoffPlan } from './handoff.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import type { ReplicaTable } from './replica-table.ts'

/** For a request to a node that responds to others. */
const ATTEMPTS_MAX = 3

interface HandoffsDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly replicaTable: ReplicaTable
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly antiEntropy: AntiEntropy
  readonly forgot: () => void
}

interface Deliveries {
  /** The ring, and the slots, for which they hold. */
  readonly scope: string
  /** Each node has all that this node had for it at this revision of the keyspace's checksums. */
  readonly revisions: Map<NodeId, number>
}

/** Plans which of this node's rows go to which other nodes. */
export class Handoffs {
  readonly #dependencies: HandoffsDependencies
  /** By keyspace. While one owner is down, its rows stay here, and must not be sent to the other owners again and again. */
  readonly #deliveries = new Map<string, Deliveries>()

  constructor(dependencies: HandoffsDependencies) {
    this.#dependencies = dependencies
  }

  /** The rows that this node holds for other nodes, or for `owner`. It is 0 while a ring is computed. */
  countIn({ name, copies }: ComparedKeyspace, owner?: NodeId): number {
    const { self, replicaTable, preferenceLists } = this.#dependencies
    if (preferenceLists.names === '' || !preferenceLists.isReady) return 0
    const [sums, isOwn] = [replicaTable.sumsOf(name), preferenceLists.countedFor([self], copies)]
    const isWanted = preferenceLists.slotsOwnedBy(owner === undefined ? [] : [owner], copies)
    return sums
      .slotsWhere((slot) => !isOwn(slot) && isWanted(slot))
      .reduce((count, slot) => count + sums.countOf(slot), 0)
  }

  /** Hinted handoff: sends the rows that this node does not own to their owners. `done` receives those that did not respond. */
  handOver(
    keyspace: ComparedKeyspace,
    progressed: HandoffPlan['progressed'],
    done: (silent: ReadonlySet<NodeId>) => void,
  ): void {
    const { self, replicaTable, preferenceLists, peers } = this.#dependencies
    const { name, copies, skipsMoving } = keyspace
    const sums = replicaTable.sumsOf(name)
    const isKept = skipsMoving
      ? preferenceLists.countedFor([self], copies)
      : preferenceLists.slotsOwnedBy([self], copies)
    const { epoch, ring, dead } = preferenceLists.record
    const scope = `${epoch} ${ring} ${copies} ${skipsMoving ? sourceRings(preferenceLists.record).join(' ') : ''}`
    if (this.#deliveries.get(name)?.scope !== scope)
      this.#deliveries.set(name, { scope, revisions: new Map() })
    const [{ revisions }, { revision }] = [this.#deliveries.get(name)!, sums]
    const recipients = this.#others.map((node) => {
      const [owns, delivered = -1] = [preferenceLists.slotsOwnedBy([node], copies), revisions.get(node)]
      return { node, needs: (slot: number) => owns(slot) && sums.isWrittenSince(slot, delivered) }
    })
    const plan: HandoffPlan = {
      keyspace,
      slots: sums.slotsWhere((slot) => !isKept(slot)),
      recipients,
      // Other nodes still read the rows here while replicas move, and until a dead node has taken part in a transition.
      // After a change of the ring, this node may even own them.
      mayDrop: () =>
        !preferenceLists.isMoving &&
        !dead.includes(self) &&
        preferenceLists.record.epoch === epoch &&
        preferenceLists.names === ring,
      retries: (node, failures) => failures < ATTEMPTS_MAX && !peers.isUnreachable(node),
      progressed,
    }
    new Handoff(this.#dependencies, plan, (silent) => {
      for (const { node } of recipients) if (!silent.has(node)) revisions.set(node, revision)
      done(silent)
    }).start()
  }

  /**
   * Sends the slots that change owners to their new owners, each from only one of the old ones. It waits for a recipient as
   * long as the transition `isCurrent`, because that cannot end without it.
   */
  stream(
    keyspace: ComparedKeyspace,
    isCurrent: () => boolean,
    progressed: HandoffPlan['progressed'],
    done: () => void,
  ): void {
    const { self, replicaTable, preferenceLists } = this.#dependencies
    const { members, record } = preferenceLists
    const live = members
      .filter((node) => !record.dead.includes(node))
      .map((node) => ({
        node,
        had: preferenceLists.slotsHeldBy([node], keyspace.copies),
        owns: preferenceLists.slotsOwnedBy([node], keyspace.copies),
      }))
    const senderOf = (slot: number): NodeId | undefined => {
      const holders = live.filter(({ had }) => had(slot))
      return (holders.find(({ owns }) => !owns(slot)) ?? holders[slot % holders.length])?.node
    }
    const plan: HandoffPlan = {
      keyspace,
      slots: replicaTable.sumsOf(keyspace.name).slotsWhere((slot) => senderOf(slot) === self),
      recipients: live.map(({ node, had, owns }) => ({ node, needs: (slot) => owns(slot) && !had(slot) })),
      mayDrop: () => false,
      retries: isCurrent,
      progressed,
    }
    new Handoff(this.#dependencies, plan, done).start()
  }

  get #others(): NodeId[] {
    const { self, preferenceLists } = this.#dependencies
    return preferenceLists.members.filter((node) => node !== self)
  }
}
