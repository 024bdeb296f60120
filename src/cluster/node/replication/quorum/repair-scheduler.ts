import type { NodeId } from '../../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import type { Keyspaces } from '../../state-machine/catalog/keyspaces.ts'
import { type AntiEntropy, type ComparedKeyspace, Differences, type Exchanged } from './anti-entropy.ts'
import type { Handoffs } from './handoffs.ts'
import type { MissedWrites } from './missed-writes.ts'
import type { Peers } from './peers.ts'
import type { PreferenceLists } from './preference-lists.ts'

/**
 * The delay before anti-entropy runs after this node starts, or after an unreachable node recovers. Usually only a few
 * writes need repair then.
 */
const SOON_MS = 500
/** A ring transition that has waited this long for a member may wait until that member is dead. */
const BLOCKED_MS = 5_000

interface RepairSchedulerDependencies {
  readonly runtime: Runtime
  readonly self: NodeId
  readonly intervalMs: number
  readonly keyspaces: Keyspaces
  readonly allMembers: () => readonly NodeId[]
  readonly preferenceLists: PreferenceLists
  readonly peers: Peers
  readonly antiEntropy: AntiEntropy
  readonly handoffs: Handoffs
  readonly missedWrites: MissedWrites
  /** Called when anti-entropy has completed with every node. */
  readonly compared: () => void
}

export interface Repair {
  readonly differences: Differences
  /** Nodes that stopped responding. */
  readonly away: readonly NodeId[]
}

/** What a node does for a keyspace in the background, and how far it is, from 0 to 1. */
export interface RepairProgress {
  readonly step: 'handoff' | 'repair'
  readonly fraction: number
}

/**
 * Schedules the repair of leaderless keyspaces: anti-entropy with the other nodes, and hinted handoff of the rows that
 * this node stored for unreachable nodes. It does not track which node missed which write.
 */
export class RepairScheduler {
  readonly #dependencies: RepairSchedulerDependencies
  #timer: Timer | undefined
  #runningCount = 0
  readonly #progress = new Map<string, RepairProgress>()
  #isSoon = false
  /** The differences repaired in the background since the last report. */
  readonly #unreported = new Map<string, Differences>()
  /** The total number of differing replicas repaired so far, by keyspace. */
  readonly #repaired = new Map<string, number>()
  #isClosed = false

  constructor(dependencies: RepairSchedulerDependencies) {
    this.#dependencies = dependencies
    this.soon()
  }

  /** Schedules a repair because a write may have been missed. Further calls do not postpone it. */
  soon(): void {
    if (this.#isSoon) return
    this.#isSoon = true
    this.#timer?.cancel()
    this.#runIn(SOON_MS)
  }

  get isRunning(): boolean {
    return this.#runningCount > 0
  }

  repairedIn(keyspace: string): number {
    return this.#repaired.get(keyspace) ?? 0
  }

  progressIn(keyspace: string): RepairProgress | undefined {
    return this.#progress.get(keyspace)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  /**
   * Runs anti-entropy for a keyspace, and adds the background repairs since the last report to the result.
   */
  runAndReport(keyspace: ComparedKeyspace, done: (repair: Repair) => void): void {
    const run = (): void =>
      this.#run(
        keyspace,
        () => {},
        ({ differences, away }) => {
          const all = this.#unreported.get(keyspace.name) ?? new Differences()
          this.#unreported.delete(keyspace.name)
          all.addAll(differences)
          done({ differences: all, away })
        },
      )
    this.#dependencies.peers.probeUnreachable(run)
  }

  /** Repairs all keyspaces. `isComplete` is true if every node responded. */
  runAll(done: (isComplete: boolean) => void, progressed: Progressed, { skipsMoving = false } = {}): void {
    this.#runningCount++
    let isComplete = true
    const repair: Step<ComparedKeyspace> = (keyspace, advanced, next) =>
      this.#run({ ...keyspace, skipsMoving }, advanced, ({ differences, away }) => {
        isComplete &&= away.length === 0
        const unreported = this.#unreported.get(keyspace.name) ?? new Differences()
        unreported.addAll(differences)
        this.#unreported.set(keyspace.name, unreported)
        next()
      })
    this.#inTurn(this.#keyspaces, repair, progressed, () => {
      this.#runningCount--
      done(isComplete)
    })
  }

  /** See `Handoffs.stream`. */
  streamAll(isCurrent: () => boolean, done: () => void, progressed: Progressed): void {
    const stream: Step<ComparedKeyspace> = (keyspace, advanced, next) =>
      this.#dependencies.handoffs.stream(keyspace, isCurrent, advanced, next)
    this.#inTurn(this.#keyspaces, stream, progressed, done)
  }

  get #keyspaces(): ComparedKeyspace[] {
    const { all, removals } = this.#dependencies.keyspaces
    // A keyspace that is being removed refuses writes, and would hold up the others while its removal waits for a member.
    return [...all].filter(([name]) => !removals.has(name)).map(([name, { copies }]) => ({ name, copies }))
  }

  /** Runs anti-entropy for a keyspace with every other node that is not dead, in sequence, and then hands off its hints. */
  #run(keyspace: ComparedKeyspace, progressed: Progressed, done: (repair: Repair) => void): void {
    const { runtime, self, preferenceLists, antiEntropy, handoffs, missedWrites, peers } = this.#dependencies
    const beganMs = runtime.clock.monotonicMs()
    const { members, record } = preferenceLists
    const { name } = keyspace
    const others = members.filter((node) => node !== self && !record.dead.includes(node))
    const differences = new Differences()
    const away: NodeId[] = []
    const report = (step: RepairProgress['step']) => (fraction: number) => {
      this.#progress.set(name, { step, fraction })
      if (step === 'handoff') missedWrites.handedOff(name)
      progressed((step === 'repair' ? fraction : 1 + fraction) / 2)
    }
    const compare: Step<NodeId> = (other, advanced, next) => {
      const exchanged = (totals: Exchanged): void => {
        missedWrites.exchanged(name, other, totals)
        advanced(totals.fraction)
      }
      antiEntropy.run(other, keyspace, exchanged, (found) => {
        if (found === undefined) away.push(other)
        else {
          missedWrites.compared(name, other, beganMs)
          differences.addAll(found)
          this.#repaired.set(name, this.repairedIn(name) + found.count)
        }
        next()
      })
    }
    this.#inTurn(others, compare, report('repair'), () =>
      handoffs.handOver(keyspace, report('handoff'), (silent) => {
        this.#progress.delete(name)
        const failed = [...new Set([...away, ...silent])]
        for (const node of others) if (!failed.includes(node)) missedWrites.delivered(name, node, beganMs)
        // A node that was only slow will not return, which would start the next repair.
        if (failed.some((node) => !peers.isUnreachable(node))) this.soon()
        done({ differences, away: failed })
      }),
    )
  }

  /** Takes a step for each item, one after the other. Each step, and `done`, finds the rings computed. */
  #inTurn<Item>(items: readonly Item[], step: Step<Item>, progressed: Progressed, done: () => void): void {
    const take = (index: number): void =>
      this.#dependencies.preferenceLists.whenReady(() => {
        if (this.#isClosed) return
        if (index === items.length) return done()
        step(
          items[index]!,
          (fraction) => progressed((index + fraction) / items.length),
          () => take(index + 1),
        )
      })
    take(0)
  }

  #runIn(delayMs: number): void {
    if (this.#isClosed) return
    const { runtime, intervalMs } = this.#dependencies
    this.#timer = runtime.timer(delayMs, () => {
      this.#isSoon = false
      // Schedule the next repair. If one is still running, schedule it soon, because that one may not cover writes
      // missed since it started.
      this.#runIn(this.#runningCount > 0 ? SOON_MS : intervalMs)
      if (this.#runningCount > 0 || this.#keyspaces.length === 0) return
      const done = (isComplete: boolean): void => {
        if (isComplete) this.#dependencies.compared()
      }
      this.runAll(done, () => {}, { skipsMoving: !this.#isTransitionBlocked })
    })
  }

  /** If it is, repairs must fill the new replicas, although that is slower. */
  get #isTransitionBlocked(): boolean {
    const { allMembers, preferenceLists, peers } = this.#dependencies
    return allMembers().some(
      (node) => peers.isSilentFor(node, BLOCKED_MS) && !preferenceLists.record.dead.includes(node),
    )
  }
}

type Progressed = (fraction: number) => void
type Step<Item> = (item: Item, progressed: Progressed, next: () => void) => void
