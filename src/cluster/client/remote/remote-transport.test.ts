import { describe, expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { logIndex } from '../../../foundation/ids.ts'
import { type Endpoint, endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { Request, RequestEnvelope, Response } from '../../wire/envelope/envelope.ts'
import { readEnvelopes } from '../../wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../wire/envelope/envelope-writer.ts'
import { RemoteTransport } from './remote-transport.ts'

/** Two fake nodes whose responses the test controls. */
class Nodes {
  readonly transport: RemoteTransport
  nowMs = 0
  #asked: { readonly address: string; readonly to: Endpoint; readonly envelope: RequestEnvelope }[] = []
  readonly #soon: (() => void)[] = []
  readonly #timers: (() => void)[] = []
  readonly #addressOf = new Map<Endpoint, string>()
  #deliver: (from: Endpoint, message: Uint8Array) => void = () => {}

  constructor(addresses = ['first:1', 'second:1']) {
    const network: Runtime['network'] = {
      onMessage: (handler) => (this.#deliver = handler),
      onDisconnect: () => {},
      send: (to, message) => this.#receive(to, message),
      connect: (address) => {
        const id = endpoint(70_000 + this.#addressOf.size)
        this.#addressOf.set(id, address)
        return id
      },
      disconnect: (id) => void this.#addressOf.delete(id),
      setPeers: () => {},
      isReachable: (id) => this.#addressOf.has(id),
    }
    const clock = { monotonicMs: () => this.nowMs, wallMs: () => 0 }
    const timer = (_delayMs: number, fire: () => void) => {
      this.#timers.push(fire)
      return { cancel() {} }
    }
    const soon = (run: () => void) => void this.#soon.push(run)
    this.transport = new RemoteTransport({ network, clock, timer, soon } as unknown as Runtime, addresses)
  }

  /** The addresses that the client has a connection to. */
  get connected(): readonly string[] {
    return [...this.#addressOf.values()]
  }

  /** The requests since the last call, each with its target node. */
  asked(): readonly string[] {
    for (const run of this.#soon.splice(0)) run()
    return this.#asked.map(({ address, envelope }) => `${envelope.request.kind} of ${address}`)
  }

  /** Answers the oldest request of a kind. */
  answer(kind: Request['kind'], response: Response): void {
    this.asked()
    const at = this.#asked.findIndex(({ envelope }) => envelope.request.kind === kind)
    const { to, envelope } = this.#asked.splice(at, 1)[0]!
    const writer = new EnvelopeWriter()
    writer.add({ type: 'response', id: envelope.id, response })
    this.#deliver(to, writer.take())
  }

  /** Lets time pass in one piece, as while the event loop is blocked, and then fires the timers. */
  skip(durationMs: number): void {
    this.nowMs += durationMs
    for (const fire of this.#timers.splice(0)) fire()
  }

  garble(): void {
    this.#deliver(this.#asked[0]!.to, new Uint8Array([99]))
    this.#asked = []
  }

  #receive(to: Endpoint, message: Uint8Array): 'accepted' | 'unreachable' {
    const address = this.#addressOf.get(to)
    if (address === undefined) return 'unreachable'
    readEnvelopes(message, (envelope) => {
      if (envelope.type === 'request') this.#asked.push({ address, to, envelope })
    })
    return 'accepted'
  }
}

const page = (snapshot: number): Request => ({
  kind: 'range',
  from: utf8('a'),
  to: undefined,
  limit: 1,
  consistency: 'eventual',
  snapshot,
})
const rows = (snapshot: number): Response => ({
  status: 'rows',
  rows: [],
  next: snapshot === 0 ? undefined : utf8('b'),
  snapshot,
})
const secondLeads: Response = {
  status: 'json',
  json: JSON.stringify({ leader_id: 2, members: [{ node_id: 2, peer_address: 'second:1' }] }),
}

test('a range read continues at the node that holds its snapshot, even if the leader was found meanwhile', () => {
  const nodes = new Nodes()
  const ended: Response[] = []
  const ask = (request: Request) =>
    nodes.transport.request(request, 1_000, (response) => ended.push(response))
  ask(page(0))
  expect(nodes.asked()).toEqual(['range of first:1', 'status of first:1'])
  nodes.answer('range', rows(42))
  nodes.answer('status', secondLeads)
  // The client switches once the leader itself has responded.
  nodes.answer('status', secondLeads)

  ask(page(42))
  ask(page(0))
  expect(nodes.asked()).toEqual(['range of first:1', 'range of second:1'])
  nodes.answer('range', rows(0))
  nodes.answer('range', rows(0))
  expect(ended).toEqual([rows(42), rows(0), rows(0)])

  // The last page released snapshot 42. A new request for it therefore goes to the leader, not to its former node.
  ask(page(42))
  expect(nodes.asked()).toEqual(['range of second:1'])
})

test('a connection is closed once neither a snapshot nor a watch nor a request uses it', () => {
  const nodes = new Nodes()
  const ask = (request: Request) => nodes.transport.request(request, 1_000, () => {})
  ask(page(0))
  nodes.answer('range', rows(42))
  const after = { history: 1, index: logIndex(1), ordinal: 0 }
  const everything = { kind: 'watch', from: utf8(''), to: undefined, after, windowBytes: 1 } as const
  const watch = nodes.transport.watch(
    everything,
    () => {},
    () => {},
  )
  nodes.answer('status', secondLeads)
  // The client switches once the leader itself has responded.
  nodes.answer('status', secondLeads)
  const later = () => {
    nodes.nowMs += 2_000
    ask({ kind: 'cursor' })
    nodes.answer('cursor', { status: 'done' })
    nodes.answer('status', secondLeads)
    return nodes.connected
  }
  expect(later()).toEqual(['first:1', 'second:1'])
  watch.end()
  expect(later()).toEqual(['first:1', 'second:1'])
  ask(page(42))
  nodes.answer('range', rows(0))
  expect(later()).toEqual(['second:1'])
})

test('a node that sent a malformed message is dialed again', () => {
  const nodes = new Nodes()
  const ended: Response[] = []
  const ask = () => nodes.transport.request(page(0), 1_000, (response) => ended.push(response))
  for (const address of ['first:1', 'second:1', 'first:1']) {
    ask()
    expect(nodes.asked()[0]).toBe(`range of ${address}`)
    nodes.garble()
  }
  expect(ended.map(({ status }) => status)).toEqual(['error', 'error', 'error'])
})

test('a client that was given only the address of the leader fails over to another member', () => {
  const nodes = new Nodes(['first:1'])
  nodes.transport.request({ kind: 'cursor' }, 1_000, () => {})
  const members = ['first:1', 'second:1'].map((peer_address, i) => ({ node_id: i + 1, peer_address }))
  nodes.answer('status', { status: 'json', json: JSON.stringify({ leader_id: 1, members }) })
  nodes.garble()
  nodes.transport.request({ kind: 'cursor' }, 1_000, () => {})
  expect(nodes.asked()).toEqual(['cursor of second:1'])
})

describe('a request whose deadline passes', () => {
  function ask() {
    const nodes = new Nodes()
    const ended: Response[] = []
    nodes.transport.request({ kind: 'cursor' }, 1_000, (response) => ended.push(response))
    return { nodes, ended }
  }

  test('while the event loop is blocked still gets the response that has arrived', () => {
    const { nodes, ended } = ask()
    nodes.skip(1_500)
    nodes.skip(1_500)
    nodes.answer('cursor', { status: 'done' })
    expect(ended).toEqual([{ status: 'done' }])
  })

  test('times out after a third block, so that a busy client leaves a silent node', () => {
    const { nodes, ended } = ask()
    for (let blocks = 0; blocks < 3; blocks++) nodes.skip(1_500)
    expect(ended).toMatchObject([{ code: 'timeout' }])
  })

  test('while the event loop is responsive times out after the grace', () => {
    const { nodes, ended } = ask()
    while (ended.length === 0) nodes.skip(25)
    expect([nodes.nowMs, ended]).toMatchObject([1_100, [{ code: 'timeout' }]])
  })
})
