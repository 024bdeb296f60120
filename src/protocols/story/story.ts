import type { NodeId } from '../../foundation/ids.ts'
import type { ProtocolName } from './protocol-names.ts'

/** What goes wrong in a story. */
export const storyFaults = ['no-fault', 'leader-dies', 'network-splits', 'one-lies', 'two-lie'] as const
export type StoryFault = (typeof storyFaults)[number]

/** Only these protocols can be played with liars. */
export function faultsOf(protocol: ProtocolName): readonly StoryFault[] {
  if (protocol === 'pbft') return storyFaults
  return storyFaults.slice(0, protocol === 'paxos' ? 4 : 3)
}

/** The same sentence in the languages of our pages. */
export interface Words {
  readonly en: string
  readonly ko: string
}

export interface StoryNode {
  readonly node: NodeId
  readonly isRunning: boolean
  /** Its log of values, or how far it is with the transaction. */
  readonly has: readonly string[]
}

/** What happened at one moment, and how things stood after it. */
export interface StoryStep {
  readonly atMs: number
  readonly said: Words
  readonly messages: readonly (readonly [from: NodeId, to: NodeId])[]
  /** Where something happened without a message. */
  readonly at: readonly NodeId[]
  readonly leader: NodeId | null
  readonly nodes: readonly StoryNode[]
  /** One side of the cut; empty while the network is whole. */
  readonly apart: readonly NodeId[]
}

/** A short run of a protocol with one planned fault, told step by step. */
export interface Story {
  readonly liars: readonly NodeId[]
  readonly steps: readonly StoryStep[]
  readonly end: Words
  readonly isAgreed: boolean
}
