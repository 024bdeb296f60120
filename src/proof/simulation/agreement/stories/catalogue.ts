import { DureError } from '../../../../foundation/errors.ts'
import type { ProtocolName } from '../../../../protocols/story/protocol-names.ts'
import { faultsOf, type Story, type StoryFault } from '../../../../protocols/story/story.ts'
import { paxosNodes } from '../paxos-nodes.ts'
import { pbftNodes } from '../pbft-nodes.ts'
import { raftNodes } from '../raft-nodes.ts'
import { zabNodes } from '../zab-nodes.ts'
import { narratePaxos } from './narrations/narrate-paxos.ts'
import { narratePbft } from './narrations/narrate-pbft.ts'
import { narrateRaft } from './narrations/narrate-raft.ts'
import { narrateZab } from './narrations/narrate-zab.ts'
import { playCommitStory } from './play-commit-story.ts'
import { playLogStory } from './play-log-story.ts'
import type { StoryOptions } from './story-setup.ts'

const stories: Readonly<Record<ProtocolName, (options: StoryOptions) => Story>> = {
  'two-phase': (options) => playCommitStory(2, options),
  'three-phase': (options) => playCommitStory(3, options),
  raft: (options) => playLogStory(raftNodes, narrateRaft, options),
  paxos: (options) => playLogStory(paxosNodes, narratePaxos, options),
  zab: (options) => playLogStory(zabNodes, narrateZab, options),
  pbft: (options) => playLogStory(pbftNodes(), narratePbft, options),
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
export function playStory({ protocol, fault, seed = SEED, nodes }: StoryRequest): Story {
  const faults = faultsOf(protocol)
  if (!faults.includes(fault)) {
    throw new DureError('invalid', `${protocol} cannot show ${fault}: use ${faults.join(', ')}`)
  }
  const [usual, fewest] = protocol === 'pbft' ? [4, 4] : [5, 3]
  if (nodes !== undefined && nodes < fewest) {
    throw new DureError(
      'invalid',
      `${protocol} needs at least ${fewest} nodes to show ${fault}, not ${nodes}`,
    )
  }
  return stories[protocol]({ seed, nodes: nodes ?? usual, fault })
}
