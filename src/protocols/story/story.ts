import type { NodeId } from '../../foundation/ids.ts'
import type { ProtocolName } from './protocol-names.ts'

/** The faults that a story (a short, narrated simulation of a protocol) can demonstrate. */
export const storyFaults = ['no-fault', 'leader-dies', 'network-splits', 'one-lies', 'two-lie'] as const
export type StoryFault = (typeof storyFaults)[number]

/** The faults available for a protocol. Only Paxos and PBFT can run with Byzantine nodes. */
export function faultsOf(protocol: ProtocolName): readonly StoryFault[] {
  if (protocol === 'pbft') return storyFaults
  return storyFaults.slice(0, protocol === 'paxos' ? 4 : 3)
}

/** The same sentence in English and Korean. */
export interface Words {
  readonly en: string
  readonly ko: string
}

export interface StoryNode {
  readonly node: NodeId
  readonly isRunning: boolean
  /** The state shown for the node: its log of values, or its transaction state in two- and three-phase commit. */
  readonly has: readonly string[]
}

/** One step of a narrated simulation: the events at one point in time, and the nodes' state after them. */
export interface StoryStep {
  readonly atMs: number
  readonly said: Words
  /** The messages that are sent in this step, unless they are already known to be lost. */
  readonly messages: readonly (readonly [from: NodeId, to: NodeId])[]
  /** The messages whose loss becomes certain in this step. */
  readonly lost: readonly (readonly [from: NodeId, to: NodeId])[]
  /** The nodes at which something happens locally in this step, other than sending or receiving a message. */
  readonly at: readonly NodeId[]
  readonly leader: NodeId | null
  readonly nodes: readonly StoryNode[]
  /** One side of the network partition; empty if there is none. */
  readonly apart: readonly NodeId[]
}

/** A short run of a protocol with one planned fault, narrated step by step. */
export interface Story {
  readonly liars: readonly NodeId[]
  readonly steps: readonly StoryStep[]
  readonly end: Words
  readonly isAgreed: boolean
}
