import { expect } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { waitMs } from '../../support/waiting.ts'
import { defineClinic } from './clinic.ts'

/** Finishes the work that `writeOffers` left. The offered jobs must run once, with this attempt number. */
export async function finishOffers(dure: Dure, expected: { readonly attempt: number }): Promise<void> {
  const effects: string[] = []
  const { referrals, checkup } = defineClinic(dure, (name) => effects.push(name))
  const letters = dure.queue<string, string>('letters')
  const letter = await letters.add('again', { idempotencyKey: 'offered' })
  expect(letter.isDuplicate).toBe(true)
  const next = await referrals.add('offered/2')
  const calls: string[] = []
  const handle = ({ data, attempt }: { readonly data: string; readonly attempt: number }) => {
    calls.push(`${data}, attempt ${attempt}`)
    return data
  }
  {
    await using _letters = await letters.work(handle)
    expect(await letter.result({ waitMs })).toBe('offered')
    await using _referrals = await referrals.work(handle, { concurrency: 5 })
    await next.result({ waitMs })
    await using _checkups = await checkup.work()
    await checkup.get('offered').result({ waitMs })
  }
  expect(calls).toEqual([
    `offered, attempt ${expected.attempt}`,
    `offered/1, attempt ${expected.attempt}`,
    'offered/2, attempt 1',
  ])
  expect(effects).toEqual(['checkup/offered/examine'])
  for (const queue of [letters, referrals])
    expect(await queue.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
}
