import { type Frame, recordRun } from '../../docs/.vitepress/figures/playground/record-run.ts'
import {
  allowsLiars,
  crash,
  hasLog,
  presetOf,
  presetsOf,
  type Scenario,
  withAction,
  withLiars,
} from '../../docs/.vitepress/figures/playground/scenario.ts'
import { nodeId } from '../../src/foundation/ids.ts'
import type { StoryAction } from '../../src/proof/simulation/agreement/stories/story-cluster.ts'
import type { ProtocolName } from '../../src/protocols/story/protocol-names.ts'
import { SeededRandom } from '../../src/runtime/seeded-random.ts'

const ACTIONS = 6

export interface RandomRun {
  readonly scenario: Scenario
  readonly frames: readonly Frame[]
  /** The previous run, and its step at which the reader acted. */
  readonly before: readonly Frame[]
  readonly step: number
}

/** Plays a reader who starts from a preset, and then acts several times, each time at a random step. */
export function* randomScenarios(protocol: ProtocolName, seed: number): Generator<RandomRun> {
  const random = new SeededRandom(seed)
  const liars = [1, 2, 3, 4]
    .filter(() => allowsLiars(protocol) && random.chance(0.2))
    .slice(-2)
    .map(nodeId)
  let scenario =
    liars.length > 0 ? withLiars(protocol, liars) : presetOf(protocol, random.pick(presetsOf(protocol)))
  let frames = recordRun(scenario)
  for (let count = 0; count < ACTIONS; count++) {
    const before = frames
    const step = Math.floor(Math.sqrt(random.next()) * before.length)
    scenario = withAction(scenario, before[step]!, randomAction(protocol, before[step]!, random))
    frames = recordRun(scenario)
    yield { scenario, frames, before, step }
  }
}

function randomAction(
  protocol: ProtocolName,
  { nodes, proposed, inFlight }: Frame,
  random: SeededRandom,
): StoryAction {
  const value = `값${proposed.length}`
  const { node, role } = random.pick(nodes)
  if (inFlight.length > 0 && random.chance(0.15)) return { type: 'drop', message: random.pick(inFlight).id }
  if (hasLog(protocol) && random.chance(0.25)) return { type: 'propose', value }
  if (protocol === 'raft' && random.chance(0.4))
    return role === 'leader' || random.chance(0.2) ? { type: 'send', node, value } : { type: 'timeout', node }
  if (role !== 'byzantine' && random.chance(0.6))
    return role === 'down' ? { type: 'restart', node } : crash(node)
  const others = nodes.map((view) => view.node).filter((other) => other !== node)
  return { type: 'partition', apart: others.filter(() => random.chance(0.3)) }
}
