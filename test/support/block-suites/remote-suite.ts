import { expect, test } from 'vitest'
import type { Dure } from '../../../src/entries/index.ts'
import { type CallApi, callApi } from '../../../src/server/api/blocks/testing/call-api.ts'
import { eventually } from '../waiting.ts'

interface Received {
  readonly receipt: string
  readonly key: string
  readonly data: string
  readonly attempt: number
}

const LOST = { status: 409, body: { code: 'lease-lost', outcome: 'failed' } }

/** The consumer routes of the group `g`. `end` returns `ok` or the error code. */
export function consumerOf(call: CallApi, topic: string, options: object = {}) {
  const path = `POST /v1/topics/${topic}/groups/g`
  const poll = async (): Promise<Received[]> => {
    const { status, body } = await call(`${path}/receive`, { wait_ms: 1_000, ...options })
    expect(status, body.message).toBe(200)
    return body.events
  }
  return {
    poll,
    async next(): Promise<Received> {
      for (;;) for (const event of await poll()) return event
    },
    async end(
      verb: 'ack' | 'fail' | 'heartbeat',
      { receipt }: Pick<Received, 'receipt'>,
      fields = {},
    ): Promise<string> {
      const { body } = await call(`${path}/${verb}`, { events: [{ receipt, ...fields }] })
      return body.results[0].error?.code ?? 'ok'
    },
  }
}

/**
 * Locks and consumer groups over HTTP, which every engine must handle alike. `connect` opens another client of the same
 * store, for the tests with two servers.
 */
export function remoteSuite(client: () => Dure, connect?: () => Promise<Dure>): void {
  test('a remote holder excludes dure.lock, and a stale token is refused', async () => {
    const [dure, call] = [client(), callApi(client())]
    const path = 'POST /v1/locks/remote%2F7'
    const { token } = (await call(`${path}/acquire`, { by: 'python' })).body
    const next = dure.lock('remote/7', (lock) => lock.token)
    const listed = async () =>
      (await call('GET /v1/locks')).body.items.find(({ name }: { name: string }) => name === 'remote/7')
    await eventually(async () => (await listed()).waiters.length).toEqual(1)
    expect((await call(`${path}/heartbeat`, { token })).body).toEqual({ token, lease_ms: 30_000 })
    expect(await listed()).toMatchObject({ holders: [{ by: 'python', token }], waiters: [{}] })
    expect(await call(`${path}/acquire`)).toMatchObject({ status: 409, body: { code: 'not-acquired' } })
    expect((await call(`${path}/release`, { token })).status).toBe(200)
    expect(await next).toBeGreaterThan(token)
    const expiring = (await call(`${path}/acquire`, { wait_ms: 30_000, lease_ms: 100 })).body.token
    expect((await call(`${path}/acquire`, { wait_ms: 30_000 })).body.token).toBeGreaterThan(expiring)
    expect(await call(`${path}/heartbeat`, { token: expiring })).toMatchObject(LOST)
    expect(await call(`${path}/release`, { token })).toMatchObject(LOST)
  })

  test('a commit that names a lock succeeds only while it is held, also during heartbeats', async () => {
    const call = callApi(client())
    const { token } = (await call('POST /v1/locks/fenced/acquire')).body
    const commit = (value: number, init?: RequestInit) =>
      call(
        'POST /v1/commit',
        { holding: [{ lock: 'fenced', token }], puts: [{ key: 'fenced', value }] },
        init,
      )
    for (let value = 0; value < 3; value++) {
      const both = await Promise.all([call('POST /v1/locks/fenced/heartbeat', { token }), commit(value)])
      expect(both).toMatchObject([{ status: 200 }, { status: 200 }])
    }
    const once = { headers: { 'idempotency-key': 'fenced' } }
    expect((await commit(3, once)).status).toBe(200)
    await call('POST /v1/locks/fenced/release', { token })
    expect((await commit(3, once)).status).toBe(200)
    expect(await commit(4)).toMatchObject(LOST)
    expect((await client().keyspace('default').get('fenced')).value).toBe(3)
  })

  test('the first poll of a remote consumer gets a backlog in one batch', async () => {
    const topic = client().topic<number>('backlog')
    for (let i = 0; i < 10; i++) await topic.publish(i)
    const consumer = consumerOf(callApi(client()), 'backlog', { limit: 10, wait_ms: 20_000 })
    const events = await consumer.poll()
    for (const event of events) await consumer.end('ack', event)
    expect(events).toHaveLength(10)
  })

  test('a remote consumer gets the order, retries and dead letters of the library', async () => {
    const topic = client().topic<string>('remote', { key: () => 'k' })
    for (const data of ['a', 'b', 'c']) await topic.publish(data)
    const consumer = consumerOf(callApi(client()), 'remote', { limit: 10, attempts: 2, backoff_ms: 0 })
    const seen: string[] = []
    for (const [verb, fields] of [
      ['fail', { error: 'busy', snooze_ms: 0 }],
      ['fail', { error: 'first' }],
      ['fail', { error: 'second' }],
      ['fail', { error: 'poison', dead_letter: true }],
      ['ack', {}],
    ] as const) {
      const event = await consumer.next()
      seen.push(`${event.data}${event.attempt}`)
      expect(await consumer.end('heartbeat', event)).toBe('ok')
      expect([await consumer.end(verb, event, fields), await consumer.end(verb, event, fields)]).toEqual([
        'ok',
        'ok',
      ])
      expect(await consumer.end('heartbeat', event)).toBe('lease-lost')
    }
    expect(seen).toEqual(['a1', 'a1', 'a2', 'b1', 'c1'])
    expect(await Array.fromAsync(topic.deadLetters('g'))).toMatchObject([
      { data: 'a', error: expect.stringContaining('second') },
      { data: 'b', error: expect.stringContaining('poison') },
    ])
  })

  test('a delivery whose lease expires is a failed attempt, and its ack is refused', async () => {
    await client().topic('remote-late').publish('a')
    const call = callApi(client())
    const late = await consumerOf(call, 'remote-late', { backoff_ms: 0, lease_ms: 100 }).next()
    const consumer = consumerOf(call, 'remote-late', { backoff_ms: 0 })
    const retry = await consumer.next()
    expect(retry).toMatchObject({ data: 'a', attempt: 2 })
    expect([await consumer.end('ack', late), await consumer.end('ack', retry)]).toEqual(['lease-lost', 'ok'])
  })

  if (connect === undefined) return

  test('requests may alternate between two servers', async () => {
    await using other = await connect()
    const topic = client().topic<string>('remote-two', { key: (data) => data[0]! })
    const published = [...'abcdefghijklmnopqrst'].flatMap((key) => [`${key}1`, `${key}2`])
    for (const data of published) await topic.publish(data)
    const servers = [client(), other].map((dure) => consumerOf(callApi(dure), 'remote-two', { limit: 100 }))
    const acked: string[] = []
    for (; acked.length < published.length; servers.reverse()) {
      for (const event of await servers[0]!.poll())
        if ((await servers[1]!.end('ack', event)) === 'ok') acked.push(event.data)
    }
    expect(acked.toSorted((left, right) => left[0]!.localeCompare(right[0]!))).toEqual(published)
  })

  test('a lock and an ack outlive the server that granted them', async () => {
    const [dying, call] = [await connect(), callApi(client())]
    const topic = client().topic<string>('remote-death')
    for (const data of ['a', 'b']) await topic.publish(data)
    const { token } = (await callApi(dying)('POST /v1/locks/remote-death/acquire', { lease_ms: 120_000 }))
      .body
    const [first, second] = [callApi(dying), call].map((api) => consumerOf(api, 'remote-death'))
    const [acked, open] = [await first!.next(), await first!.next()]
    expect(await second!.end('ack', acked)).toBe('ok')
    // With a shutdown timeout of 0, the member closes without committing its offsets or releasing its slots.
    await dying.close({ timeoutMs: 0 })
    const again = await second!.next()
    expect(again.data).toBe(open.data)
    expect([await second!.end('ack', open), await second!.end('ack', again)]).toEqual(['lease-lost', 'ok'])
    await eventually(async () => (await topic.groups())[0]?.events).toEqual(0)
    expect((await call('POST /v1/locks/remote-death/release', { token })).status).toBe(200)
  })
}
