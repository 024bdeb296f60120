import { DureError } from '../../../../foundation/errors.ts'
import { type NodeId, nodeId } from '../../../../foundation/ids.ts'
import type { ProtocolName } from '../../../../protocols/story/protocol-names.ts'
import { faultsOf, type Story, type StoryFault } from '../../../../protocols/story/story.ts'
import { paxosNodes } from '../paxos-nodes.ts'
import { pbftNodes } from '../pbft-nodes.ts'
import { raftNodes } from '../raft-nodes.ts'
import { zabNodes } from '../zab-nodes.ts'
import { CommitCluster } from './commit-cluster.ts'
import { LogCluster } from './log-cluster.ts'
import { announceOtherValue, voteForOtherValue } from './lying-follower.ts'
import { narratePaxos } from './narrations/narrate-paxos.ts'
import { narratePbft } from './narrations/narrate-pbft.ts'
import { narrateRaft } from './narrations/narrate-raft.ts'
import { narrateZab } from './narrations/narrate-zab.ts'
import type { StoryCluster, StoryOptions } from './story-cluster.ts'

const clusters: Readonly<Record<ProtocolName, (options: StoryOptions) => StoryCluster>> = {
  'two-phase': (options) => new CommitCluster(2, options),
  'three-phase': (options) => new CommitCluster(3, options),
  raft: (options) => new LogCluster(raftNodes, narrateRaft, options),
  paxos: (options) => new LogCluster(paxosNodes, narratePaxos, options, announceOtherValue),
  zab: (options) => new LogCluster(zabNodes, narrateZab, options),
  pbft: (options) => new LogCluster(pbftNodes(), narratePbft, options, voteForOtherValue),
}

export interface StoryRequest {
  readonly protocol: ProtocolName
  readonly fault: StoryFault
  readonly seed?: number | undefined
  readonly nodes?: number | undefined
}

/**
 * The default seed for the narrated simulations. It was chosen so that no proposers compete, and so that the Byzantine
 * node becomes the leader in Paxos.
 */
const SEED = 51

/**
 * Simulates a protocol under one fault, and returns a step-by-step narration of the run (a story). Throws `invalid` if
 * the protocol does not support this fault, or needs more nodes.
 */
export function playStory({ protocol, fault, seed, nodes }: StoryRequest): Story {
  const faults = faultsOf(protocol)
  if (!faults.includes(fault)) {
    throw new DureError('invalid', `${protocol} cannot show ${fault}: use ${faults.join(', ')}`)
  }
  const fewest = protocol === 'pbft' ? 4 : 3
  if (nodes !== undefined && nodes < fewest) {
    throw new DureError(
      'invalid',
      `${protocol} needs at least ${fewest} nodes to show ${fault}, not ${nodes}`,
    )
  }
  const cluster = startCluster(protocol, { seed, nodes, liars: liarsOf(fault) })
  cluster.play(fault)
  return cluster.story()
}

/** The nodes that are Byzantine in a story. */
export const liarsOf = (fault: StoryFault): NodeId[] =>
  (fault === 'two-lie' ? [1, 2] : fault === 'one-lies' ? [1] : []).map(nodeId)

/** Starts the nodes of a story, without playing its script. */
export function startCluster(protocol: ProtocolName, options: Partial<StoryOptions>): StoryCluster {
  const { seed = SEED, nodes = protocol === 'pbft' ? 4 : 5, liars = [], ...rest } = options
  return clusters[protocol]({ seed, nodes, liars, ...rest })
}
