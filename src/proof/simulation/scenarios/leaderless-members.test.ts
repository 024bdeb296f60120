import { beforeAll, expect, test } from 'vitest'
import { ring } from '../../../entries/placement.ts'
import type { NodeId } from '../../../foundation/ids.ts'
import { ask } from './testing/ask.ts'
import { overFeatures, put, read, strict } from './testing/leaderless-keyspace.ts'
import type { ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED, [1])
beforeAll(() => console.log(describeSeeds(seeds)))

/** Returns those of `count` candidate keys that are stored on these nodes. */
function keysOf(nodes: readonly number[], count: number): string[] {
  const all = ring(Array.from({ length: count }, (_, i) => `${i + 1}`))
  const isKept = (key: string): boolean => {
    const keepers = all.nodesFor(key, 3)
    return nodes.every((node) => keepers.includes(`${node}`))
  }
  const keys = Array.from({ length: 1_000 }, (_, i) => `user-${i}`)
  return keys.filter(isKept).slice(0, 2)
}

/**
 * Reads each key through each node, and expects a value or a retryable error, never "not found". Returns the number of
 * reads that found a value.
 */
function findAll(cluster: ScenarioCluster, nodes: readonly NodeId[], keys: readonly string[]): number {
  let found = 0
  for (const node of nodes) {
    for (const key of keys) {
      const response = ask(cluster, node, read(key))
      if (response.status === 'error') expect(response).toMatchObject({ retryable: true })
      else expect(response, `${key} by node ${node}`).toMatchObject({ value: expect.anything() })
      if (response.status === 'value') found++
    }
  }
  return found
}

const settled = (cluster: ScenarioCluster, node: NodeId): void =>
  cluster.until('copies are complete', () => !cluster.node(node).leaderlessStatistics.isMoving)

test('new members that restart before they have received their replicas do not report a key as absent', () => {
  const grow = (cluster: ScenarioCluster): void => {
    const keys = keysOf([4, 5], 5)
    const [first] = cluster.ids as [NodeId]
    for (const key of keys) put(cluster, first, key, key)
    settled(cluster, first)
    const added = [cluster.join(), cluster.join()]
    for (const node of added) cluster.changeMembers({ kind: 'add-voter', node })
    const know = (): boolean =>
      added.every(
        (node) => cluster.isUp(node) && cluster.group(node).stateMachine.keyspaces.all.has('features'),
      )
    cluster.until('they know the keyspace', know)
    cluster.split(added, cluster.others(...added))
    cluster.compact(...added)
    for (const node of added) cluster.restart(node)
    cluster.until('they know it again', know)
    cluster.run(1_000)
    findAll(cluster, added, keys)
    cluster.heal()
    settled(cluster, first)
    expect(findAll(cluster, [...added, first], keys)).toBe(3 * keys.length)
  }
  overFeatures(seeds, strict, grow, { nodes: 3 })
})

test('removing several members in quick succession loses no key', () => {
  const removed = (cluster: ScenarioCluster): void => {
    const keys = keysOf([4, 5, 6], 6)
    for (const key of keys) put(cluster, cluster.ids[0]!, key, key)
    for (const node of cluster.ids.slice(3)) {
      cluster.changeMember('remove', node)
      cluster.retire(node)
    }
    const left = cluster.ids.slice(0, 3)
    settled(cluster, left[0]!)
    expect(findAll(cluster, left, keys)).toBe(3 * keys.length)
  }
  overFeatures(seeds, strict, removed, { nodes: 6 })
})
