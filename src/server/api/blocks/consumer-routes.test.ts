import { expect, test } from 'vitest'
import { LINGER_MS } from '../../../blocks/topic/remote/remote-member.ts'
import { testDure } from '../../../entries/testing.ts'
import { callApi } from './testing/call-api.ts'

const GROUP = 'POST /v1/topics/orders/groups/g'

async function setUp() {
  const dure = await testDure({ logger: { info() {}, warn() {}, error() {} } })
  const call = callApi(dure)
  const topic = dure.topic<number>('orders')
  const receive = async (body: object = {}, init?: RequestInit) => {
    const response = call(`${GROUP}/receive`, { wait_ms: 1_000, limit: 100, ...body }, init)
    // Let the request reach its handler, which takes a real event-loop iteration, before advancing virtual time.
    await new Promise(setImmediate)
    await dure.advance(1_000)
    return { response }
  }
  const events = async (body?: object) => (await (await receive(body)).response).body.events
  const members = async () => (await topic.groups())[0]!.members
  return { dure, call, topic, receive, events, members, [Symbol.asyncDispose]: () => dure.close() }
}

test('the server stays in the group while a delivery is renewed, and then leaves', async () => {
  await using world = await setUp()
  const { dure, call, topic, events, members } = world
  for (const data of [1, 2]) await topic.publish(data)
  const [{ receipt }] = await events({ limit: 1, lease_ms: 10_000 })
  for (let beat = 0; beat < 3; beat++) {
    await dure.advance(8_000)
    expect((await call(`${GROUP}/heartbeat`, { events: [{ receipt }] })).body.results).toEqual([
      { receipt, ok: true },
    ])
  }
  expect(await members()).toBe(1)
  await call(`${GROUP}/ack`, { events: [{ receipt }] })
  await dure.advance(2 * LINGER_MS)
  expect(await members()).toBe(0)
  expect((await dure.health()).workers).toEqual([])
  const [second, ...others] = await events()
  expect([second, others]).toMatchObject([{ data: 2, attempt: 1 }, []])
  await call(`${GROUP}/ack`, { events: [{ receipt: second.receipt }] })
  await dure.advance(2 * LINGER_MS)
  expect(await topic.forget('g')).toBe(true)
  expect(await topic.groups()).toEqual([])
})

test('a poll whose client has gone takes no event, and closing ends a poll', async () => {
  await using world = await setUp()
  const { dure, topic, receive, events } = world
  const client = new AbortController()
  const gone = await receive({ wait_ms: 60_000 }, { signal: client.signal })
  client.abort()
  expect((await gone.response).body).toMatchObject({ code: 'aborted', retryable: true })
  await topic.publish(1)
  expect(await events()).toMatchObject([{ data: 1, attempt: 1 }])
  const waiting = await receive({ wait_ms: 60_000 })
  await dure.close()
  expect(await waiting.response).toMatchObject({ status: 503, body: { code: 'closed' } })
})

test('an event says whether this is its last attempt', async () => {
  await using world = await setUp()
  const { call, topic, events } = world
  await topic.publish(1)
  const policy = { attempts: 2, backoff_ms: 0 }
  const [first] = await events(policy)
  expect(first).toMatchObject({ attempt: 1, is_last_attempt: false })
  await call(`${GROUP}/fail`, { events: [{ receipt: first.receipt, error: 'down' }] })
  expect(await events(policy)).toMatchObject([{ attempt: 2, is_last_attempt: true }])
})

test('remote consumers share a group with members of the library', async () => {
  await using world = await setUp()
  const { call, topic, events } = world
  const local: number[] = []
  await topic.subscribe('g', ({ data }) => local.push(data))
  await events()
  const published = Array.from({ length: 40 }, (_, index) => index)
  for (const data of published) await topic.publish(data)
  const remote: { receipt: string; data: number }[] = await events()
  const { body } = await call(`${GROUP}/ack`, { events: remote.map(({ receipt }) => ({ receipt })) })
  expect(body.results).toMatchObject(remote.map(() => ({ ok: true })))
  expect(Math.min(local.length, remote.length)).toBeGreaterThan(0)
  expect([...local, ...remote.map(({ data }) => data)].sort((left, right) => left - right)).toEqual(published)
})

test('an event is retried for retry_for_ms, an allowed crash uses no attempt, and its dead letter shows every run', async () => {
  await using world = await setUp()
  const { dure, call, topic, events } = world
  const options = { retry_for_ms: 60_000, backoff_ms: 60_000, crashes: 1, lease_ms: 5_000 }
  await topic.publish(1)
  await events(options)
  await dure.advance(10_000)
  for (const [at, isLast] of [false, true].entries()) {
    const [event] = await events(options)
    expect(event).toMatchObject({ attempt: at + 1, is_last_attempt: isLast })
    await call(`${GROUP}/fail`, { events: [{ receipt: event.receipt, error: '503' }] })
    await dure.advance(60_000)
  }
  const { items } = (await call('GET /v1/topics/orders/groups/g/dead-letters')).body
  expect(items).toMatchObject([{ attempts: 2, runs: 3 }])
})
