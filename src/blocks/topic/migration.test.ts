import { expect, test } from 'vitest'
import { text, utf8 } from '../../foundation/bytes.ts'
import { internal } from '../../foundation/internal.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { slotOf } from './group/storage/group-rows.ts'
import { groupsMigration } from './migration.ts'

const PREFIX = '+group\0orders\0bank\0'

test('the events that 0.8.0 left between attempts continue their counts, and its rows are gone', () =>
  inVirtualTime(async ({ start, sleep, runtime, advanceClock }) => {
    const { dure, store } = start()
    const topic = dure.topic<string>('orders', { key: String })
    await (await topic.subscribe('bank', () => {})).close()
    for (const key of ['a', 'b', 'c']) await topic.publish(key)
    const slot = (key: string): string => String(slotOf(key)).padStart(2, '0')
    const place = (offset: number): string => `0\0${String(offset).padStart(15, '0')}`
    const failedAt = runtime.clock.wallMs()
    const oldRows = {
      [`failures\0${slot('a')}`]: [
        { partition: 0, offset: 0, tries: { counted: 2, spared: 4, failedAt }, firstError: '503' },
      ],
      [`failures\0${slot('b')}`]: [
        { partition: 0, offset: 1, tries: { counted: 3, failedAt }, runs: 3, firstError: '503' },
      ],
      [`progress\0retry\0${slot('b')}\0${place(1)}`]: {
        tries: { counted: 7, failedAt },
        runs: 7,
        firstError: '503',
      },
      [`progress\0running\0${place(2)}`]: 2,
    }
    for (const [key, value] of Object.entries(oldRows))
      await store.put(utf8(PREFIX + key), utf8(JSON.stringify(value)))
    advanceClock(48 * 60 * 60_000)

    for (const _ of [1, 2]) await Array.fromAsync(groupsMigration.run({ store, runtime }, undefined))
    const calls: string[] = []
    await topic.subscribe('bank', ({ data, attempt, isLastAttempt }) =>
      calls.push(`${data} ${attempt} ${isLastAttempt}`),
    )
    await sleep(1_000)
    expect(calls.sort()).toEqual(['a 3 false', 'b 8 false', 'c 1 false'])
    const keys = await Array.fromAsync(store.range(prefixRange(utf8(PREFIX))), ({ key }) => text(key))
    expect(keys.filter((key) => /fail|retry|running/.test(key))).toEqual([])
  }))

test('a malformed count of attempts is reported, and stays', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure, store } = start({ logger })
    const key = utf8(`${PREFIX}failures\x0003`)
    await store.put(key, utf8('[{}]'))
    await Array.fromAsync(groupsMigration.run(dure[internal].context, undefined))
    expect(logger.events()).toEqual(['malformed-row'])
    expect((await store.get(key)).exists).toBe(true)
  }))
