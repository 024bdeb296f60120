import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import type { LogCore } from '../../../protocols/core.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { type FaultPlan, noFaults } from '../../../runtime/simulated/faults.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { AgreedLog, type LogDisagreement } from './agreed-log.ts'
import { describeJson } from './describe-json.ts'
import { EquivocatingNode } from './equivocating-node.ts'
import { type ByzantineMessages, Forger } from './forger.ts'
import { type HostedCore, hostCore } from './host-core.ts'
import type { SavedInvariants } from './invariants/saved-invariants.ts'
import { LeaderWatch } from './leader-watch.ts'

export const logFaults = ['none', 'nodes die', 'network splits', 'messages get lost', 'all of these'] as const
export type LogFault = (typeof logFaults)[number]

/** Adapts a protocol to the simulation. */
export interface LogProtocol<Message extends object, Saved> {
  make(
    self: NodeId,
    nodes: readonly NodeId[],
    runtime: Runtime,
    saved: Saved | undefined,
  ): LogCore<Message, Saved>
  /** The no-op value with which the protocol fills gaps in its log. */
  readonly emptyValue: string
  /**
   * Creates the invariant checker for one run. Raft has none here, because its invariants are checked by its own tests
   * and by the store's simulator.
   */
  invariants?(nodes: number): SavedInvariants<Saved>
  /** The number of nodes that may be down at once. */
  downMax(nodes: number): number
  /** The number of Byzantine nodes that the protocol tolerates. */
  byzantineNodesMax(nodes: number): number
  /**
   * Creates the message forger of a Byzantine node. Only protocols with signatures define it, because the others trust
   * every message and have no defense to test.
   */
  lies?(self: NodeId, nodes: readonly NodeId[]): ByzantineMessages<Message>
}

export interface LogRunOptions {
  readonly seed: number
  readonly nodes: number
  readonly fault: LogFault
  /**
   * The number of Byzantine nodes, which take the lowest node ids. They send conflicting messages to different nodes.
   * In every third seed they also stop sending after a while.
   */
  readonly liars?: number
  /** Whether the nodes' saved state survives a crash. Set it to false to inject a bug. */
  readonly remembers?: boolean
  /**
   * Lets the caller draw a diagram of the simulation. Called shortly after the first two values are proposed, and again
   * if nodes have disagreed.
   */
  readonly onShown?: (world: Simulation) => void
}

/** The result of one run in which a client appends values to a log. */
export interface LogRun {
  readonly seed: number
  readonly fault: LogFault
  readonly disagreement: LogDisagreement | undefined
  /** A description of the first invariant that a node violated. */
  readonly broken: string | undefined
  /**
   * The total time without a leader, from the first proposal to the end of the run. Undefined if there are Byzantine
   * nodes, which do not report leadership.
   */
  readonly leaderlessMs: number | undefined
  /** Whether all values were decided, and known to all nodes, soon after the faults. */
  readonly isComplete: boolean
  readonly decisions: number
  readonly messages: number
  /** The total size of all messages as JSON. */
  readonly bytes: number
  /** The latency of each value, from its first proposal to its decision. */
  readonly waitsMs: readonly number[]
}

/**
 * The network delay of every simulated message. It is constant, so a latency divided by it gives the number of
 * sequential messages.
 */
export const messageMs = 10
const VALUES = 40
/**
 * The number of values that are proposed concurrently. With two, a Byzantine node can present them to different nodes
 * in different orders.
 */
const VALUES_AT_ONCE = 2
const PROPOSE_EVERY_MS = 100
const PROPOSE_AGAIN_MS = 200
/** Time allowed for electing the first leader. */
const BEGIN_MS = 1_000
const SHOWN_AT_MS = BEGIN_MS + PROPOSE_EVERY_MS / 2
const SILENT_FROM_MS = BEGIN_MS + 10 * PROPOSE_EVERY_MS
const RECOVERED_WITHIN_MS = 20_000

export function runLog<Message extends object, Saved>(
  protocol: LogProtocol<Message, Saved>,
  run: LogRunOptions,
): LogRun {
  const { seed, nodes, fault, liars = 0, remembers = true, onShown } = run
  const faults = planFor(fault, protocol.downMax(nodes))
  const world = new Simulation({ seed, faults, describeMessage: describeJson, pictureEvents: 70 })
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
  const proposed = new Map<string, number>()
  const log = new AgreedLog(new Set([protocol.emptyValue, ...valuesOf()]))
  let messages = 0
  let bytes = 0
  const invariants = protocol.invariants?.(nodes)
  let broken: string | undefined
  const honest = ids.slice(liars)
  const traitors: HostedCore<unknown, never, LogCore<unknown, never>>[] = ids.slice(0, liars).map((self) =>
    hostCore(world.spawn(`node ${self}, a liar`, { nodeId: self, disturbed: false }), {
      isSilent: () => seed % 3 === 2 && world.nowMs >= SILENT_FROM_MS,
      make(_, runtime) {
        const liar = new EquivocatingNode(() => protocol.make(self, ids, runtime, undefined), {
          liars: ids.slice(0, liars),
          faceFor: (node) => (node % 2 === 0 ? 0 : 1),
        })
        const lies = protocol.lies?.(self, ids)
        return lies === undefined
          ? liar
          : new Forger(liar, { nodes: ids, honest, random: runtime.random, lies })
      },
    }),
  )
  const hosts: HostedCore<Message, Saved, LogCore<Message, Saved>>[] = honest.map((self) =>
    hostCore(world.spawn(`node ${self}`, { nodeId: self }), {
      remembers,
      make(saved, runtime) {
        log.restarted(self)
        return protocol.make(self, ids, runtime, saved)
      },
      onSaved(saved, before) {
        const rule = invariants?.(self, saved, before)
        if (rule !== undefined)
          broken ??= `at ${Math.round(world.nowMs)} ms node ${self} violated the invariant that ${rule}`
      },
      onSent(sizeBytes) {
        if (world.nowMs < BEGIN_MS) return
        messages++
        bytes += sizeBytes
      },
      onDecided(place, value) {
        world.note(`decides ${JSON.stringify(value)} for place ${place}`, world.member(self))
        log.tell(place, { node: self, value, atMs: world.nowMs })
      },
    }),
  )

  const propose = (value: string) => {
    if (log.decidedAtMs(value) !== undefined) return
    if (!proposed.has(value)) proposed.set(value, world.nowMs)
    for (const host of traitors) host.act((core) => core.propose(value))
    for (const host of hosts) host.act((core) => core.propose(value))
    world.after(PROPOSE_AGAIN_MS, () => propose(value))
  }
  for (const [i, value] of valuesOf().entries()) {
    world.after(BEGIN_MS + Math.floor(i / VALUES_AT_ONCE) * PROPOSE_EVERY_MS, () => propose(value))
  }

  const leaders = new LeaderWatch(nodes, BEGIN_MS)
  const runUntil = (condition: () => boolean, withinMs: number): boolean => {
    const afterEvent = (): boolean => {
      leaders.see(
        world.nowMs,
        hosts.map(({ core }) => core?.standing).filter((each) => each !== undefined),
      )
      return condition()
    }
    return world.runUntil(afterEvent, { withinMs })
  }
  const untilMs = BEGIN_MS + (VALUES / VALUES_AT_ONCE) * PROPOSE_EVERY_MS
  const nemesis = world.unleash({ untilMs })
  const isOver = () => log.disagreement !== undefined || (world.nowMs >= untilMs && nemesis.isOver)
  runUntil(() => log.disagreement !== undefined, SHOWN_AT_MS)
  onShown?.(world)
  runUntil(isOver, 2 * untilMs)
  if (log.disagreement !== undefined) onShown?.(world)
  world.calm()
  const isComplete = () =>
    log.disagreement !== undefined ||
    (valuesOf().every((value) => log.decidedAtMs(value) !== undefined) &&
      honest.every((id) => log.isComplete(id)))
  const isDone = runUntil(isComplete, RECOVERED_WITHIN_MS)
  const waitsMs = [...proposed].flatMap(([value, atMs]) => {
    const decidedAtMs = log.decidedAtMs(value)
    return decidedAtMs === undefined ? [] : [decidedAtMs - atMs]
  })
  return {
    seed,
    fault,
    disagreement: log.disagreement,
    broken,
    leaderlessMs: liars === 0 ? leaders.withoutMs : undefined,
    isComplete: isDone,
    decisions: waitsMs.length,
    messages,
    bytes,
    waitsMs,
  }
}

const valuesOf = (): string[] => Array.from({ length: VALUES }, (_, i) => `value ${i + 1}`)

/** Plans the fault so that it is injected several times in a run. */
function planFor(fault: LogFault, disturbedMax: number): FaultPlan {
  const calm = noFaults()
  const has = (kind: LogFault) => fault === kind || fault === 'all of these'
  const forMs = { min: 100, max: 800 }
  return {
    ...calm,
    network: {
      ...calm.network,
      delayMs: { min: messageMs, max: messageMs },
      jitterMs: 0,
      ...(has('network splits') && { partitionEveryMs: 300, partitionForMs: forMs }),
      ...(has('messages get lost') && {
        lossProbability: 0.1,
        duplicateProbability: 0.1,
        reorderProbability: 0.2,
        reorderMs: 100,
      }),
    },
    process: {
      ...calm.process,
      ...(has('nodes die') && { crashEveryMs: 300, downForMs: forMs, disturbedMax }),
    },
  }
}
