import { expect, test } from 'vitest'
import { ExperimentLog } from '../../examples/models/experiment-log.ts'
import { InferenceCache } from '../../examples/models/inference-cache.ts'
import { Registry } from '../../examples/models/registry.ts'
import { testCluster } from '../../src/entries/testing.ts'

const NODES = [1, 2, 3]

test('the registry gives each version once, and never names an old one as live', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const all = await Promise.all(NODES.map(async (node) => new Registry(await cluster.open({ node }))))
  const versions = await Promise.all(all.map((each, i) => each.register('spam', `${i}.bin`)))
  expect(versions.toSorted()).toEqual([1, 2, 3])
  expect(await all[1]!.register('spam', '0.bin')).toBe(versions[0])
  await expect(all[0]!.promote('spam', 4)).rejects.toThrow('no version 4')
  await all[0]!.promote('spam', 1)
  await cluster.partition([[1], [2, 3]])
  await cluster.leader({ among: [2, 3] })
  await all[1]!.promote('spam', 2)
  expect(await all[2]!.live('spam')).toBe(2)
  await expect(all[0]!.live('spam')).rejects.toMatchObject({ name: 'DureError' })
})

test('a node that missed a run shows it together with its result', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const logs: ExperimentLog[] = []
  for (const node of NODES) logs.push(await ExperimentLog.open(await cluster.open({ node })))
  await cluster.partition([[1, 2], [3]])
  await logs[0]!.note('run', { text: 'trained' })
  await cluster.partition([[1], [2, 3]])
  await logs[1]!.note('result', { text: 'evaluated', after: 'run' })
  expect(await logs[2]!.lineage('result')).toEqual(['trained', 'evaluated'])
})

test('many callers share one computation, and a failed one is not kept', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  let computations = 0
  const infer = async (): Promise<number> => {
    await cluster.sleep(1_000)
    if (++computations === 2) throw new Error('out of memory')
    return computations
  }
  const caches = await Promise.all(
    NODES.map(async (node) => new InferenceCache(await cluster.open({ node }), infer)),
  )
  const ask = (caller: number, version: number) =>
    caches[caller % 3]!.ask({ model: 'spam', version, input: 'hello' })
  expect(await Promise.all(Array.from({ length: 30 }, (_, i) => ask(i, 1)))).toEqual(Array(30).fill(1))
  await expect(ask(0, 2)).rejects.toThrow('out of memory')
  expect(await ask(0, 2)).toBe(3)
})
