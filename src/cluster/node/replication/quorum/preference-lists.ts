import type { NodeId } from '../../../../foundation/ids.ts'
import type { KeyspaceSettings } from '../../../../ports/cluster/keyspace-settings.ts'
import { SLOTS } from '../../../../protocols/placement/place-slots.ts'
import type { Placement } from '../../../../protocols/placement/placement.ts'
import { placedMembers, ringMembers, ringName } from '../../../../protocols/placement/ring-name.ts'
import { FIRST_EPOCH, type RingRecord, sourceRings } from '../../../../protocols/quorum/ring-record.ts'
import { membersOf } from '../../../../protocols/raft/confchange/changer.ts'
import type { Raft } from '../../../../protocols/raft/raft.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { placementOf, Rings } from '../../../client/rings.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import { staying } from '../../state-machine/catalog/leaving-members.ts'
import { KeyspaceRings } from './keyspace-rings.ts'
import { locationOf } from './replica-rows.ts'

interface PreferenceListsDependencies {
  readonly raft: Pick<Raft, 'membership'>
  readonly runtime: Pick<Runtime, 'soon'>
  readonly keyspaces: Keyspaces
}

/** What follows from one state of the system group. */
interface View {
  readonly inputs: readonly unknown[]
  readonly record: RingRecord
  readonly target: Pick<RingRecord, 'ring' | 'dead'>
  readonly isOutdated: boolean
  readonly isMoving: boolean
  readonly placed: readonly NodeId[]
  readonly members: readonly NodeId[]
  readonly keyspaces: WeakMap<KeyspaceSettings, KeyspaceRings>
}

/**
 * Computes each key's preference list (the nodes that store it) by consistent hashing, from the rings that the system
 * group records. Until it has a record, the rings are derived from the membership.
 */
export class PreferenceLists {
  readonly #dependencies: PreferenceListsDependencies
  readonly #rings: Rings
  #cached: View | undefined
  /** Without a record: the rings that this node has seen since the last stable one. */
  readonly #seen = new Set<string>()
  #stableVersion: number | undefined

  constructor(dependencies: PreferenceListsDependencies) {
    this.#dependencies = dependencies
    this.#rings = new Rings(dependencies.runtime)
  }

  /**
   * Whether the hash rings in use have been computed. The other methods also work before that, but then block the event
   * loop to compute them.
   */
  get isReady(): boolean {
    return this.#missingRing() === undefined
  }

  /**
   * Calls `go` once the hash rings in use are computed. That is at once, unless the members or keyspaces have just
   * changed.
   */
  whenReady(go: () => void): void {
    const names = this.#missingRing()
    if (names === undefined) go()
    else this.#rings.compute(names, this.copiesMax, () => this.whenReady(go))
  }

  close(): void {
    this.#rings.close()
  }

  #missingRing(): string | undefined {
    const { copiesMax, record } = this
    return [record.ring, ...record.earlier.map(({ name }) => name)].find(
      (names) => names !== '' && !this.#rings.has(names, copiesMax),
    )
  }

  get copiesMax(): number {
    let most = 0
    for (const { copies } of this.#dependencies.keyspaces.all.values()) most = Math.max(most, copies)
    return most
  }

  get record(): RingRecord {
    return this.#view.record
  }

  /** What the record should say, given the members, their zones, and which of them are leaving or dead. */
  get target(): View['target'] {
    return this.#view.target
  }

  /** Whether the record differs from `target`. */
  get isOutdated(): boolean {
    return this.#view.isOutdated
  }

  /** The name of the current ring, as in '1,2,3'. Empty while a joining node does not know the members yet. */
  get names(): string {
    return this.record.ring
  }

  /** Whether replicas are being moved, or are about to be: some members may lack their share of the keys. */
  get isMoving(): boolean {
    return this.#view.isMoving
  }

  /** Whether a node has joined the ring, or returned to it, and is still receiving its share of the keys. */
  isFilling(node: NodeId): boolean {
    const [source] = sourceRings(this.record)
    return source !== undefined && !placedMembers(source).includes(node) && this.placed.includes(node)
  }

  /** The members that may hold replicas: the voters, and the former voters that are still on some ring. */
  get members(): readonly NodeId[] {
    return this.#view.members
  }

  /** The members on the current ring, which excludes leaving and dead ones. */
  get placed(): readonly NodeId[] {
    return this.#view.placed
  }

  /**
   * Whether a leaving member has been taken off every hash ring that is still in use. It then accepts no more writes.
   */
  isRetired(node: NodeId): boolean {
    const { leaving } = this.#dependencies.keyspaces.leavingMembers
    return leaving.includes(node) && !this.placed.includes(node) && !this.isMoving
  }

  ringsOf(keyspace: string, settings: KeyspaceSettings): KeyspaceRings {
    const { record, keyspaces } = this.#view
    if (!keyspaces.has(settings))
      keyspaces.set(
        settings,
        new KeyspaceRings(record, settings, this.#dependencies.keyspaces.createdAt(keyspace)),
      )
    return keyspaces.get(settings)!
  }

  /** The key's preference list on the current ring. It is shorter than `copies` only if there are fewer members. */
  of(key: Uint8Array, settings: KeyspaceSettings): readonly NodeId[] {
    const { keyspace, slot } = locationOf(key)
    return this.ringsOf(keyspace, settings).ownersOf(slot).at(-1)!.nodes
  }

  /** Returns a predicate that tells whether every one of `nodes` is a replica of a given hash ring slot. */
  slotsOwnedBy(nodes: readonly NodeId[], copies: number): (slot: number) => boolean {
    return slotsOwnedIn([this.names], nodes, copies)
  }

  /**
   * Returns a predicate that tells whether every one of `nodes` takes part in the quorums of a given hash ring slot.
   * While replicas move after a membership change, the slot's previous owners take part too.
   */
  countedFor(nodes: readonly NodeId[], copies: number): (slot: number) => boolean {
    return slotsOwnedIn([this.names, ...sourceRings(this.record)], nodes, copies)
  }

  /** Like `slotsOwnedBy`, for the ring from which replicas move, whose owners have all rows. */
  slotsHeldBy(nodes: readonly NodeId[], copies: number): (slot: number) => boolean {
    return slotsOwnedIn([sourceRings(this.record)[0] ?? this.names], nodes, copies)
  }

  /** Computes the fraction of the stored data that would move if one more node were added, in a zone of its own. */
  movedByOneMore(copies: number, done: (part: number) => void): void {
    const next = String(Math.max(...this.members, ...this.placed) + 1)
    const kept = Math.min(copies, this.placed.length)
    const grown = `${next},${this.names}`
    this.#rings.compute(grown, kept, () => {
      const now = placementOf(grown)
      const added = now.nodes.findIndex(({ name }) => name === next)
      const moved = now
        .tables(kept)
        .reduce((sum, table) => sum + table.filter((node) => node === added).length, 0)
      done(moved / (kept * SLOTS))
    })
  }

  get #view(): View {
    const { membership } = this.#dependencies.raft
    const { stableMembers, leavingMembers, memberHealth, all } = this.#dependencies.keyspaces
    const inputs = [membership, stableMembers, leavingMembers, memberHealth, all.size]
    if (this.#cached?.inputs.every((input, i) => input === inputs[i])) return this.#cached
    const members = membersOf(membership)
    const target = {
      // Only voters are assigned replicas, so a node that was added but never started has none.
      ring: ringName(staying(membership.voters, leavingMembers), memberHealth),
      dead: members.filter((node) => memberHealth.dead.includes(node)),
    }
    const record = stableMembers?.record ?? this.#deriveRecord(target)
    const isOutdated = record.ring !== target.ring || record.dead.join() !== target.dead.join()
    const holders = [record.ring, ...record.earlier.map(({ name }) => name)].flatMap((name) =>
      ringMembers(name, Number.POSITIVE_INFINITY),
    )
    this.#cached = {
      inputs,
      record,
      target,
      isOutdated,
      isMoving: isOutdated || stableMembers === undefined || sourceRings(record).length > 0,
      placed: placedMembers(record.ring),
      members: members.filter((node) => membership.voters.includes(node) || holders.includes(node)),
      keyspaces: new WeakMap(),
    }
    return this.#cached
  }

  #deriveRecord({ ring, dead }: View['target']): RingRecord {
    const { stableMembers, all } = this.#dependencies.keyspaces
    if (stableMembers !== undefined && stableMembers.version !== this.#stableVersion) {
      this.#stableVersion = stableMembers.version
      if (stableMembers.ring === ring) this.#seen.clear()
      this.#seen.add(stableMembers.ring)
    }
    if (ring !== '' && all.size > 0) this.#seen.add(ring)
    const earlier = [...this.#seen].filter((name) => name !== ring).map((name) => ({ name }))
    return { epoch: FIRST_EPOCH, ring, dead, earlier }
  }
}

function slotsOwnedIn(
  rings: readonly string[],
  nodes: readonly NodeId[],
  copies: number,
): (slot: number) => boolean {
  const masks = nodes.map((node) => rings.map((ring) => ownedSlots(placementOf(ring), node, copies)))
  return (slot) => {
    for (const ofNode of masks) {
      let isOwned = 0
      for (const mask of ofNode) isOwned |= mask[slot]!
      if (isOwned === 0) return false
    }
    return true
  }
}

const masksOf = new WeakMap<Placement, Map<string, Uint8Array>>()

/** Has a 1 for each slot of the node. It is cached, because each comparison of checksums asks about every slot. */
function ownedSlots(placement: Placement, node: NodeId, copies: number): Uint8Array {
  const masks = masksOf.getOrInsertComputed(placement, () => new Map<string, Uint8Array>())
  const known = masks.get(`${node} ${copies}`)
  if (known !== undefined) return known
  const mask = new Uint8Array(SLOTS)
  const index = placement.nodes.findIndex(({ name }) => name === String(node))
  for (const table of placement.tables(Math.min(copies, placement.nodes.length)))
    for (let slot = 0; slot < SLOTS; slot++) if (table[slot] === index) mask[slot] = 1
  masks.set(`${node} ${copies}`, mask)
  return mask
}
