import { expect, test, vi } from 'vitest'
import { currentCustomers } from '../../examples/ml/dataset.ts'
import { ExperimentLog } from '../../examples/ml/experiment-log.ts'
import { Model } from '../../examples/ml/model.ts'
import { Predictor } from '../../examples/ml/predictor.ts'
import { Registry } from '../../examples/ml/registry.ts'
import { mlService } from '../../examples/ml/service.ts'
import { MODEL, openTraining } from '../../examples/ml/training.ts'
import { type TestDure, testCluster, testDure } from '../../src/entries/testing.ts'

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
  expect(await all[2]!.live('spam')).toMatchObject({ version: 2 })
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

test('servers share their computations, and an isolated one keeps predicting', async ({ onTestFailed }) => {
  await using cluster = await testCluster({ nodes: 3, simulated: true, seed: 1, onTestFailed })
  const dure = await cluster.open()
  const training = await openTraining(dure)
  await training.work()
  const run = await training.start({ name: 'run', epochs: 6 }, { id: 'run' })
  await new Registry(dure).promote(MODEL, await run.result())
  const servers: Predictor[] = []
  for (const node of NODES) servers.push(await Predictor.open(await cluster.open({ node })))
  for (const server of servers) await server.reload()
  const isolated = servers[0]!
  const ids = currentCustomers.map(({ id }) => id)
  const computations = (): number => servers.reduce((sum, server) => sum + server.computations, 0)
  await isolated.putFeatures(currentCustomers, { acknowledge: 3 })
  await Promise.all(servers.map((server) => server.predict(ids.slice(0, 10))))
  expect(computations()).toBe(10)

  await cluster.partition([[1], [2, 3]])
  await cluster.leader({ among: [2, 3] })
  await expect(isolated.reload()).rejects.toMatchObject({ name: 'DureError' })
  const risks = await isolated.predict(ids)
  expect(currentCustomers.filter(({ hasLeft }, i) => risks[i]! > 0.5 === hasLeft).length).toBeGreaterThan(90)
  expect(await isolated.predict([...ids, 'nobody'])).toEqual([...risks, null])
  expect(computations()).toBe(ids.length)
})

/** `testDure` can skip weeks, but has no replicas, so the replication settings are left out. */
async function withoutReplicas(): Promise<TestDure> {
  const dure = await testDure({ logger: { warn() {}, error() {} } })
  const [blobs, keyspace] = [dure.blobs.bind(dure), dure.keyspace.bind(dure)]
  return Object.assign(dure, {
    createKeyspace: async () => {},
    blobs: (name: string) => blobs(name),
    keyspace: (name: string) => keyspace(name),
  })
}

test('a name that is used again after its run has expired leaves its version unchanged', async () => {
  await using dure = await withoutReplicas()
  const onEpoch = vi.fn()
  const training = await openTraining(dure, onEpoch)
  await training.work()
  const train = async (epochs: number): Promise<unknown> => {
    const run = await training.start({ name: 'baseline', epochs }, { id: 'baseline' })
    expect(run.isDuplicate).toBe(false)
    const result = run.result().catch((error: Error) => error.message)
    await dure.advance(9 * 86_400_000)
    return result
  }
  const weights = async () => (await dure.blobs('weights').get('baseline'))!.bytes()
  expect(await train(2)).toBe(1)
  const before = await weights()
  expect(await train(1)).toContain('choose another name')
  expect(await train(2)).toBe(1)
  expect(onEpoch).toHaveBeenCalledTimes(2)
  expect(await weights()).toEqual(before)
})

test('repeating the request resumes a run that a long outage has held', async () => {
  await using dure = await withoutReplicas()
  const app = await mlService(dure)
  const train = () => app.request('/runs', { method: 'POST', body: '{"name":"first","epochs":1}' })
  const first = train()
  {
    using _outage = vi.spyOn(Model.prototype, 'train').mockImplementation(() => {
      throw new Error('no GPU is available')
    })
    await dure.advance(2 * 86_400_000)
  }
  expect(await (await openTraining(dure)).get('first').state()).toMatchObject({ state: 'stuck' })
  const responses = Promise.all([first, train()])
  await dure.advance(600_000)
  for (const response of await responses) expect(await response.json()).toEqual({ version: 1 })
})

test('the features can be kept in another store', async () => {
  await using dure = await withoutReplicas()
  await using other = await testDure()
  const app = await mlService(dure, other.keyspace('features'))
  await app.request('/features/ann', { method: 'PUT', body: '[1,0,1]' })
  expect((await other.keyspace('features').get('ann/churn')).value).toEqual([1, 0, 1])
  expect((await dure.keyspace('features').get('ann/churn')).value).toBeUndefined()
})
