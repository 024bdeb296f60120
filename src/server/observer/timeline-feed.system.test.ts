import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { nodeInState } from '../../cluster/wire/testing/node-in-state.ts'
import { DureError } from '../../foundation/errors.ts'
import { groupId } from '../../foundation/ids.ts'
import type { Raft } from '../../protocols/raft/raft.ts'
import { timelineRoute } from '../api/node/timeline-route.ts'
import type { NodeDependencies } from '../api/node-route.ts'
import { routerOf } from '../api/router.ts'
import { Timeline } from '../timeline/timeline.ts'
import { ClusterObserver } from './cluster-observer.ts'

let timeline: Timeline
let server: Server
let http: string
let stopping: AbortController
let user: { isKnown: boolean; mayView: boolean }
let requests: number

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['performance'] })
  timeline = new Timeline(1)
  stopping = new AbortController()
  user = { isKnown: true, mayView: true }
  requests = 0
  const node = {
    status: () => nodeInState({ node_id: 1 }),
    timeline: timeline.read.bind(timeline),
    timelineChanged: () => timeline.nextChange(),
  }
  const dependencies = {
    node,
    stopping: stopping.signal,
    isKnown: () => user.isKnown,
    refusal: () => (user.mayView ? undefined : new DureError('forbidden', 'no role')),
  } as unknown as NodeDependencies
  const { fetch } = routerOf([timelineRoute], { dependenciesOf: () => dependencies })
  server = createAdaptorServer({ fetch }) as Server
  server.on('request', () => requests++)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  http = `127.0.0.1:${(server.address() as AddressInfo).port}`
  enter(1)
})
afterEach(() => {
  vi.useRealTimers()
  server.close().closeAllConnections()
})

const enter = (term: number): void =>
  timeline.observer.stepped!(groupId(0), { role: 'follower', term } as unknown as Raft)

/**
 * Creates an observer that streams from the node. Two polls in quick succession make it assume that a dashboard is
 * open.
 */
async function watch() {
  const observer = new ClusterObserver({ commands: null, nodes: () => [{ node: 1, http }], roundMs: 0 })
  const look = async () => (await observer.readState(0)).nodes[0]!
  await look()
  await look()
  await expect.poll(() => requests).toBeGreaterThanOrEqual(3)
  return { observer, look, terms: async () => (await look()).states.map(({ term }) => term) }
}

test('a node that is watched reports each change once, and is not polled again', async () => {
  const { terms } = await watch()
  for (const term of [2, 3]) {
    enter(term)
    await expect.poll(terms).toContain(term)
  }
  expect([await terms(), requests]).toEqual([[1, 2, 3], 3])
})

test('a node whose stream stays open but sends nothing is shown as silent', async () => {
  const { look } = await watch()
  server.removeAllListeners('request').on('request', (request) => request.socket.destroy())
  await expect
    .poll(async () => {
      vi.advanceTimersByTime(2_000)
      return (await look()).lives.at(-1)?.life
    })
    .toBe('silent')
})

test('after the last dashboard page has closed, background polls do not keep the stream open', async () => {
  let isStreaming = false
  server.on('request', ({ headers }, response) => {
    if (headers.accept !== 'text/event-stream') return
    isStreaming = true
    response.once('close', () => (isStreaming = false))
  })
  const { observer } = await watch()
  expect(isStreaming).toBe(true)
  const observe = vi.spyOn(observer, 'observe')
  const rounds: number[] = []
  for (let second = 0; second < 3; second++) {
    vi.advanceTimersByTime(1_000)
    await observer.observeUnwatched()
    rounds.push(observe.mock.calls.length)
  }
  expect(rounds).toEqual([0, 0, 1])
  await expect.poll(() => isStreaming).toBe(false)
})

test.for([
  ['its user is removed', (): unknown => (user.isKnown = false)],
  ['its user loses the role', (): unknown => (user.mayView = false)],
  ['the node stops', () => stopping.abort()],
] as const)('a stream delivers nothing more when %s', async ([, end]) => {
  const response = await fetch(`http://${http}/v1/timeline`, { headers: { accept: 'text/event-stream' } })
  let told = ''
  for await (const text of response.body!.pipeThrough(new TextDecoderStream())) {
    told += text
    end()
    if (!stopping.signal.aborted) enter(2)
  }
  expect(told.match(/"term":\d/g)).toEqual(['"term":1'])
})
