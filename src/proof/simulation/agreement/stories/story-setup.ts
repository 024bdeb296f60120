import type { NodeId } from '../../../../foundation/ids.ts'
import type { StoryFault, Words } from '../../../../protocols/story/story.ts'
import { noFaults } from '../../../../runtime/simulated/faults.ts'
import type { SimulatedProcess } from '../../../../runtime/simulated/simulated-process.ts'
import type { Simulation } from '../../../../runtime/simulated/simulation.ts'
import { words } from './narrations/words.ts'
import { nameNodes } from './node-names.ts'
import type { StoryRecorder } from './story-recorder.ts'

const MESSAGE_MS = 10

/**
 * A fault-free network in which every message has the same delay, so that messages sent together arrive together and
 * are narrated as one step.
 */
export const constantDelayNetwork = {
  ...noFaults(),
  network: { ...noFaults().network, delayMs: { min: MESSAGE_MS, max: MESSAGE_MS }, jitterMs: 0 },
}

export interface StoryOptions {
  readonly seed: number
  readonly nodes: number
  readonly fault: StoryFault
}

interface Blow {
  readonly fault: StoryFault
  readonly leader: NodeId
  readonly processes: ReadonlyMap<NodeId, SimulatedProcess>
  /** The narration of a leader's crash. */
  readonly news: Words
}

/** Injects the fault. Returns the nodes that are cut off from the others, and a function that repairs it. */
export function injectFault<Message>(
  world: Simulation,
  scribe: StoryRecorder<Message>,
  { fault, leader, processes, news }: Blow,
): { readonly without: readonly NodeId[]; now(): void } {
  const all = [...processes.keys()]
  const cast = { nodes: all, liars: [] }
  if (fault === 'leader-dies') {
    scribe.crashed(world.nowMs, leader, news)
    processes.get(leader)!.crash()
    return {
      without: [leader],
      now() {
        scribe.returned(world.nowMs, leader, words('WHO restarted.', 'WHO가 돌아왔습니다.'))
        processes.get(leader)!.restart()
      },
    }
  }
  const others = all.filter((node) => node !== leader)
  const smaller = [leader, ...others.slice(0, Math.ceil(all.length / 2) - 2)].sort((a, b) => a - b)
  const larger = all.filter((node) => !smaller.includes(node))
  const [left, right] = [nameNodes(smaller, cast, []), nameNodes(larger, cast, [])]
  scribe.split(
    world.nowMs,
    smaller,
    words(
      `Network partition: ${left.en} cannot reach ${right.en}.`,
      `네트워크가 둘로 나뉘었습니다. ${left.ko}와 ${right.ko}가 서로 연결되지 않습니다.`,
    ),
  )
  world.network.partition([smaller, larger].map((side) => side.map((node) => processes.get(node)!)))
  return {
    without: smaller,
    now() {
      scribe.split(world.nowMs, [], words('The network partition healed.', '네트워크가 다시 이어졌습니다.'))
      world.network.heal()
    },
  }
}
