import { expect, test } from 'vitest'
import type { Dure, Event } from '../../../src/entries/index.ts'

const patiently = { timeout: 30_000, interval: 50 }

/** Moves of groups, and headers, which the stores and Kafka must handle alike. */
export function moveSuite(client: () => Dure): void {
  test('a running group is moved to a time, the start and the end', { timeout: 90_000 }, async () => {
    const topic = client().topic<number>('moved', { key: () => 'one' })
    for (const number of [1, -1]) await topic.publish(number)
    // Under `testDure`, `Date` is virtual, and need not have moved after a real pause.
    const between = Date.now() + 5
    await expect.poll(() => Date.now(), patiently).toBeGreaterThan(between)
    await topic.publish(2)
    const handled: number[] = []
    const handle = ({ data }: Event<number>) =>
      data < 0 ? Promise.reject(new Error('no')) : handled.push(data)
    const member = await topic.subscribe('g', handle, { attempts: 1 })
    const settled = async (expected: number[]): Promise<void> => {
      await expect.poll(() => handled, patiently).toEqual(expected)
      await expect.poll(() => topic.groups(), patiently).toMatchObject([{ events: 0, deadLetters: 1 }])
    }
    await settled([1, 2])
    expect(await topic.move('g', { to: 'start', dryRun: true })).toMatchObject({ lagBefore: 0, lagAfter: 3 })
    expect(await topic.move('g', { to: 'retained' })).toMatchObject({ lagAfter: 0, expired: 0 })
    expect(await topic.move('g', { to: between })).toMatchObject({ lagAfter: 1 })
    await settled([1, 2, 2])
    await topic.move('g', { to: 'start' })
    await settled([1, 2, 2, 1, 2])
    await member.close()
    await topic.publish(3)
    expect(await topic.move('g', { to: Date.now() + 60_000, dryRun: true })).toMatchObject({
      lagAfter: 0,
    })
    expect(await topic.move('g', { to: 'end' })).toMatchObject({ lagBefore: 1, lagAfter: 0 })
    await settled([1, 2, 2, 1, 2])
  })

  test('headers reach handlers, readers and dead letters', { timeout: 90_000 }, async () => {
    const dure = client()
    const topic = dure.topic<number>('headed', { key: () => 'one' })
    const expected = [{ tenant: 'é' }, undefined, { via: 'tx' }]
    await topic.publish(1, { headers: { tenant: 'é' } })
    await topic.publish(2, { headers: {} })
    await dure.transact((tx) => tx.publish(topic, 3, { headers: { via: 'tx' } }))
    const seen: unknown[] = []
    const fail = ({ headers }: Event<number>): never => {
      seen.push(headers)
      throw new Error('no')
    }
    await using _member = await topic.subscribe('g', fail, { onError: () => 'dead-letter' })
    const headersOf = async (events: AsyncIterable<{ readonly headers?: object }>) =>
      (await Array.fromAsync(events)).map(({ headers }) => headers)
    await expect.poll(() => headersOf(topic.deadLetters('g')), patiently).toEqual(expected)
    expect([seen, await headersOf(topic.read({ follow: false }))]).toEqual([expected, expected])
  })
}
