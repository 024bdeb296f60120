import type { NodeId } from '../../../../foundation/ids.ts'
import { SLOTS } from '../../../../protocols/placement/place-slots.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { Keyspaces } from '../../state-machine/keyspaces.ts'
import { type AntiEntropy, type ComparedKeyspace, Differences } from './anti-entropy.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'
import { headRow } from './replica-codec.ts'
import type { ReplicaTable } from './replica-table.ts'

/** After a start, and after a node is back: what was missed is mostly little. */
const SOON_MS = 500
/** Of what is held for others, at a time. */
const HANDED_SLOTS_MAX = 64

interface RepairSchedulerDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly intervalMs: number
  readonly keyspaces: Keyspaces
  readonly replicaTable: ReplicaTable
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly antiEntropy: AntiEntropy
  /** Copies were dropped here. */
  readonly forgot: () => void
  /** All nodes have answered, and have the same. */
  readonly compared: () => void
}

export interface Repair {
  readonly differences: Differences
  /** Nodes that did not answer to the end. */
  readonly away: readonly NodeId[]
}

/**
 * What makes copies equal that are not: this node compares its own with those of the others, and hands over what it holds in place of
 * nodes that were away. Nothing is remembered about who missed what.
 */
export class RepairScheduler {
  readonly #dependencies: RepairSchedulerDependencies
  #timer: Timer | undefined
  #isRunning = false
  #isSoon = false
  /** What was repaired without being asked, until somebody asks. */
  readonly #unreported = new Map<string, Differences>()
  /** Differences so far, by keyspace. */
  readonly #repaired = new Map<string, number>()
  #isClosed = false

  constructor(dependencies: RepairSchedulerDependencies) {
    this.#dependencies = dependencies
    this.soon()
  }

  /** Something may have been missed. Further calls do not put the comparison off. */
  soon(): void {
    if (this.#isSoon) return
    this.#isSoon = true
    this.#timer?.cancel()
    this.#runIn(SOON_MS)
  }

  repairedIn(keyspace: string): number {
    return this.#repaired.get(keyspace) ?? 0
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /** As `run`, with what this node has repaired by itself since it was asked last. */
  runAndReport(keyspace: ComparedKeyspace, done: (repair: Repair) => void): void {
    const run = (): void =>
      this.run(keyspace, ({ differences, away }) => {
        const all = this.#unreported.get(keyspace.name) ?? new Differences()
        this.#unreported.delete(keyspace.name)
        all.addAll(differences)
        done({ differences: all, away })
      })
    this.#dependencies.peers.probeUnreachable(run)
  }

  /** Compares a keyspace with every other node, one after the other. */
  run(keyspace: ComparedKeyspace, done: (repair: Repair) => void): void {
    const { self, preferenceLists, antiEntropy } = this.#dependencies
    const others = preferenceLists.members.filter((node) => node !== self)
    const differences = new Differences()
    const away: NodeId[] = []
    const next = (): void => {
      const other = others.shift()
      if (other === undefined) {
        return preferenceLists.whenReady(() =>
          this.#handOver(keyspace, (silent) =>
            done({ differences, away: [...new Set([...away, ...silent])] }),
          ),
        )
      }
      preferenceLists.whenReady(() =>
        antiEntropy.run(other, keyspace, (found) => {
          if (found === undefined) away.push(other)
          else {
            differences.addAll(found)
            this.#repaired.set(keyspace.name, this.repairedIn(keyspace.name) + found.count)
          }
          next()
        }),
      )
    }
    next()
  }

  #runIn(delayMs: number): void {
    if (this.#isClosed) return
    this.#timer = this.#dependencies.runtime.timer(delayMs, () => {
      this.#isSoon = false
      // What was missed since it began is for the next one.
      this.#runIn(this.#isRunning ? SOON_MS : this.#dependencies.intervalMs)
      if (this.#isRunning) return
      this.runAll((isComplete) => {
        if (isComplete) this.#dependencies.compared()
      })
    })
  }

  /** All keyspaces; `isComplete` when every node has answered. */
  runAll(done: (isComplete: boolean) => void): void {
    const keyspaces = [...this.#dependencies.keyspaces.all].map(([name, { copies }]) => ({ name, copies }))
    this.#isRunning = true
    let isComplete = true
    const next = (): void => {
      const keyspace = keyspaces.shift()
      if (keyspace === undefined || this.#isClosed) {
        this.#isRunning = false
        return done(isComplete)
      }
      this.run(keyspace, ({ differences, away }) => {
        isComplete &&= away.length === 0
        const unreported = this.#unreported.get(keyspace.name) ?? new Differences()
        unreported.addAll(differences)
        this.#unreported.set(keyspace.name, unreported)
        next()
      })
    }
    next()
  }

  /** Gives the nodes that keep a key what this node holds only because they did not answer. `done` hears who does not answer now. */
  #handOver({ name, copies: count }: ComparedKeyspace, done: (silent: ReadonlySet<NodeId>) => void): void {
    const { self, replicaTable, preferenceLists } = this.#dependencies
    const sums = replicaTable.sumsOf(name)
    const isOwn = preferenceLists.slotsOwnedBy([self], count)
    const owners = preferenceLists.members
      .filter((node) => node !== self)
      .map((node) => ({ node, keeps: preferenceLists.slotsOwnedBy([node], count) }))
    const silent = new Set<NodeId>()
    let slot = 0
    const next = (): void => {
      const slots: number[] = []
      for (; slot < SLOTS && slots.length < HANDED_SLOTS_MAX; slot++) {
        if (sums.countOf(slot) > 0 && !isOwn(slot)) slots.push(slot)
      }
      if (slots.length === 0 || this.#isClosed) return done(silent)
      this.#hand(name, slots, owners, silent, next)
    }
    next()
  }

  #hand(
    name: string,
    slots: readonly number[],
    owners: readonly Owner[],
    silent: Set<NodeId>,
    done: () => void,
  ): void {
    const { replicaTable, preferenceLists, antiEntropy } = this.#dependencies
    // What comes meanwhile is not forgotten.
    const held = slots.flatMap((slot) => [...replicaTable.inSlot(name, slot)].map(headRow))
    let isTaken = true
    const give = (index: number): void => {
      const renewer = owners[index]
      if (renewer === undefined) {
        // While copies move, nodes that have not heard of the new members look for them here.
        if (!isTaken || preferenceLists.isMoving) return done()
        this.#dependencies.forgot()
        return replicaTable.drop(held, done)
      }
      const kept = slots.filter(renewer.keeps)
      if (kept.length === 0) return give(index + 1)
      antiEntropy.push(renewer.node, name, kept, (took) => {
        if (!took) silent.add(renewer.node)
        isTaken &&= took
        give(index + 1)
      })
    }
    give(0)
  }
}

interface Owner {
  readonly node: NodeId
  /** Whether it keeps a slot. */
  readonly keeps: (slot: number) => boolean
}
