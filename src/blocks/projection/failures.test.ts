import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { DureError } from '../../foundation/errors.ts'
import { checkpointKey } from '../core/rows/projection-checkpoints.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { StandardSchema } from '../keyspace/standard-schema.ts'
import { StoredEventLog } from '../topic/stored-log/stored-event-log.ts'
import { listProjections } from './inspect.ts'

const statesOf = async (dure: Dure) =>
  (await dure.health()).workers.map(({ name, state }) => `${name} ${state}`)
const listed = ({ store }: Dure) => Array.fromAsync(listProjections(store, new StoredEventLog(store)))

const schemaOf = (validate: (value: unknown) => unknown) =>
  ({ '~standard': { version: 1, vendor: 'test', validate } }) as StandardSchema<number[]>
const schemas = [
  {},
  { schema: schemaOf((value) => ({ value })) },
  { schema: schemaOf(async (value) => ({ value })) },
]

test('mutating events, rows and options changes no row, also when a batch is retried or halved', () =>
  fc.assert(
    fc.property(
      fc.constantFrom(...schemas),
      fc.array(fc.nat(9), { minLength: 1, maxLength: 8 }),
      fc.constantFrom('none', 'conflict', 'halved'),
      (schema, numbers, disturbance) =>
        inVirtualTime(async ({ start }) => {
          const { dure } = start()
          const from = dure.topic<number[]>('numbers', schema)
          let cursor = ''
          for (const number of numbers) ({ cursor } = await from.publish([number]))
          let calls = 0
          const options: Parameters<typeof dure.projection<number[], number[]>>[1] = {
            from,
            version: 1,
            async handle({ data }, view) {
              const { value: all = [] } = await view.get('all')
              all.push(...data.splice(0))
              view.put('all', all)
              all.fill(-1)
              ;(await view.get('all')).value!.fill(-2)
              if (++calls !== numbers.length) return
              if (disturbance === 'halved') throw new DureError('invalid', 'too many changes')
              if (disturbance === 'conflict') await dure.keyspace('all-v1').put('all', [])
            },
          }
          const projection = dure.projection('all', options)
          Object.assign(options, { version: 2, handle: () => undefined })
          await using _running = await projection.run()
          await projection.upTo(cursor)
          ;(await projection.get('all')).value!.fill(-3)
          expect((await projection.get('all')).value).toEqual(numbers)
        }),
    ),
    { seed: 1, numRuns: 40 },
  ))

test('a stuck projection is logged, listed with its stack and cause, and does not block other projections', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const from = dure.topic<string>('sales')
    const { cursor } = await from.publish('salt')
    let isBroken = true
    const broken = dure.projection('broken', {
      from,
      version: 1,
      handle() {
        if (isBroken) throw new TypeError('no such item', { cause: new Error('not in stock') })
      },
    })
    const other = dure.projection('other', { from, version: 1, handle: () => undefined })
    const running = [await broken.run(), await other.run()]
    await other.upTo(cursor)
    await sleep(60_000)
    const error = { stack: expect.stringContaining('failures.test.ts'), cause: { message: 'not in stock' } }
    expect(logger.entries).toMatchObject([{ event: 'retrying' }, { event: 'stuck', err: error }])
    expect(await listed(dure)).toMatchObject([
      { name: 'broken', behind: 1, errorDetails: error },
      { behind: 0 },
    ])
    expect(await statesOf(dure)).toEqual(['broken degraded', 'other running'])
    isBroken = false
    await eventually(() => statesOf(dure), ['broken running', 'other running'])
    expect(logger.events().at(-1)).toBe('recovered')
    expect((await listed(dure))[0]).not.toHaveProperty('error')
    for (const each of running) await each[Symbol.asyncDispose]()
    expect(await statesOf(dure)).toEqual([])
  }))

test.for([undefined, null, { message: {} }, new DureError('closed', 'another client is closed')])(
  'a handler that throws %o is reported as stuck',
  (thrown) =>
    inVirtualTime(async ({ start, eventually }) => {
      const { dure } = start()
      const from = dure.topic('sales')
      await from.publish(1)
      const kinds: string[] = []
      const handle = () => Promise.reject(thrown)
      await dure
        .projection('p', { from, version: 1, handle, onTrouble: ({ kind }) => kinds.push(kind) })
        .run()
      await eventually(async () => kinds, ['stuck'])
    }),
)

test('a malformed checkpoint is reported', () =>
  inVirtualTime(async ({ start, eventually }) => {
    const { dure } = start()
    await dure.store.put(checkpointKey('p', 1), utf8('{}'))
    await dure.projection('p', { from: dure.topic('sales'), version: 1, handle: () => undefined }).run()
    await eventually(() => statesOf(dure), ['p failed'])
    expect(await listed(dure)).toMatchObject([{ name: 'p', error: expect.stringContaining('malformed') }])
  }))

test('run rejects without the role', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    vi.spyOn(dure.store, 'commit').mockRejectedValue(new DureError('forbidden', 'no role'))
    const projection = dure.projection('p', {
      from: dure.topic('sales'),
      version: 1,
      handle: () => undefined,
    })
    await expect(projection.run()).rejects.toMatchObject({ code: 'forbidden' })
    expect(await statesOf(dure)).toEqual([])
  }))
