import { expect } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { latch } from '../support/block-suites/queue-suite.ts'
import { eventually, waitMs } from '../support/waiting.ts'
import { FILM } from './data/studio.ts'

/** Clients of the previous release and of today share blobs, caches and held sagas. */
export async function mixedBlobsAndRepairs(released: Dure, today: Dure): Promise<void> {
  await Promise.all(
    [handOverUpload, shareCache, handOverHeldRun].flatMap((check) => [
      check('upgrade', released, today),
      check('rollback', today, released),
    ]),
  )
}

/** One version leaves an interrupted upload, and the other resumes it. */
async function handOverUpload(name: string, from: Dure, to: Dure): Promise<void> {
  const [first, second] = [from.blobs(name), to.blobs(name)]
  const stored = latch()
  async function* failingSource() {
    yield FILM
    await stored.opened
    throw new Error('the camera failed')
  }
  await first.put('old', Buffer.from('old'))
  await expect(first.put('film', failingSource(), { onProgress: () => stored.open() })).rejects.toThrow(
    'the camera failed',
  )
  expect((await second.put('film', FILM)).resumedBytes).toBeGreaterThan(0)
  expect(await second.prune({ keepLast: 1 })).toEqual(['old'])
  expect(Buffer.compare(await (await first.get('film'))!.bytes(), FILM)).toBe(0)
}

/** One version waits for the other's computation, and its `delete` keeps an outdated result from being stored. */
async function shareCache(name: string, from: Dure, to: Dure): Promise<void> {
  const options = { ttlMs: 3_600_000, storeTimeoutMs: waitMs }
  const [first, second] = [from.cache<string>(name, options), to.cache<string>(name, options)]
  const started = new Set<string>()
  using gate = latch()
  const computed = ['shared', 'deleted'].map((key) =>
    first.getOrCompute(key, () => {
      started.add(key)
      return gate.opened.then(() => 'first')
    }),
  )
  await eventually(() => started.size).toEqual(2)
  const waiting = second.getOrCompute('shared', () => 'second')
  await second.delete('deleted')
  gate.open()
  expect(await Promise.all([...computed, waiting])).toEqual(['first', 'first', 'first'])
  expect(await second.getOrCompute('deleted', () => 'second')).toBe('second')
}

/** One version holds a failed run and sends to it in a transaction. The other repeats the run from its first step. */
async function handOverHeldRun(name: string, from: Dure, to: Dure): Promise<void> {
  const undone: string[] = []
  const define = (dure: Dure) =>
    dure.saga(
      `${name}-held`,
      async (steps) => {
        const key = await steps.step('book', ({ key }) => key, { undo: ({ key }) => undone.push(key) })
        await steps.step('pay', () => dure === to || Promise.reject(new Error('bug')), { attempts: 1 })
        return [key, await steps.receive('note')]
      },
      { onError: () => 'stuck' },
    )
  const [first, second] = [define(from), define(to)]
  const run = await first.start(undefined, { id: 'one' })
  {
    await using _ = await first.work()
    await eventually(() => second.get(run.id).state()).toMatchObject({ state: 'stuck' })
  }
  await from.transact((tx) => run.send('note', 'sent', { tx }))
  await using _ = await second.work()
  expect(await second.get(run.id).retry({ from: 'book' })).toBe(true)
  expect(await run.result({ waitMs })).toEqual([`${name}-held~1/one/book`, 'sent'])
  expect(undone).toEqual([`${name}-held/one/book`])
}
