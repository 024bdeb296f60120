import { expect } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { waitMs } from '../support/waiting.ts'
import { defineHotel, type Hotel } from './data/hotel.ts'
import { leaveQuestion } from './data/write-hotel.ts'

/** Clients of the previous release and of today share message loops, job history and cache tags. */
export async function mixedQuestionsAndTags(released: Dure, today: Dure): Promise<void> {
  const [old, next] = [defineHotel(released, () => {}), defineHotel(today, () => {})]
  await Promise.all(
    [handOverLoop, shareHistory, shareTags].map(async (check) => {
      await check('upgrade', old, next)
      await check('rollback', next, old)
    }),
  )
}

/** One version takes a question, and the other continues the loop and replies to it. */
async function handOverLoop(id: string, from: Hotel, to: Hotel): Promise<void> {
  const run = await from.tab.start({}, { id })
  {
    await using _ = await from.tab.work()
    await leaveQuestion(run, 'bill', undefined, 'bill')
    expect(await to.tab.get(id).ask('add', 1, { waitMs })).toBe(1)
  }
  await using _ = await to.tab.work()
  expect(await run.ask('add', 2, { waitMs })).toBe(3)
  await run.send('close')
  expect(await run.ask('bill', undefined, { idempotencyKey: 'bill', waitMs })).toBe(3)
  expect(await run.result({ waitMs })).toBe(3)
  expect(await run.state()).toMatchObject({ progress: { total: 3 } })
}

/** One version lists the record of a job that the other has completed. */
async function shareHistory(data: string, from: Hotel, to: Hotel): Promise<void> {
  await using _ = await to.laundry.work(() => 'washed')
  await (await from.laundry.add(data, { name: 'wash' })).result({ waitMs })
  expect(
    await Array.fromAsync(from.laundry.list({ state: 'done', newestFirst: true, limit: 1 })),
  ).toMatchObject([{ data, result: 'washed', runs: 1, settings: { name: 'wash' } }])
}

/** One version invalidates a value of the other. */
async function shareTags(tag: string, from: Hotel, to: Hotel): Promise<void> {
  await from.rates.set(tag, 80, { tags: [tag] })
  expect(await to.rates.get(tag)).toBe(80)
  await to.rates.invalidate({ tag })
  expect(await from.rates.get(tag)).toBeUndefined()
}
