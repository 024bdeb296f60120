import { expect, test, vi } from 'vitest'
import { inVirtualTime } from '../../../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../core/testing/recording-logger.ts'
import type { Event } from '../../event.ts'

const upTo = (count: number): number[] => [...Array(count).keys()]

test('a move repeats the confirmed events behind a blocked key, also after an interrupted move', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    const topic = dure.topic<number>('orders', { key: String })
    await Promise.all(upTo(3_000).map((number) => topic.publish(number)))
    let confirmed = 0
    const handle = async (event: Event<number>): Promise<void> => {
      if (event.data < 2) throw new Error('blocked')
      await dure.transact((tx) => tx.confirm(event))
      confirmed++
    }
    const options = { concurrency: 50, retryForMs: 1e9, backoffMs: 1e8 }
    await topic.subscribe('search', handle, options)
    await eventually(async () => confirmed, 2_998)
    await sleep(2_000)

    const operator = start({ logger: recordingLogger() }).dure
    const commit = operator.store.commit.bind(operator.store)
    vi.spyOn(operator.store, 'commit')
      .mockImplementationOnce(commit)
      .mockRejectedValueOnce(new Error('lost'))
      .mockRejectedValueOnce(new Error('lost'))
    await expect(operator.topic('orders').move('search', { to: 'start' })).rejects.toThrow('lost')
    await sleep(60_000)
    await topic.publish(3_000)
    await eventually(async () => confirmed, 2_999)

    expect(await operator.topic('orders').move('search', { to: 'start' })).toMatchObject({ lagAfter: 3_001 })
    await eventually(async () => confirmed, 2 * 2_999)
  }))

test('a move refuses a missing group and unknown options', () =>
  inVirtualTime(async ({ start }) => {
    const topic = start().dure.topic('orders')
    await expect(topic.move('missing', { to: 'end' })).rejects.toThrow('does not exist')
    await topic.subscribe('search', () => {})
    for (const options of [
      {},
      { to: 'now' },
      { to: Number.NaN },
      { to: 'end', partition: 1 },
      { to: 'end', dryRun: 'yes' },
    ])
      await expect(topic.move('search', options as never)).rejects.toMatchObject({ code: 'invalid' })
    await expect(topic.subscribe('search', () => {}, { ifExpired: 'skip' as never })).rejects.toThrow(
      'ifExpired',
    )
  }))
