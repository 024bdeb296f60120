import { assert } from '../../../foundation/assert.ts'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { Coordinator } from '../../../protocols/commit/coordinator.ts'
import {
  type CommitMessage,
  type CommitSaved,
  type Decision,
  isDecision,
} from '../../../protocols/commit/message.ts'
import { Participant } from '../../../protocols/commit/participant.ts'
import type { Core } from '../../../protocols/core.ts'
import { noFaults } from '../../../runtime/simulated/faults.ts'
import type { SimulatedProcess } from '../../../runtime/simulated/simulated-process.ts'
import { Simulation } from '../../../runtime/simulated/simulation.ts'
import { describeJson } from './describe-json.ts'
import { hostCore } from './host-core.ts'

export const commitFaults = ['none', 'coordinator dies', 'participant dies', 'network splits'] as const
export type CommitFault = (typeof commitFaults)[number]

export interface CommitRunOptions {
  readonly seed: number
  readonly phases: 2 | 3
  readonly nodes: number
  readonly fault: CommitFault
  /** Whether the nodes' saved state survives a crash. Set it to false to inject a bug. */
  readonly remembers?: boolean
  /**
   * Called shortly after the fault is injected, when the participants have made all the progress that they can without
   * the crashed or unreachable nodes.
   */
  readonly onStruck?: (world: Simulation) => void
}

interface Decided {
  readonly node: NodeId
  readonly decision: Decision
  readonly atMs: number
}

/** One transaction and its outcome. */
export interface CommitRun {
  readonly seed: number
  readonly fault: CommitFault
  /** Whether the transaction committed or aborted; undefined if nodes disagreed, or never decided. */
  readonly outcome: Decision | undefined
  /** The first two decisions that contradict each other. */
  readonly disagreement: readonly [Decided, Decided] | undefined
  /** Running participants that had voted yes and could not decide while the fault lasted. */
  readonly blocked: readonly NodeId[]
  readonly struckAtMs: number
  /** The time until every participant that did not crash had decided. */
  readonly tookMs: number
  /** The total size of all messages as JSON. */
  readonly bytes: number
  readonly messages: number
  /**
   * The number of distinct message types that were sent. Each step of the commit protocol uses one type, so this is
   * also the protocol's latency in one-way message delays.
   */
  readonly kindsOfMessages: number
}

/**
 * The range of network delays. With `JITTER_MS` added, a message takes at most 12 ms unless the network is partitioned.
 */
const DELAY_MS = { min: 1, max: 10 }
const JITTER_MS = 2
const ROUND_TRIP_MS = 30
/**
 * The upper bound of the random time at which the fault is injected. A transaction without faults takes at most this
 * long, so the fault can hit any stage of it.
 */
const STRIKES_BEFORE_MS = 60
const SHOWN_AFTER_MS = 200
export const faultLastsMs = 10_000

/** Runs one transaction that node 1 coordinates across all other nodes, with one fault. */
export function runCommit(run: CommitRunOptions): CommitRun {
  const { seed, phases, nodes, fault, remembers = true, onStruck } = run
  const calm = noFaults()
  const faults = { ...calm, network: { ...calm.network, delayMs: DELAY_MS, jitterMs: JITTER_MS } }
  const world = new Simulation({ seed, faults, describeMessage: describeJson, pictureEvents: 60 })
  const random = world.random.fork('transaction')
  const ids = Array.from({ length: nodes }, (_, i) => nodeId(i + 1))
  const [coordinator, ...participants] = ids as [NodeId, ...NodeId[]]
  const isRefused = random.chance(0.1)
  const refuses = random.pick(participants)
  const struckAtMs = random.between(0, STRIKES_BEFORE_MS)
  const options = { phases, roundTripMs: ROUND_TRIP_MS }

  const stages = new Map<NodeId, CommitSaved['stage']>()
  const kinds = new Set<CommitMessage['type']>()
  let [messages, bytes] = [0, 0]
  const decided: Decided[] = []
  let disagreement: CommitRun['disagreement']
  const processes = ids.map((self) => {
    const process = world.spawn(self === coordinator ? 'coordinator' : `node ${self}`, { nodeId: self })
    hostCore<CommitMessage, CommitSaved, Core<CommitMessage, CommitSaved>>(process, {
      remembers,
      make: (saved) =>
        self === coordinator
          ? new Coordinator(participants, options, saved)
          : new Participant(
              { ...options, self, coordinator, participants, canCommit: !(isRefused && self === refuses) },
              saved,
            ),
      onReceived: (_from, { type }) => kinds.add(type),
      onSent(sizeBytes) {
        messages++
        bytes += sizeBytes
      },
      onSaved({ stage }) {
        stages.set(self, stage)
        if (!isDecision(stage)) return
        const now: Decided = { node: self, decision: stage, atMs: world.nowMs }
        world.note(stage, process)
        assert(stage === 'aborted' || !isRefused, 'nothing is committed that a participant refused')
        const other = decided.find(({ decision }) => decision !== stage)
        if (other !== undefined) disagreement ??= [other, now]
        decided.push(now)
      },
    })
    return process
  })

  world.run({ untilMs: struckAtMs })
  const mend = strike(world, processes, fault)
  world.run({ untilMs: struckAtMs + SHOWN_AFTER_MS })
  onStruck?.(world)
  world.run({ untilMs: struckAtMs + faultLastsMs })
  const blocked = participants.filter((id) => {
    const stage = stages.get(id)
    return processes[id - 1]!.isRunning && (stage === 'ready' || stage === 'pre-committed')
  })
  mend()
  const isSettled = () => ids.every((id) => isDecision(stages.get(id) ?? 'working'))
  const ended = world.runUntil(isSettled, { withinMs: faultLastsMs })
  assert(ended, 'every node decides once the fault is over')
  return {
    seed,
    fault,
    outcome: disagreement === undefined ? decided[0]?.decision : undefined,
    disagreement,
    blocked,
    struckAtMs,
    tookMs: Math.max(
      ...decided.filter(({ node }) => processes[node - 1]!.incarnations === 1).map(({ atMs }) => atMs),
    ),
    messages,
    bytes,
    kindsOfMessages: kinds.size,
  }
}

/** Injects the fault, and returns a function that repairs it. */
function strike(world: Simulation, processes: readonly SimulatedProcess[], fault: CommitFault): () => void {
  const random = world.random.fork('fault')
  const [coordinator, ...participants] = processes as [SimulatedProcess, ...SimulatedProcess[]]
  switch (fault) {
    case 'none':
      return () => {}
    case 'coordinator dies':
    case 'participant dies': {
      const victim = fault === 'coordinator dies' ? coordinator : random.pick(participants)
      victim.crash()
      return () => victim.restart()
    }
    case 'network splits': {
      // Put at least one node on each side, and assign the others at random.
      const first = random.pick(processes)
      const last = random.pick(processes.filter((process) => process !== first))
      const left = processes.filter(
        (process) => process === first || (process !== last && random.chance(0.5)),
      )
      const sides = [left, processes.filter((process) => !left.includes(process))]
      world.note(
        `the network splits: ${sides.map((side) => side.map(({ name }) => name).join(', ')).join(' | ')}`,
      )
      world.network.partition(sides)
      return () => world.network.heal()
    }
  }
}
