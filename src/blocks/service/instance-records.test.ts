import { expect, test } from 'vitest'
import { text } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { downServices, listServices } from './inspect.ts'
import { RECORDS, readRecords } from './instance-records.ts'

const HOUR_MS = 3_600_000
const LEASE_ENDED_MS = 15_000

function bank({ start }: Processes) {
  const { store } = start()
  return {
    store,
    async run(host: string, livenessTimeoutMs?: number) {
      const process = start({ livenessTimeoutMs })
      await process.dure.service('bank').register({ url: `http://${host}` })
      return process
    },
    down: async () => (await downServices(store, {})).get('bank')?.map(({ url }) => url),
  }
}

test('a killed service is down until another instance registers, and callers do not see it', () =>
  inVirtualTime(async (processes) => {
    const { store, run, down } = bank(processes)
    const first = await run('a')
    expect(await down()).toBeUndefined()
    first.kill()
    await processes.sleep(LEASE_ENDED_MS)
    expect(await Array.fromAsync(listServices(store, {}))).toMatchObject([
      { name: 'bank', instances: [], down: [{ url: 'http://a' }] },
    ])
    expect(await processes.start().dure.service('bank').instances()).toEqual([])
    await run('b')
    expect(await down()).toBeUndefined()
    expect(await readRecords(store, 'bank')).toMatchObject([{ url: 'http://b' }])
  }))

test.for([
  ['killed', 'closed', undefined],
  ['closed', 'closed', undefined],
  ['closed', 'killed', ['http://b']],
  ['killed', 'killed', ['http://a', 'http://b']],
] as const)(
  'of two instances, the first is %s and the last is %s: the last one decides',
  ([a, b, expected]) =>
    inVirtualTime(async (processes) => {
      const { run, down } = bank(processes)
      const first = await run('a')
      await processes.sleep(1)
      const last = await run('b')
      for (const [process, end] of [
        [first, a],
        [last, b],
      ] as const) {
        expect(await down()).toBeUndefined()
        await (end === 'killed' ? process.kill() : process.dure.close())
        await processes.sleep(LEASE_ENDED_MS)
      }
      expect(await down()).toEqual(expected)
    }),
)

test('a record is renewed while its process lives, and expires within a day afterwards', () =>
  inVirtualTime(async (processes) => {
    const { store, run } = bank(processes)
    const { store: own } = await run('a', 600_000)
    const timesToLive: unknown[] = []
    const put = own.put.bind(own)
    own.put = (key, value, options) => {
      if (text(key).startsWith(RECORDS)) timesToLive.push(options?.ttlMs)
      return put(key, value, options)
    }
    await processes.sleep(2.5 * HOUR_MS)
    expect(timesToLive).toEqual([24 * HOUR_MS, 24 * HOUR_MS])
    expect(await readRecords(store, 'bank')).toHaveLength(1)
  }))

test('a service works without a warning on nodes whose roles do not cover its record', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure, store } = start({ logger })
    const put = store.put.bind(store)
    store.put = (key, ...rest) =>
      text(key).startsWith(RECORDS)
        ? Promise.reject(new DureError('forbidden', 'no role'))
        : put(key, ...rest)
    await dure.service('bank').register({ url: 'http://a' })
    expect(await dure.service('bank').instances()).toHaveLength(1)
    await dure.close()
    expect(logger.entries).toEqual([])
  }))
