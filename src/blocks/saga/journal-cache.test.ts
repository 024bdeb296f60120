import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { text } from '../../foundation/bytes.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { Steps } from './steps.ts'

const SLEEP_MS = 600_000

/** Counts the journal rows that a process reads. */
function countJournalRows({ store }: Dure): { rows: number } {
  const counted = { rows: 0 }
  const range = store.range.bind(store)
  vi.spyOn(store, 'range').mockImplementation(async function* (...given) {
    for await (const row of range(...given)) {
      if (text(row.key).includes('\0log\0')) counted.rows++
      yield row
    }
  })
  return counted
}

/** Runs enough steps for the journal to be cached. */
async function warmUp(steps: Steps): Promise<void> {
  for (let i = 0; i < 10; i++) await steps.step(`warm up ${i}`, () => i)
}

test('a saga that loops with sleeps does not read its journal on each wake', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const counted = countJournalRows(dure)
    let replays = 0
    const saga = dure.saga('poll', async (steps) => {
      replays++
      let sum = 0
      for (let round = 0; round < 30; round++) {
        sum += await steps.step(`poll ${round}`, () => round)
        await steps.sleep(`wait ${round}`, SLEEP_MS)
      }
      return sum
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(31 * SLEEP_MS)
    expect(await run.result()).toBe(435)
    expect(replays).toBeGreaterThan(30)
    // Without the cache, rereading the journal each time the saga resumes would read 960 rows.
    expect(counted.rows).toBeLessThan(30)
  }))

test("a cached journal does not hide an operator's change", () =>
  inVirtualTime(async ({ start, sleep }) => {
    const saga = start().dure.saga('approval', async (steps) => {
      await warmUp(steps)
      return steps.receive('answer', { waitMs: SLEEP_MS })
    })
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(SLEEP_MS / 2)
    expect(await run.skip('answer', 'approved')).toBe(true)
    expect(await run.result()).toBe('approved')
  }))

test('a cached journal does not hide the steps of a worker that crashed', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const calls: string[] = []
    const [first, second] = [start(), start()]
    const sagaOf = (dure: Dure, name: string) =>
      dure.saga('order', async (steps, isBlocker: boolean) => {
        // The blocker saga occupies the first worker's only concurrency slot, so the other saga must resume on the
        // second worker.
        if (isBlocker) return steps.step('block', () => sleep(SLEEP_MS), { timeoutMs: 2 * SLEEP_MS })
        await warmUp(steps)
        await steps.sleep('wait', SLEEP_MS)
        await steps.step('charge', () => calls.push(`charge on ${name}`))
        await steps.step('ship', () => {
          calls.push(`ship on ${name}`)
          if (name === 'second') second.kill()
        })
      })
    const saga = sagaOf(first.dure, 'first')
    await using _working = await saga.work({ concurrency: 1 })
    const run = await saga.start(false, { id: 'a' })
    await sleep(SLEEP_MS / 2)
    await saga.start(true, { id: 'blocker' })
    await sleep(1_000)
    await sagaOf(second.dure, 'second').work()
    await sleep(SLEEP_MS)
    await run.result({ waitMs: SLEEP_MS })
    expect(calls).toEqual(['charge on second', 'ship on second', 'ship on first'])
  }))
