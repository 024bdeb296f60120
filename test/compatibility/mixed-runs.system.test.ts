import { expect, test } from 'vitest'
import { sentinelKey } from '../../src/blocks/saga/storage/run-index.ts'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { completeIndex, documentPipeline, idsOf, rowsWith } from '../support/block-suites/saga-runs-suite.ts'
import { openRelease, previousRelease } from '../support/releases/release.ts'
import { eventually, waitMs } from '../support/waiting.ts'

const newestFirst = true

test('list and purge find the runs that the previous release writes', { timeout: 120_000 }, async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 1 })
  await using dure = await open({ connect: cluster.addresses })
  await using old = await (await openRelease(previousRelease).load()).open({ connect: cluster.addresses })
  const name = 'listed'
  const [saga, oldSaga] = [dure.saga(name, () => 1), old.saga(name, () => 1)]
  const hasSentinel = async () => (await dure.store.get(sentinelKey(name))).exists
  await completeIndex(dure, name)
  await oldSaga.start(null, { id: 'a', key: 'acme' })
  expect(await idsOf(saga, { newestFirst })).toEqual(['a'])
  {
    await using _worker = await saga.work()
    await saga.get('a').result({ waitMs })
    expect(await hasSentinel()).toBe(true)
  }
  await completeIndex(dure, name)
  {
    await using _worker = await oldSaga.work()
    await eventually(hasSentinel).toEqual(true)
    await (await saga.start(null, { id: 'b' })).result({ waitMs })
  }
  expect(await idsOf(saga, { newestFirst, state: 'done' })).toEqual(['b', 'a'])
  await completeIndex(dure, name)
  expect(await idsOf(saga, { newestFirst, state: 'done' })).toEqual(['b', 'a'])
  expect(await rowsWith(dure, `${name}\0list\0\0running`)).toEqual([])

  await using app = await documentPipeline(old)
  const purge = (name: string, key: string) => dure.saga(name, () => {}).purge({ key })
  const run = await app.parent.start({ text: 'SECRET', end: 'wait' }, { id: 'a', key: 'SECRET' })
  await eventually(() => run.state()).toMatchObject({ waitsFor: ['go'] })
  expect(await purge('doc-child', 'child SECRET')).toMatchObject({ runs: 0, kept: [{ id: 'a/child' }] })
  await run.send('go')
  await run.result({ waitMs })
  expect(await purge('doc-parent', 'SECRET')).toEqual({ runs: 2, jobs: 2, kept: [] })
  expect(await rowsWith(dure, 'SECRET')).toEqual([])
})
