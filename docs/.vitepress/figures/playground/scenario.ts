import type { NodeId } from '../../../../src/foundation/ids.ts'
import { liarsOf, startCluster } from '../../../../src/proof/simulation/agreement/stories/catalogue.ts'
import type { StoryAction } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { ProtocolName } from '../../../../src/protocols/story/protocol-names.ts'
import { faultsOf, type StoryFault } from '../../../../src/protocols/story/story.ts'
import { type RaftLesson, raftLessons } from './raft-lessons.ts'
import { sentences } from './text.ts'

/** Every action simulates the run again from its start, so the length of a run is bounded. */
export const ACTIONS_MAX = 40
export const LIARS_MAX = 2

export type Preset = StoryFault | RaftLesson

export interface TimedAction {
  readonly atUs: number
  readonly action: StoryAction
}

/** Everything that determines a run. */
export interface Scenario {
  readonly protocol: ProtocolName
  readonly preset: Preset
  readonly liars: readonly NodeId[]
  /** How many of the preset's actions precede the reader's. Undefined until the reader acts. */
  readonly kept?: number
  /** The reader's actions. */
  readonly actions: readonly TimedAction[]
}

export const hasLog = (protocol: ProtocolName): boolean => !protocol.endsWith('-phase')
export const allowsLiars = (protocol: ProtocolName): boolean => faultsOf(protocol).includes('one-lies')
export const isValue = (value: string): boolean => /^[\p{L}\p{N}]{1,4}$/u.test(value)
export const crash = (node: NodeId): StoryAction => ({ type: 'crash', node, sentence: sentences.crashed })

export const isStory = (preset: Preset): preset is StoryFault => !(preset in raftLessons)
const liarsIn = (preset: Preset): NodeId[] => (isStory(preset) ? liarsOf(preset) : [])

export const presetsOf = (protocol: ProtocolName): readonly Preset[] => [
  ...faultsOf(protocol),
  ...(protocol === 'raft' ? (Object.keys(raftLessons) as RaftLesson[]) : []),
]

export function presetOf(protocol: ProtocolName, preset: Preset): Scenario {
  return { protocol, preset, liars: liarsIn(preset), actions: [] }
}

/** Whether the reader has changed nothing. */
export const isPreset = ({ preset, liars, actions }: Scenario): boolean =>
  actions.length === 0 && liars.join() === liarsIn(preset).join()

/** A node is Byzantine from its start, so this begins a new run. */
export function withLiars(protocol: ProtocolName, liars: readonly NodeId[]): Scenario {
  const preset = faultsOf(protocol).find((each) => liarsOf(each).length === liars.length) ?? 'one-lies'
  return { protocol, preset, liars, actions: [] }
}

/** Performs `action` just after a frame, in place of all later actions. */
export function withAction(
  scenario: Scenario,
  { atUs, performed }: { readonly atUs: number; readonly performed: number },
  action: StoryAction,
): Scenario {
  const kept = Math.min(scenario.kept ?? performed, performed)
  const earlier = scenario.actions.slice(0, performed - kept)
  return { ...scenario, kept, actions: [...earlier, { atUs: Math.round(atUs) + 1, action }] }
}

/** Plays the preset's story, to learn what its script does and when it ends. */
export function scriptOf({ protocol, preset, liars }: Scenario): {
  actions: TimedAction[]
  endUs: number
  events: number
} {
  const actions: TimedAction[] = []
  const onAction = (action: StoryAction): void => void actions.push({ atUs: cluster.world.nowUs, action })
  const cluster = startCluster(protocol, { liars, followersLie: true, observer: { onAction } })
  if (isStory(preset)) cluster.play(preset)
  else raftLessons[preset](cluster)
  return { actions, endUs: cluster.world.nowUs, events: cluster.world.eventCount }
}
