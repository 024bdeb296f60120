import { beforeEach, expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { logIndex } from '../../../foundation/ids.ts'
import { type Endpoint, endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { ChangeBatch } from '../../wire/envelope/change-batch.ts'
import type { Envelope, ErrorResponse } from '../../wire/envelope/envelope.ts'
import { readEnvelopes } from '../../wire/envelope/envelope-reader.ts'
import { EnvelopeWriter } from '../../wire/envelope/envelope-writer.ts'
import { errorResponse } from '../error-response.ts'
import type { OpenWatch } from '../transport.ts'
import { RemoteTransport } from './remote-transport.ts'
import { addressesIn } from './status-addresses.ts'

/** Fake connections that record the messages sent on them. */
class Wire {
  readonly messages: { readonly to: string; readonly envelopes: readonly Envelope[] }[] = []
  outcome: 'accepted' | 'full' | 'unreachable' = 'accepted'
  readonly #addresses: string[] = []
  readonly #soon: (() => void)[] = []
  #deliver: (from: Endpoint, message: Uint8Array) => void = () => {}
  #disconnected: (from: Endpoint) => void = () => {}

  readonly runtime = {
    network: {
      onMessage: (handler: (from: Endpoint, message: Uint8Array) => void) => (this.#deliver = handler),
      onDisconnect: (handler: (from: Endpoint) => void) => (this.#disconnected = handler),
      send: (to: Endpoint, message: Uint8Array) => {
        const envelopes: Envelope[] = []
        readEnvelopes(message, (envelope) => envelopes.push(envelope))
        this.messages.push({ to: this.#addresses[to - 70_000]!, envelopes })
        return this.outcome
      },
      connect: (address: string) => endpoint(70_000 + this.#addresses.push(address) - 1),
      disconnect: () => {},
      setPeers: () => {},
      isReachable: () => true,
    },
    clock: { monotonicMs: () => 0, wallMs: () => 0 },
    timer: () => ({ cancel() {} }),
    soon: (run: () => void) => void this.#soon.push(run),
  } as unknown as Runtime

  settle(): void {
    while (this.#soon.length > 0) this.#soon.shift()!()
  }

  /** Delivers an envelope from a node. */
  say(from: string, envelope: Envelope): void {
    const writer = new EnvelopeWriter()
    writer.add(envelope)
    this.#deliver(endpoint(70_000 + this.#addresses.indexOf(from)), writer.take())
    this.settle()
  }

  disconnect(of: string): void {
    this.#disconnected(endpoint(70_000 + this.#addresses.indexOf(of)))
  }

  /** A summary of the messages sent since the last call. */
  heard(): readonly string[] {
    this.settle()
    return this.messages.splice(0).map(({ to, envelopes }) => `${to}: ${envelopes.map(describe).join(', ')}`)
  }
}

function describe(envelope: Envelope): string {
  if (envelope.type === 'watch') return `#${envelope.id} up to ${envelope.allowedBytes}`
  if (envelope.type === 'request') return `${envelope.request.kind} #${envelope.id}`
  return envelope.type
}

const after = { history: 1, index: logIndex(1), ordinal: 0 }
const request = { kind: 'watch', from: utf8(''), to: undefined, after, windowBytes: 100 } as const
const empty = new ChangeBatch([], after)
const lost = errorResponse('unavailable', 'lost', { retryable: true })

let wire: Wire
let transport: RemoteTransport
let seen: string[]

beforeEach(() => {
  wire = new Wire()
  transport = new RemoteTransport(wire.runtime, ['first:1', 'second:1', 'third:1'])
  seen = []
})

const open = (name: string): OpenWatch =>
  transport.watch(
    request,
    (sequence) => seen.push(`${name} ${sequence}`),
    ({ code }: ErrorResponse) => seen.push(`${name} ${code}`),
  )

test('what a turn has for a node is one message, and a batch goes to each watch that it names', () => {
  const first = open('a')
  open('b')
  expect(wire.heard()).toEqual(['first:1: watch #1, watch #2'])
  const watches = [
    { id: 1, sequence: 1 },
    { id: 2, sequence: 7 },
  ]
  wire.say('first:1', { type: 'changes', watches, batch: empty })
  first.allow(300)
  expect(seen).toEqual(['a 1', 'b 7'])
  expect(wire.heard()).toEqual(['first:1: #1 up to 300'])
})

test('a watch that failed is opened elsewhere, and all that come after it', () => {
  open('a')
  open('b')
  wire.heard()
  wire.disconnect('first:1')
  expect(seen).toEqual(['a unavailable', 'b unavailable'])
  open('c')
  expect(wire.heard()).toEqual(['second:1: watch #3'])
  wire.say('second:1', { type: 'response', id: 3, response: lost })
  open('d').end(true)
  expect(wire.heard(), 'one that was silent is told that it is over').toEqual([
    'third:1: watch #4, #4 up to 0',
  ])
  open('e')
  expect(wire.heard()).toEqual(['first:1: watch #5'])
})

test('an error that no other node can fix does not cause a switch of node', () => {
  open('a')
  wire.heard()
  wire.say('first:1', { type: 'response', id: 1, response: errorResponse('compacted', 'old') })
  open('b')
  expect(wire.heard()).toEqual(['first:1: watch #2'])
  expect(seen).toEqual(['a compacted'])
})

test('a pinned client stays with its node', () => {
  transport = new RemoteTransport(wire.runtime, ['first:1', 'second:1'], { pinned: true })
  open('a')
  wire.heard()
  wire.disconnect('first:1')
  open('b')
  expect(wire.heard()).toEqual(['first:1: watch #2'])
})

test('a node that sends to a watch that is over hears so again', () => {
  const watch = open('a')
  watch.end()
  wire.heard()
  wire.say('first:1', { type: 'changes', watches: [{ id: 1, sequence: 1 }], batch: empty })
  expect(wire.heard()).toEqual(['first:1: #1 up to 0'])
  expect(seen).toEqual([])
})

test('a node that cannot be reached, or takes no more, ends its watches', () => {
  wire.outcome = 'unreachable'
  open('a')
  wire.settle()
  wire.outcome = 'full'
  open('b')
  wire.settle()
  transport.close()
  open('c')
  expect(seen).toEqual(['a unavailable', 'b overloaded', 'c closed'])
})

test.each([
  ['', undefined],
  ['no JSON', undefined],
  ['null', undefined],
  ['[]', undefined],
  ['{"leader_id":1}', undefined],
  ['{"leader_id":1,"members":7}', undefined],
  ['{"leader_id":1,"members":[null,{"node_id":1}]}', undefined],
  ['{"leader_id":null,"members":[{"node_id":1,"peer_address":"a:1"}]}', undefined],
  ['{"leader_id":1,"members":[{"node_id":1,"peer_address":5}]}', undefined],
  [
    '{"leader_id":2,"members":[{"node_id":1,"peer_address":"a:1"},{"node_id":2,"peer_address":"b:1"}]}',
    'b:1',
  ],
])('the status %j says that the leader is at %s', (status, address) => {
  expect(addressesIn(status).leader).toBe(address)
})
