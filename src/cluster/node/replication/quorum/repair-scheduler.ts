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

interface RepairSchedulerParts {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly intervalMs: number
  readonly keyspaces: Keyspaces
  readonly copies: ReplicaTable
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
  readonly #parts: RepairSchedulerParts
  #timer: Timer | undefined
  #isRunning = false
  #isSoon = false
  /** What was repaired without being asked, until somebody asks. */
  readonly #untold = new Map<string, Differences>()
  /** Differences so far, by keyspace. */
  readonly #repaired = new Map<string, number>()
  #isClosed = false

  constructor(parts: RepairSchedulerParts) {
    this.#parts = parts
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
  runAndTell(keyspace: ComparedKeyspace, done: (repair: Repair) => void): void {
    const run = (): void =>
      this.run(keyspace, ({ differences, away }) => {
        const all = this.#untold.get(keyspace.name) ?? new Differences()
        this.#untold.delete(keyspace.name)
        all.addAll(differences)
        done({ differences: all, away })
      })
    this.#parts.peers.lookAgain(run)
  }

  /** Compares a keyspace with every other node, one after the other. */
  run(keyspace: ComparedKeyspace, done: (repair: Repair) => void): void {
    const { self, preferenceLists, antiEntropy } = this.#parts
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
    this.#timer = this.#parts.runtime.timer(delayMs, () => {
      this.#isSoon = false
      // What was missed since it began is for the next one.
      this.#runIn(this.#isRunning ? SOON_MS : this.#parts.intervalMs)
      if (this.#isRunning) return
      this.runAll((isComplete) => {
        if (isComplete) this.#parts.compared()
      })
    })
  }

  /** All keyspaces; `isComplete` when every node has answered. */
  runAll(done: (isComplete: boolean) => void): void {
    const keyspaces = [...this.#parts.keyspaces.all].map(([name, { copies }]) => ({ name, copies }))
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
        const untold = this.#untold.get(keyspace.name) ?? new Differences()
        untold.addAll(differences)
        this.#untold.set(keyspace.name, untold)
        next()
      })
    }
    next()
  }

  /** Gives the nodes that keep a key what this node holds only because they did not answer. `done` hears who does not answer now. */
  #handOver({ name, copies: count }: ComparedKeyspace, done: (silent: ReadonlySet<NodeId>) => void): void {
    const { self, copies, preferenceLists } = this.#parts
    const sums = copies.sumsOf(name)
    const isOwn = preferenceLists.keptBy([self], count)
    const keepers = preferenceLists.members
      .filter((node) => node !== self)
      .map((node) => ({ node, keeps: preferenceLists.keptBy([node], count) }))
    const silent = new Set<NodeId>()
    let slot = 0
    const next = (): void => {
      const slots: number[] = []
      for (; slot < SLOTS && slots.length < HANDED_SLOTS_MAX; slot++) {
        if (sums.countOf(slot) > 0 && !isOwn(slot)) slots.push(slot)
      }
      if (slots.length === 0 || this.#isClosed) return done(silent)
      this.#hand(name, slots, keepers, silent, next)
    }
    next()
  }

  #hand(
    name: string,
    slots: readonly number[],
    keepers: readonly Keeper[],
    silent: Set<NodeId>,
    done: () => void,
  ): void {
    const { copies, preferenceLists, antiEntropy } = this.#parts
    // What comes meanwhile is not forgotten.
    const held = slots.flatMap((slot) => [...copies.inSlot(name, slot)].map(headRow))
    let isTaken = true
    const give = (index: number): void => {
      const renewer = keepers[index]
      if (renewer === undefined) {
        // While copies move, nodes that have not heard of the new members look for them here.
        if (!isTaken || preferenceLists.isMoving) return done()
        this.#parts.forgot()
        return copies.drop(held, done)
      }
      const kept = slots.filter(renewer.keeps)
      if (kept.length === 0) return give(index + 1)
      antiEntropy.give(renewer.node, name, kept, (took) => {
        if (!took) silent.add(renewer.node)
        isTaken &&= took
        give(index + 1)
      })
    }
    give(0)
  }
}

interface Keeper {
  readonly node: NodeId
  /** Whether it keeps a slot. */
  readonly keeps: (slot: number) => boolean
}
