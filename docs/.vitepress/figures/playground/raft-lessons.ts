// The presets that only the playground has. They consist of actions that a reader could perform too.
import { nodeId } from '../../../../src/foundation/ids.ts'
import type { StoryCluster } from '../../../../src/proof/simulation/agreement/stories/story-cluster.ts'
import { sentences } from './text.ts'

export const raftLessons = { 'split-vote': splitVote, 'lost-write': lostWrite } as const
export type RaftLesson = keyof typeof raftLessons

const WITHIN_MS = 3_000

/** Runs until `condition` holds, and then a little longer, so that the messages in flight arrive. */
function runUntil({ world }: StoryCluster, condition: () => boolean): void {
  world.runUntil(condition, { withinMs: WITHIN_MS })
  world.run({ untilMs: world.nowMs + 25 })
}

/** Four nodes remain. Two of them time out almost together, and each wins one other vote. */
function splitVote(cluster: StoryCluster): void {
  const { world, recorder, nodes } = cluster
  world.run({ untilMs: 50 })
  cluster.perform({ type: 'crash', node: nodeId(5), sentence: sentences.crashed })
  cluster.perform({ type: 'timeout', node: nodeId(1) })
  world.run({ untilMs: 52 })
  cluster.perform({ type: 'timeout', node: nodeId(3) })
  world.run({ untilMs: 75 })
  const request = recorder.traffic.all.findLast(({ route: [from, to] }) => from === 1 && to === 4)!
  cluster.perform({ type: 'drop', message: request.id })
  runUntil(cluster, () => nodes.some((node) => cluster.stateOf(node).decided.length > 0))
  cluster.perform({ type: 'restart', node: nodeId(5) })
  runUntil(cluster, () => nodes.every((node) => cluster.stateOf(node).decided.length > 0))
}

/** A leader that is cut off from the majority accepts a value, which its successor overwrites. */
function lostWrite(cluster: StoryCluster): void {
  const { nodes } = cluster
  const hasDecided = (count: number) => nodes.filter((node) => cluster.stateOf(node).decided.length >= count)
  runUntil(cluster, () => hasDecided(1).length === nodes.length)
  const leader = nodes.find((node) => cluster.stateOf(node).standing?.isLeader)!
  const follower = nodes.find((node) => node !== leader)!
  cluster.perform({ type: 'partition', apart: [leader, follower].sort((a, b) => a - b) })
  cluster.perform({ type: 'send', node: leader, value: 'A' })
  runUntil(cluster, () => hasDecided(2).length > 0)
  cluster.perform({ type: 'partition', apart: [] })
  runUntil(cluster, () => hasDecided(2).length === nodes.length)
}
