import { expect, test } from 'vitest'
import * as z from 'zod'
import { Dure } from '../../../../app/dure.ts'
import { ReferenceModel } from '../../../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../../../ports/key-value/reference/reference-store.ts'
import { collect } from '../../../../proof/workloads/testing/collect.ts'
import { nodeTime } from '../../../../runtime/node/node-time.ts'

const PATIENT = { timeout: 20_000 }

function newDure(): Dure {
  const { clock, timer } = nodeTime
  return new Dure(new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })))
}

test('an event that always fails becomes a dead letter, even if each member leaves after one attempt', async () => {
  await using dure = newDure()
  const orders = dure.topic<string>('orders')
  await orders.publish('poison')
  const attemptNumbers: number[] = []
  const fail = ({ attempt }: { readonly attempt: number }) =>
    Promise.reject(new Error(`try ${attemptNumbers.push(attempt)}`))
  for (let count = 1; count <= 3; count++) {
    await using _member = await orders.subscribe('payment', fail, { attempts: 3 })
    await expect.poll(() => attemptNumbers.length, PATIENT).toBeGreaterThanOrEqual(count)
  }
  expect(attemptNumbers).toEqual([1, 2, 3])
  expect(await collect(orders.deadLetters('payment'))).toMatchObject([
    { attempts: 3, firstError: 'try 1', error: 'try 3' },
  ])
})

test('a replayed event is handled by a member that released its slot and acquired it again', {
  timeout: 60_000,
}, async () => {
  await using dure = newDure()
  const orders = dure.topic<number>('orders', { key: String })
  const all = Array.from({ length: 32 }, (_, i) => i)
  await Promise.all(all.map((each) => orders.publish(each)))
  const letters = () => collect(orders.deadLetters('payment'))
  let phase: 'dead-letter' | 'retry' | 'mended' = 'dead-letter'
  const attempted = new Set<string>()
  const handled = new Set<number>()
  const join = (who: string) =>
    orders.subscribe(
      'payment',
      ({ data }) => {
        if (phase === 'retry') attempted.add(who)
        if (phase !== 'mended') throw new Error('the bank is closed')
        handled.add(data)
      },
      { concurrency: all.length, attempts: 100, onError: () => (phase === 'dead-letter' ? phase : 'retry') },
    )
  await using _first = await join('first')
  await expect.poll(letters, PATIENT).toHaveLength(all.length)
  phase = 'retry'
  await Promise.all((await letters()).map((letter) => letter.replay()))
  await expect.poll(() => attempted.has('first'), PATIENT).toBe(true)
  const second = await join('second')
  await expect.poll(() => attempted.has('second'), PATIENT).toBe(true)
  await second[Symbol.asyncDispose]()
  phase = 'mended'
  await expect.poll(() => handled.size, PATIENT).toBe(all.length)
})

test('an event that the schema rejects is dead-lettered with its fields', async () => {
  await using dure = newDure()
  await dure.topic('orders').publish({ total: '40' })
  const orders = dure.topic('orders', { schema: z.object({ total: z.number() }) })
  await using _member = await orders.subscribe('payment', () => {})
  await expect.poll(() => collect(orders.deadLetters('payment'))).toMatchObject([{ data: { total: '40' } }])
})
