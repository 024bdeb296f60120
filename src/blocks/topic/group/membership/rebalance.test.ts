import { expect, test } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../../../core/testing/in-virtual-time.ts'

const PATIENT = { withinMs: 20_000 }

test('an event that always fails becomes a dead letter, even if each member leaves after one attempt', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    const orders = dure.topic<string>('orders')
    await orders.publish('poison')
    const attemptNumbers: number[] = []
    const fail = ({ attempt }: { readonly attempt: number }) =>
      Promise.reject(new Error(`try ${attemptNumbers.push(attempt)}`))
    for (let count = 1; count <= 3; count++) {
      await using _member = await orders.subscribe('payment', fail, { attempts: 3 })
      await retry(() => expect(attemptNumbers.length).toBeGreaterThanOrEqual(count), PATIENT)
    }
    expect(attemptNumbers).toEqual([1, 2, 3])
    expect(await Array.fromAsync(orders.deadLetters('payment'))).toMatchObject([
      { attempts: 3, firstError: 'try 1', error: 'try 3' },
    ])
  }))

test('a replayed event is handled by a member that released its slot and acquired it again', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    const orders = dure.topic<number>('orders', { key: String })
    const all = Array.from({ length: 32 }, (_, i) => i)
    await Promise.all(all.map((each) => orders.publish(each)))
    const letters = () => Array.fromAsync(orders.deadLetters('payment'))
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
        {
          concurrency: all.length,
          attempts: 100,
          onError: () => (phase === 'dead-letter' ? phase : 'retry'),
        },
      )
    await using _first = await join('first')
    await retry(async () => expect(await letters()).toHaveLength(all.length), PATIENT)
    phase = 'retry'
    await Promise.all((await letters()).map((letter) => letter.replay()))
    await retry(() => expect(attempted.has('first')).toBe(true), PATIENT)
    const second = await join('second')
    await retry(() => expect(attempted.has('second')).toBe(true), PATIENT)
    await second[Symbol.asyncDispose]()
    phase = 'mended'
    await retry(() => expect(handled.size).toBe(all.length), PATIENT)
  }))

test('an event that the schema rejects is dead-lettered with its fields', () =>
  inVirtualTime(async ({ start, retry }) => {
    await using dure = start().dure
    await dure.topic('orders').publish({ total: '40' })
    const orders = dure.topic('orders', { schema: z.object({ total: z.number() }) })
    await using _member = await orders.subscribe('payment', () => {}, { attempts: 5 })
    await retry(async () =>
      expect(await Array.fromAsync(orders.deadLetters('payment'))).toMatchObject([{ data: { total: '40' } }]),
    )
  }))
