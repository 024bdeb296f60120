import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { packList } from '../timeline/list-history.ts'
import type { TimelineJson } from '../timeline/timeline-json.ts'
import { ClusterObserver, type ObservedNode } from './cluster-observer.ts'
import type { ProcessStateChange } from './dashboard-state.ts'

/** Responses by path. A missing path is 404, and `undefined` closes the connection. */
let answers: Record<string, object | undefined>
let server: Server
let address: string

beforeEach(async () => {
  answers = { '/status': statusOf(1), '/v1/timeline': timelineOf(1, Date.now()) }
  server = createServer((request, response) => {
    const path = request.url!.split('?')[0]!
    if (path in answers && answers[path] === undefined) return void request.socket.destroy()
    response.statusCode = path in answers ? 200 : 404
    response.end(JSON.stringify(answers[path] ?? {}))
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  address = `127.0.0.1:${(server.address() as AddressInfo).port}`
})
afterEach(() => {
  server.close()
  server.closeAllConnections()
})

const statusOf = (node_id: number) => ({
  node_id,
  cluster_id: 'a',
  state: 'follower',
  term: 3,
  leader_id: 2,
  applied_index: 1,
  members: [],
})

const timelineOf = (node_id: number, now_ms: number): TimelineJson => ({
  node_id,
  now_ms,
  states: [
    { at_ms: now_ms - 1_000, state: 'leader', term: 1, leader_id: node_id, voted_for: null, unreachable: [] },
  ],
  seconds: [],
  blocks: [],
})

async function look(node: Partial<ObservedNode> = {}) {
  const observer = new ClusterObserver({
    commands: null,
    nodes: () => [{ node: 1, http: address, ...node }],
  })
  const [seen] = (await observer.readState(0)).nodes
  return { observer, life: seen!.lives.at(-1)?.life, states: seen!.states }
}

test('a node is shown as silent if it does not respond, or if another node responds at its address', async () => {
  expect((await look()).life).toBe('running')
  answers['/status'] = undefined
  expect((await look()).life).toBe('silent')
  answers['/status'] = statusOf(2)
  expect((await look()).life).toBe('silent')
})

test('the state that the supervisor reports overrides the last status of the node', async () => {
  expect((await look({ lives: () => [{ at_ms: 1, life: 'paused' }] })).life).toBe('paused')
})

test('a node that is killed during a request is dead, and was not silent before', async () => {
  const lives: ProcessStateChange[] = [{ at_ms: 1, life: 'running' }]
  server.removeAllListeners('request').on('request', ({ socket }) => {
    lives.push({ at_ms: 2, life: 'dead' })
    socket.destroy()
  })
  const { observer } = await look({ lives: () => lives })
  expect((await observer.readState(0)).nodes[0]!.lives).toEqual(lives)
})

test('a node whose HTTP port is unreachable is shown with the state that another node reports for it', async () => {
  answers['/status'] = undefined
  const { life, states } = await look({ heard: { state: 'leader', term: 7, leader_id: 1 } })
  expect([life, states.at(-1)]).toMatchObject(['running', { state: 'leader', term: 7 }])
})

test('a paused node is silent, though other members still have their connections to it', async () => {
  server.removeAllListeners('request')
  expect((await look({ heard: { state: 'follower', term: 7, leader_id: 2 } })).life).toBe('silent')
})

test('timestamps of a node whose clock is an hour ahead are converted to the local clock', async () => {
  answers['/v1/timeline'] = timelineOf(1, Date.now() + 3_600_000)
  const nowMs = () => Math.round(performance.timeOrigin + performance.now())
  const beforeMs = nowMs()
  const { states } = await look()
  // The state is one second older than the response.
  const respondedMs = states[0]!.at_ms + 1_000
  expect(respondedMs).toBeGreaterThanOrEqual(beforeMs)
  expect(respondedMs).toBeLessThanOrEqual(nowMs())
})

test('a state that was reported in one round is not reported again', async () => {
  const { observer } = await look()
  const { round, nodes } = await observer.readState(0)
  expect(nodes[0]!.states).toHaveLength(1)
  expect((await observer.readState(round)).nodes[0]!.states).toHaveLength(0)
})

test('if all members have the same loopback address, a node does not mistake its own responses for theirs', async () => {
  const self = { status: () => statusOf(1) as never, timeline: () => timelineOf(1, Date.now()) }
  const nodes = [
    { node: 1, http: address, self },
    { node: 2, http: address },
  ]
  const observer = new ClusterObserver({ commands: null, nodes: () => nodes })
  expect(await observer.copies('accounts', 'alice')).toEqual([{ node: 1, version: null }])
  expect(await observer.requestAll('/status')).toHaveLength(1)
})

test('a member that failed before the first poll is shown as silent from the time this node lost contact', async () => {
  answers['/status'] = undefined
  const beganMs = Date.now()
  const timeline = (): TimelineJson => {
    const told = timelineOf(1, Date.now())
    const states = [[2], [], [2], [2, 3]].map((unreachable, i) => {
      return { ...told.states[0]!, at_ms: beganMs - (4 - i) * 60_000, unreachable }
    })
    return { ...told, states }
  }
  const nodes = [
    { node: 1, http: address, self: { status: () => statusOf(1) as never, timeline } },
    { node: 2, http: address },
  ]
  const picture = await new ClusterObserver({ commands: null, nodes: () => nodes }).readState(0)
  const ages = picture.nodes[1]!.lives.map(({ life, at_ms }) => [
    life,
    Math.round((beganMs - at_ms) / 60_000),
  ])
  expect(ages).toEqual([['silent', 2]])
})

test('one request is enough for a node that sends its status with its timeline', async () => {
  answers = { '/status': undefined, '/v1/timeline': { ...timelineOf(1, Date.now()), status: statusOf(1) } }
  expect((await look()).life).toBe('running')
})

test('the list of a former leader does not replace one that the next leader could not keep', async () => {
  const nowMs = Date.now()
  const nodes = [packList({ items: [], hasMore: false }), null].map((locks, node) => {
    const lists = [{ at_ms: nowMs - 60_000 + 30_000 * node, changed: { locks } }]
    const timeline = () => ({ ...timelineOf(node, nowMs), lists })
    return { node, http: address, self: { status: () => statusOf(node) as never, timeline } }
  })
  const observer = new ClusterObserver({ commands: null, nodes: () => nodes })
  expect(await observer.listAt('locks', nowMs - 45_000)).toMatchObject({ items: [] })
  expect(await observer.listAt('locks', nowMs)).toBeUndefined()
})
