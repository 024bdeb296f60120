import { expect, test } from 'vitest'
import { sentinelKey } from '../../src/blocks/saga/storage/run-index.ts'
import { open } from '../../src/entries/index.ts'
import { ProcessCluster } from '../../src/proof/clusters/processes/process-cluster.ts'
import { completeIndex, documentPipeline, idsOf, rowsWith } from '../support/block-suites/saga-runs-suite.ts'
import { pairedReleases } from '../support/releases/pairs.ts'
import { openRelease, releasesWithBlocks, releasesWithKeys } from '../support/releases/release.ts'
import { isLong } from '../support/size.ts'
import { eventually, waitMs } from '../support/waiting.ts'

const newestFirst = true

test('list and purge find the runs that earlier releases write', { timeout: 120_000 }, async () => {
  await using cluster = await ProcessCluster.start({ nodeCount: 1 })
  await using dure = await open({ connect: cluster.addresses })
  for (const commit of pairedReleases(releasesWithBlocks)) {
    await using old = await (await openRelease(commit).load()).open({ connect: cluster.addresses })
    const name = `of-${commit}`
    const [saga, oldSaga] = [dure.saga(name, () => 1), old.saga(name, () => 1)]
    const hasSentinel = async () => (await dure.store.get(sentinelKey(name))).exists
    // A release without the index of runs invalidates it. Later releases maintain it.
    const keepsIndex = commit !== 'df238f8' && commit !== '3f3a729'
    await completeIndex(dure, name)
    await oldSaga.start(null, { id: 'a', ...(commit !== 'df238f8' && { key: 'acme' }) })
    expect(await idsOf(saga, { newestFirst })).toEqual(['a'])
    {
      await using _worker = await saga.work()
      await saga.get('a').result({ waitMs })
      expect(await hasSentinel()).toBe(keepsIndex)
    }
    await completeIndex(dure, name)
    {
      await using _worker = await oldSaga.work()
      await eventually(hasSentinel).toEqual(keepsIndex)
      await (await saga.start(null, { id: 'b' })).result({ waitMs })
    }
    expect(await idsOf(saga, { newestFirst, state: 'done' })).toEqual(['b', 'a'])
    await completeIndex(dure, name)
    expect(await idsOf(saga, { newestFirst, state: 'done' })).toEqual(['b', 'a'])
    expect(await rowsWith(dure, `${name}\0list\0\0running`)).toEqual([])
  }

  for (const commit of pairedReleases(releasesWithKeys)) {
    await using old = await (await openRelease(commit).load()).open({ connect: cluster.addresses })
    await using app = await documentPipeline(old)
    const purge = (name: string, key: string) => dure.saga(name, () => {}).purge({ key })
    const run = await app.parent.start({ text: 'SECRET', end: 'wait' }, { id: 'a', key: 'SECRET' })
    await eventually(() => run.state()).toMatchObject({ waitsFor: ['go'] })
    expect(await purge('doc-child', 'child SECRET')).toMatchObject({ runs: 0, kept: [{ id: 'a/child' }] })
    await run.send('go')
    await run.result({ waitMs })
    expect(await purge('doc-parent', 'SECRET')).toEqual({ runs: 2, jobs: 2, kept: [] })
    expect(await rowsWith(dure, 'SECRET')).toEqual([])
  }
})

test.runIf(isLong)(
  'a worker of 0.4 does not compensate a stopped run, and reads it as cancelled',
  {
    timeout: 120_000,
  },
  async () => {
    await using cluster = await ProcessCluster.start({ nodeCount: 1 })
    await using dure = await open({ connect: cluster.addresses })
    await using old = await (await openRelease('d0fd73ef').load()).open({ connect: cluster.addresses })
    const refunds: string[] = []
    const [began, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    const oldSaga = old.saga('plan', async (steps) => {
      await steps.step('charge', () => 1, { undo: () => void refunds.push(steps.id) })
      if (steps.id === 'running')
        await steps.step('slow', () => Promise.resolve(began.resolve()).then(() => mayEnd.promise))
      await steps.receive('never')
    })
    await using _old = await oldSaga.work()
    const saga = dure.saga('plan', () => 1)
    const ids = ['running', 'transaction', 'waiting']
    for (const id of ids) await oldSaga.start(null, { id })
    await began.promise
    await eventually(() => idsOf(saga, { state: 'waiting' })).toEqual(['transaction', 'waiting'])
    await dure.transact((tx) => saga.get('transaction').stop('gone', { tx }))
    for (const id of ['running', 'waiting']) await saga.get(id).stop('gone')
    mayEnd.resolve()
    await eventually(() => idsOf(saga, { state: 'waiting' })).toEqual(['running', 'transaction'])
    await using _current = await dure.saga('plan', () => 1, { version: 2 }).work()
    await eventually(() => idsOf(saga, { state: 'stopped' })).toEqual(ids)
    for (const id of ids)
      expect(await oldSaga.get(id).state()).toMatchObject({ state: 'undone', isCancelled: true })
    expect([await oldSaga.retryMany({ state: 'undone' }), refunds]).toEqual([0, []])
  },
)
