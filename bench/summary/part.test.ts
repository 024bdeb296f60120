import { expect, test } from 'vitest'
import { CannotRun, type Settings } from '../benchmarks/benchmark.ts'
import { readOptions } from '../options.ts'
import { definePart, runPart } from './part.ts'
import type { Figures } from './row.ts'
import { SharedClusters } from './shared-clusters.ts'

const settings: Settings = { ...readOptions([], ['summary']).settings, directory: '', progress: () => {} }

async function rowAfter(measure: () => Promise<Figures>) {
  const part = definePart({
    measure,
    rows: [{ load: 'Writes', peer: 'etcd', unit: '/s', figures: (found) => found }],
  })
  return (await runPart('speed', part, settings, new SharedClusters(settings)))[0]!
}

test('a part that fails or cannot run still has its rows, with the reason', async () => {
  expect(await rowAfter(() => Promise.reject(new Error('no leader\nlogs')))).toEqual({
    part: 'speed',
    load: 'Writes',
    peer: 'etcd',
    unit: '/s',
    problem: { kind: 'failed', message: 'no leader' },
  })
  expect((await rowAfter(() => Promise.reject(new CannotRun('needs Linux')))).problem?.kind).toBe(
    'unavailable',
  )
  expect((await rowAfter(async () => ({ dure: Number.NaN, other: 1 }))).problem?.kind).toBe('failed')
})

test("a row without its peer keeps Dure's figure", async () => {
  expect(await rowAfter(async () => ({ dure: 5 }))).toMatchObject({
    dure: 5,
    problem: { kind: 'unavailable' },
  })
  expect((await rowAfter(async () => ({ dure: 5, other: 1 }))).problem).toBeUndefined()
})
