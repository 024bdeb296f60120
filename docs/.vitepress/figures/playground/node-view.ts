import { text } from '../../../../src/foundation/bytes.ts'
import { NODE_ID_MAX, type NodeId } from '../../../../src/foundation/ids.ts'
import type { RaftSaved, RaftStanding } from '../../../../src/proof/simulation/agreement/raft-nodes.ts'
import type { StoryNodeState } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { CommitSaved } from '../../../../src/protocols/commit/message.ts'
import type { PaxosSaved } from '../../../../src/protocols/paxos/message.ts'
import type { PbftSaved } from '../../../../src/protocols/pbft/message.ts'
import type { Role } from '../../../../src/protocols/raft/effect.ts'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import type { ZabSaved } from '../../../../src/protocols/zab/message.ts'
import { hasLog, type Scenario } from './scenario.ts'

export interface NodeState extends StoryNodeState {
  readonly node: NodeId
  readonly isRunning: boolean
}

export interface NodeView {
  readonly node: NodeId
  /** What the node itself believes, so both sides of a network partition can have a leader. */
  readonly role: Role | 'running' | 'coordinator' | 'participant' | 'byzantine' | 'down'
  readonly term: string | undefined
  /** The time until the election timer of a Raft node runs out. */
  readonly timeoutInMs: number | undefined
  /** The node's log, or the stage of its transaction. A slot that the node has missed has no value. */
  readonly entries: readonly {
    readonly place: number
    readonly value: string | undefined
    /** The term in which a Raft entry was appended. */
    readonly term: number | undefined
    readonly isDecided: boolean
  }[]
}

/** `elapsedMs` is the time since `state` was read. */
export function viewOf(scenario: Scenario, state: NodeState, elapsedMs: number): NodeView {
  const { node, saved, decided, standing } = state
  const stored = saved === undefined ? [] : storedValues(scenario.protocol, saved)
  const values = new Map([...stored, ...decided.entries()])
  const entries = Array.from({ length: Math.max(-1, ...values.keys()) + 1 }, (_, place) => ({
    place,
    value: values.get(place),
    term: scenario.protocol === 'raft' ? (saved as RaftSaved).entries[place]!.term : undefined,
    isDecided: place < decided.length,
  }))
  const term = standing && (scenario.protocol === 'paxos' ? formatBallot(standing.term) : `${standing.term}`)
  const timeoutInMs = state.timeoutInMs === undefined ? undefined : Math.max(0, state.timeoutInMs - elapsedMs)
  return { node, role: roleOf(scenario, state), term, timeoutInMs, entries }
}

function roleOf({ protocol, liars }: Scenario, { node, isRunning, standing }: NodeState): NodeView['role'] {
  if (!isRunning) return 'down'
  if (liars.includes(node)) return 'byzantine'
  if (!hasLog(protocol)) return node === 1 ? 'coordinator' : 'participant'
  if (protocol === 'raft') return (standing as RaftStanding).role
  return standing?.isLeader ? 'leader' : 'running'
}

/** A ballot is written as its round and its proposer. */
const formatBallot = (ballot: number): string =>
  `${Math.floor(ballot / (NODE_ID_MAX + 1))}.${ballot % (NODE_ID_MAX + 1)}`

function storedValues(protocol: ProtocolName, saved: unknown): readonly (readonly [number, string])[] {
  switch (protocol) {
    case 'raft':
      return (saved as RaftSaved).entries.map(({ data }, place) => [place, text(data)])
    case 'paxos':
      return (saved as PaxosSaved).accepted.map(({ place, value }) => [place, value])
    case 'zab':
      return (saved as ZabSaved).history.map(({ value }, place) => [place, value])
    case 'pbft':
      return (saved as PbftSaved).accepted
    case 'two-phase':
    case 'three-phase':
      return [[0, (saved as CommitSaved).stage]]
  }
}
