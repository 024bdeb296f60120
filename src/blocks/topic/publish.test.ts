import * as fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import * as z from 'zod'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { documents, schemas, scramble } from '../core/testing/mutation.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

test('mutating arguments or results does not change any event', () =>
  fc.assert(
    fc.property(documents, schemas, (document, schema) =>
      inVirtualTime(async ({ start, sleep }) => {
        const { dure } = start()
        const key = (data: unknown): string => Object.keys(data as object).join()
        const topic = dure.topic('orders', { key, ...(schema && { schema }) })
        const seen: unknown[] = []
        const take = ({ data }: { readonly data: unknown }): void => {
          seen.push(structuredClone(data))
          scramble(data)
        }
        const give = <Result>(call: (data: unknown) => Result): Result => {
          const data = structuredClone(document)
          const result = call(data)
          scramble(data)
          return result
        }
        const options = { idempotencyKey: 'first' }
        const published = give((data) => topic.publish(data, options))
        options.idempotencyKey = 'second'
        await published
        await topic.publish(document, { idempotencyKey: 'first' })
        await dure.transact((tx) => give((data) => tx.publish(topic, data)))
        await dure.transact((tx) => give((data) => topic.publish(data, { tx })))
        const handle = (event: { readonly data: unknown }): never => {
          take(event)
          throw new Error('declined')
        }
        for (const group of ['a', 'b']) await topic.subscribe(group, handle, { attempts: 2 })
        await sleep(5_000)
        for (const _ of [1, 2]) {
          for await (const event of topic.read({ follow: false })) take(event)
          for await (const letter of topic.deadLetters('a')) take(letter)
          for (const event of (await dure.choreography([topic]).get(key(document)))!.events) take(event)
        }
        expect(seen).toEqual(Array.from({ length: 3 * (4 + 6) }, () => document))
      }),
    ),
    { seed: 1, numRuns: 15 },
  ))

test('the key is that of the stored data, or that of the provided data if the schema strips it', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const schema = z.object({ tenant: z.string().default('main'), at: z.date() })
    const data = { at: new Date(5), user: 'alice' }
    const keys = [
      ({ tenant, at }: z.infer<typeof schema>) => `${tenant} ${at.getTime()}`,
      (given: object) => (given as typeof data).user,
    ]
    for (const key of keys) await dure.topic('orders', { schema, key }).publish(data as never)
    await dure.topic<typeof data>('orders', { key: ({ at }) => `${at.getTime()}` }).publish(data)
    const events = await Array.fromAsync(dure.topic('orders').read({ follow: false }))
    expect(events.map(({ key }) => key)).toEqual(['main 5', 'alice', '5'])
  }))

test('publish joins dure.transact, and returns nothing', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const orders = dure.topic('orders')
    expect(await dure.transact((tx) => orders.publish('committed', { tx }))).toBeUndefined()
    const rolledBack = dure.transact(async (tx) => {
      await orders.publish('rolled back', { tx })
      throw new Error('no')
    })
    await expect(rolledBack).rejects.toThrow('no')
    await expect(orders.publish('sql', { tx: { query: async () => ({ rows: [] }) } })).rejects.toMatchObject({
      code: 'unsupported',
    })
    expect(await Array.fromAsync(orders.read({ follow: false }))).toMatchObject([{ data: 'committed' }])
  }))

test('option names of other libraries are refused with an error that names ours', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    expect(() => dure.topic('orders', { retention: 1 } as object)).toThrow('"keepMs"')
    const orders = dure.topic('orders')
    const ofPublish = { partition: 'key', attributes: 'data', jobId: 'idempotencyKey', delay: 'delayMs' }
    for (const [theirs, ours] of Object.entries(ofPublish))
      await expect(orders.publish(1, { [theirs]: 1 })).rejects.toThrow(`"${ours}"`)
    for (const [theirs, ours] of Object.entries({
      groupId: 'group',
      fromBeginning: 'from',
      retries: 'attempts',
    }))
      await expect(orders.subscribe('mails', () => {}, { [theirs]: 1 })).rejects.toThrow(`"${ours}"`)
  }))

test('an idempotency key deduplicates inside dure.transact, and events keep their order', () =>
  inVirtualTime(async ({ start }) => {
    const publish = (name: string) => {
      const { dure } = start()
      const orders = dure.topic('orders')
      return dure.transact(async (tx) => {
        for (const _ of [1, 2]) await orders.publish('keyed', { tx, idempotencyKey: 'a' })
        if (name !== '') tx.publish(orders, name)
      })
    }
    await Promise.all([publish('plain'), publish('plain')])
    await publish('')
    const orders = start().dure.topic('orders')
    await orders.publish('outside', { idempotencyKey: 'a' })
    const events = await Array.fromAsync(orders.read({ follow: false }))
    expect(events.map(({ data }) => data)).toEqual(['keyed', 'plain', 'plain'])
  }))

test('publishes with idempotency keys share commits, and duplicates return their original cursors', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const topic = dure.topic<number>('orders')
    const commits = vi.spyOn(dure.store, 'commit')
    const publish = async (number: number, idempotencyKey?: string) =>
      Number((await topic.publish(number, idempotencyKey === undefined ? {} : { idempotencyKey })).cursor)
    const numbers = Array.from({ length: 300 }, (_, i) => i + 1)
    expect(await Promise.all(numbers.map((number) => publish(number, `k${number}`)))).toEqual(numbers)
    expect(commits.mock.calls.length).toBeLessThanOrEqual(4)
    const mixed = [publish(301), publish(0, 'k7'), publish(302, 'new'), publish(0, 'new'), publish(303)]
    expect(await Promise.all(mixed)).toEqual([301, 7, 302, 302, 303])
    expect(await Promise.all([publish(0, 'k1'), publish(0, 'k200')])).toEqual([1, 200])
    const events = await Array.fromAsync(topic.read({ follow: false }))
    expect(events.map(({ data }) => data)).toEqual([...numbers, 301, 302, 303])
  }))

test('invalid headers are refused, and a decoder that fails is retried', () =>
  inVirtualTime(async ({ start, eventually }) => {
    let failures = 1
    const decode = async (bytes: Uint8Array): Promise<number> => {
      if (failures-- > 0) throw new Error('no registry')
      return bytes.fill(0).length
    }
    const topic = start({ logger: recordingLogger() }).dure.topic<unknown>('orders', { decode })
    for (const headers of ['a', new Map(), { a: 1 }, { a: 'x'.repeat(9_000) }])
      await expect(topic.publish(1, { headers } as object)).rejects.toMatchObject({ code: 'invalid' })
    for (const data of ['abc', null]) await topic.publish(data)
    const seen = new Set<unknown>()
    await topic.subscribe('group', ({ data }) => seen.add(data))
    await eventually(async () => [...seen], [null, 5])
  }))

test('a reserved header is refused, also in a transaction', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const topic = dure.topic<number>('orders')
    for (const name of ['ce_id', 'content-type', 'traceparent']) {
      const headers = { [name]: 'a', tenant: 'acme' }
      const refusal = { code: 'invalid', message: expect.stringContaining(`"${name}" is set by Dure`) }
      await expect(topic.publish(1, { headers })).rejects.toMatchObject(refusal)
      await expect(dure.transact((tx) => tx.publish(topic, 1, { headers }))).rejects.toMatchObject(refusal)
    }
    expect(await Array.fromAsync(topic.read({ follow: false }))).toEqual([])
  }))

test('keyBytes is the UTF-8 of the key', () =>
  inVirtualTime(async ({ start }) => {
    const topic = start().dure.topic<number>('orders', { key: () => '서울' })
    await topic.publish(1)
    const [event] = await Array.fromAsync(topic.read({ follow: false }))
    expect(event!.keyBytes).toEqual(new TextEncoder().encode('서울'))
  }))
