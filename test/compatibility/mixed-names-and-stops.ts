import { expect } from 'vitest'
import type { Dure } from '../../src/entries/index.ts'
import { eventually, waitMs } from '../support/waiting.ts'

/** Clients of the previous release and of today share the options of one job, `undoOn`, `stop` and `patched`. */
export async function mixedNamesAndStops(released: Dure, today: Dure): Promise<void> {
  await Promise.all(
    [handOverUniqueJob, handOverRuns].flatMap((check) => [
      check('Upgrade', released, today),
      check('Rollback', today, released),
    ]),
  )
}

/** One version adds a job with its own options, and the other runs it and frees its unique key. */
async function handOverUniqueJob(name: string, from: Dure, to: Dure): Promise<void> {
  const [first, second] = [
    from.queue<number, string>(`${name}.sync`),
    to.queue<number, string>(`${name}.sync`),
  ]
  const job = await first.add(1, { name: 'project', uniqueKey: 'p-7', attempts: 2, backoffMs: 1 })
  expect(await second.add(2, { uniqueKey: 'p-7' })).toMatchObject({ id: job.id, isDuplicate: true })
  {
    await using _ = await second.work(({ name, data, attempt, isLastAttempt }) => {
      if (!isLastAttempt) throw new Error('not yet')
      return `${name} ${data}, attempt ${attempt}`
    })
    expect(await job.result({ waitMs })).toBe('project 1, attempt 2')
  }
  expect(await first.add(3, { uniqueKey: 'p-7' })).toMatchObject({ isDuplicate: false })
}

/** One version leaves runs in a race. The other completes one, compensates one, and respects the stop of the third. */
async function handOverRuns(name: string, from: Dure, to: Dure): Promise<void> {
  class Refused extends Error {}
  const refunds: string[] = []
  const define = (dure: Dure) =>
    dure.saga(
      `${name}.order`,
      async (steps) => {
        const isChecked = await steps.patched('check')
        await steps.step('pay', () => 40, { undo: ({ result }) => refunds.push(`${steps.id} ${result}`) })
        const { value } = await steps.race('answer', {
          answered: () => steps.receive<string>('reply'),
          late: () => steps.sleep('deadline', 3_600_000),
        })
        if (value === 'no') throw new Refused('refused')
        return [isChecked, value]
      },
      { undoOn: [Refused] },
    )
  const [first, second] = [define(from), define(to)]
  {
    await using _ = await first.work()
    for (const id of ['yes', 'no', 'stopped']) {
      await first.start(undefined, { id })
      await eventually(() => second.get(id).state()).toMatchObject({ state: 'waiting' })
    }
    await second.get('stopped').stop('withdrawn')
  }
  expect(await second.checkReplay()).toMatchObject({ affected: 0 })
  for (const id of ['yes', 'no']) await first.get(id).send('reply', id)
  await using _ = await second.work()
  expect(await first.get('yes').result({ waitMs })).toEqual([true, 'yes'])
  await expect(first.get('no').result({ waitMs })).rejects.toMatchObject({ code: 'undone' })
  await expect(first.get('stopped').result({ waitMs })).rejects.toMatchObject({ code: 'stopped' })
  expect(refunds).toEqual(['no 40'])
}
