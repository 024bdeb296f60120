import { expect, test } from 'vitest'
import { testDure } from '../../../src/entries/testing.ts'
import { MINUTE } from '../../support/virtual-dure.ts'

/** Runs a job that always fails, with a job of `busyMs` behind it. */
async function failing(work: object, add: object = {}, busyMs = 0) {
  const warnings: string[] = []
  const warn = ({ event }: { event?: unknown }, message: string) =>
    void (event === 'retries-cut-short' && warnings.push(message))
  await using dure = await testDure({ logger: { warn, error() {} }, realWaitMs: 0 })
  const [queue, startMs, minutes] = [dure.queue<string>('q'), Date.now(), [] as number[]]
  await queue.add('fails', add)
  await queue.add('is slow')
  await queue.work(
    ({ data }) => {
      if (data === 'is slow') return dure.sleep(busyMs)
      minutes.push(Math.round((Date.now() - startMs) / MINUTE))
      throw new Error('503')
    },
    { retryForMs: 10 * MINUTE, ...work },
  )
  await dure.advance(15 * MINUTE)
  return { minutes, warnings }
}

test('a worker warns if a backlog uses up retryForMs', async () => {
  expect(await failing({}, {}, 12 * MINUTE)).toEqual({
    minutes: [0, 12],
    warnings: [expect.stringContaining('waited for a worker')],
  })
})

test("a worker warns if a job's own attempts end within seconds, unless it has a long backoff", async () => {
  expect(await failing({}, { attempts: 3 })).toEqual({
    minutes: [0, 0, 0],
    warnings: [expect.stringContaining('own attempts of 3')],
  })
  expect((await failing({}, { attempts: 3, backoffMs: 5 * MINUTE })).warnings).toEqual([])
})

test('the last attempt starts when retryForMs is up, however few came before', async () => {
  expect(await failing({ backoffMs: 10 * MINUTE })).toEqual({ minutes: [0, 10], warnings: [] })
})
