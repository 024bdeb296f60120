import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError, type ErrorCode } from '../../../foundation/errors.ts'
import { groupId, logIndex, nodeId, term } from '../../../foundation/ids.ts'
import type { Version } from '../../../ports/key-value/version.ts'
import type { Entry } from '../../../protocols/raft/entry.ts'
import type { Membership } from '../../../protocols/raft/membership.ts'
import type { Message } from '../../../protocols/raft/message.ts'
import {
  anyBytes,
  anyCommandResult,
  anyMutation,
  anyNumber,
  anyString,
  anyVersion,
} from '../testing/command-arbitraries.ts'
import type { WireChange } from './change-batch.ts'
import { ChangeBatch } from './change-batch.ts'
import type { Envelope, Request, Response } from './envelope.ts'
import { readEnvelopes } from './envelope-reader.ts'
import { EnvelopeWriter } from './envelope-writer.ts'

const constant = <const Value>(value: Value) => fc.constant(value)
const anyIndex = anyNumber.map(logIndex)
const anyTerm = anyNumber.map(term)
const anyNodes = fc.array(anyNumber.map(nodeId), { maxLength: 5 })
const anyMembership: fc.Arbitrary<Membership> = fc.record({
  voters: anyNodes,
  votersOutgoing: anyNodes,
  learners: anyNodes,
  learnersNext: anyNodes,
  autoLeave: fc.boolean(),
})
const anyEntry: fc.Arbitrary<Entry> = fc.record({
  index: anyIndex,
  term: anyTerm,
  kind: fc.constantFrom('command' as const, 'membership' as const, 'no-op' as const),
  data: anyBytes,
})
const consecutiveEntries: fc.Arbitrary<Entry[]> = fc
  .tuple(fc.nat({ max: 300 }), fc.array(anyEntry, { maxLength: 8 }))
  .map(([first, entries]) =>
    entries.map((entry, i) => ({ ...entry, index: logIndex(first + i), term: term(i >> 1) })),
  )
const raftHeader = { from: anyNumber.map(nodeId), to: anyNumber.map(nodeId), term: anyTerm }

const anyMessage: fc.Arbitrary<Message> = fc.oneof(
  fc.record({
    type: constant('vote-request'),
    ...raftHeader,
    preVote: fc.boolean(),
    lastLogIndex: anyIndex,
    lastLogTerm: anyTerm,
    transfer: fc.boolean(),
  }),
  fc.record({
    type: constant('vote-response'),
    ...raftHeader,
    preVote: fc.boolean(),
    granted: fc.boolean(),
    commitIndex: anyIndex,
    commitTerm: anyTerm,
  }),
  fc.record({
    type: constant('append-request'),
    ...raftHeader,
    previousLogIndex: anyIndex,
    previousLogTerm: anyTerm,
    commitIndex: anyIndex,
    entries: fc.oneof(consecutiveEntries, fc.array(anyEntry, { maxLength: 5 })),
  }),
  fc.record({
    type: constant('append-response'),
    ...raftHeader,
    accepted: fc.boolean(),
    matchIndex: anyIndex,
    hintIndex: anyIndex,
    hintTerm: anyTerm,
  }),
  fc.record({ type: constant('heartbeat'), ...raftHeader, commitIndex: anyIndex, readContext: anyNumber }),
  fc.record({ type: constant('heartbeat-response'), ...raftHeader, readContext: anyNumber }),
  fc.record({
    type: constant('snapshot-chunk'),
    ...raftHeader,
    meta: fc.record({ index: anyIndex, term: anyTerm, membership: anyMembership }),
    chunk: anyNumber,
    last: fc.boolean(),
    bytes: anyBytes,
  }),
  fc.record({
    type: constant('snapshot-response'),
    ...raftHeader,
    index: anyIndex,
    nextChunk: anyNumber,
    installed: fc.boolean(),
  }),
  fc.record({ type: constant('timeout-now'), ...raftHeader }),
)

const anyConsistency = fc.constantFrom('strong' as const, 'eventual' as const, 'own' as const)
const optionalBytes = fc.option(anyBytes, { nil: undefined })
const anyPlace = fc.record({ history: anyNumber, index: anyIndex, ordinal: anyNumber })
const anyChange = fc.record({ key: anyBytes, value: optionalBytes, entries: fc.nat({ max: 2 }) })
/** Sorted in log order, as a change feed delivers them. */
const anyBatch: fc.Arbitrary<ChangeBatch> = fc
  .tuple(fc.integer({ min: 1, max: 300 }), fc.array(anyChange, { maxLength: 6 }), fc.nat({ max: 200 }))
  .map(([first, drawn, later]) => {
    let version = first
    let ordinal = 0
    const changes = drawn.map(({ key, value, entries }): WireChange => {
      version += entries
      ordinal = entries > 0 ? 1 : ordinal + 1
      return { key, value, version: version as Version, ordinal }
    })
    return new ChangeBatch(changes, { index: logIndex(version + later), ordinal })
  })
const anyRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.record({ kind: constant('command'), command: anyBytes }),
  fc.record({ kind: constant('command'), command: anyBytes, acknowledge: fc.integer({ min: 1, max: 7 }) }),
  fc.record({ kind: constant('get'), key: anyBytes, consistency: anyConsistency }),
  fc.record({
    kind: constant('get'),
    key: anyBytes,
    consistency: anyConsistency,
    requirements: fc.record({ isCausal: fc.boolean(), after: fc.maxSafeNat(), read: fc.nat(7) }),
  }),
  fc.record({
    kind: constant('command'),
    command: anyBytes,
    requirements: fc.record({ after: fc.maxSafeNat(), replaces: fc.option(fc.string(), { nil: undefined }) }),
  }),
  fc.record({
    kind: constant('range'),
    from: anyBytes,
    to: optionalBytes,
    limit: anyNumber,
    consistency: anyConsistency,
    snapshot: anyNumber,
  }),
  fc.record(
    {
      kind: constant('range'),
      from: anyBytes,
      to: optionalBytes,
      limit: anyNumber,
      consistency: anyConsistency,
      snapshot: anyNumber,
      reverse: constant(true),
      valueBytesMax: anyNumber,
      isLastPage: constant(true),
      withExpiry: constant(true),
      count: fc.string(),
      search: fc.string(),
    },
    { requiredKeys: ['kind', 'from', 'to', 'limit', 'consistency', 'snapshot'] },
  ),
  fc.record({
    kind: constant('get-many'),
    keys: fc.array(anyBytes, { maxLength: 5 }),
    consistency: anyConsistency,
    snapshot: anyNumber,
  }),
  fc.record({ kind: constant('end-range'), snapshot: anyNumber }),
  fc.record({ kind: constant('status') }),
  fc.record({ kind: constant('probe') }),
  fc.record({
    kind: constant('get-each'),
    keys: fc.array(anyBytes, { maxLength: 5 }),
    consistency: anyConsistency,
  }),
  fc.record({ kind: constant('cursor') }),
  fc.record({
    kind: constant('watch'),
    from: anyBytes,
    to: optionalBytes,
    after: anyPlace,
    windowBytes: anyNumber,
  }),
  fc.record({
    kind: constant('member'),
    change: fc.constantFrom('add' as const, 'announce' as const, 'promote' as const, 'remove' as const),
    node: anyNumber.map(nodeId),
    peerAddress: anyString,
    httpAddress: anyString,
    force: fc.boolean(),
  }),
  fc.record({
    kind: constant('keyspace'),
    action: fc.constantFrom('repair' as const, 'where' as const, 'distribution' as const, 'update' as const),
    name: anyString,
    key: anyString,
    changes: anyString,
  }),
  fc.record({
    kind: constant('backup'),
    action: fc.constantFrom('open' as const, 'next' as const, 'keep' as const, 'close' as const),
    snapshot: anyNumber,
  }),
  fc.record({
    kind: constant('replica'),
    action: fc.constantFrom('write', 'read', 'scan', 'time', 'sums', 'exchange' as const),
    rows: fc.array(
      fc.record({ key: anyBytes, value: anyBytes, version: anyNumber.map((value) => value as Version) }),
      { maxLength: 3 },
    ),
    from: anyBytes,
    to: optionalBytes,
    isReverse: fc.boolean(),
    limit: anyNumber,
  }),
)

const errorCodes: Record<ErrorCode, true> = {
  aborted: true,
  closed: true,
  compacted: true,
  'comparison-failed': true,
  corrupt: true,
  'data-directory': true,
  deadlock: true,
  disk: true,
  forbidden: true,
  forgotten: true,
  invalid: true,
  'job-cancelled': true,
  'job-expired': true,
  'not-unique': true,
  'job-failed': true,
  'step-failed': true,
  stopped: true,
  ended: true,
  'not-found': true,
  undone: true,
  'unknown-event': true,
  'lease-lost': true,
  'not-acquired': true,
  'not-leader': true,
  overloaded: true,
  protocol: true,
  removed: true,
  'session-expired': true,
  'snapshot-expired': true,
  timeout: true,
  unavailable: true,
  unsupported: true,
  'wrong-cluster': true,
}
const anyResponse: fc.Arbitrary<Response> = fc.oneof(
  fc.record({ status: constant('command'), result: anyCommandResult }),
  fc.record({ status: constant('value'), value: optionalBytes, version: anyVersion }),
  fc.record({
    status: constant('rows'),
    rows: fc.array(fc.record({ key: anyBytes, value: anyBytes, version: anyVersion }), { maxLength: 5 }),
    next: optionalBytes,
    snapshot: anyNumber,
  }),
  fc.record({ status: constant('cursor'), position: anyPlace }),
  fc.record({ status: constant('done') }),
  fc.record({ status: constant('json'), json: anyString }),
  fc.record({
    status: constant('error'),
    code: fc.constantFrom(...(Object.keys(errorCodes) as ErrorCode[])),
    outcome: fc.constantFrom('failed' as const, 'unknown' as const),
    retryable: fc.boolean(),
    retryAfterMs: anyNumber,
    message: anyString,
    leader: anyNumber,
    leaderAddress: anyString,
  }),
)

const anyEnvelope: fc.Arbitrary<Envelope> = fc.oneof(
  fc.record({ type: constant('raft'), group: anyNumber.map(groupId), message: anyMessage }),
  fc.record(
    {
      type: constant('request'),
      id: anyNumber,
      group: anyNumber.map(groupId),
      timeoutMs: anyNumber,
      hops: fc.nat({ max: 1 }),
      request: anyRequest,
      caller: fc.record(
        { name: fc.string(), fingerprint: fc.string(), admittedAt: anyNumber },
        { requiredKeys: ['name', 'admittedAt'] },
      ),
    },
    { requiredKeys: ['type', 'id', 'group', 'timeoutMs', 'hops', 'request'] },
  ),
  fc.record({ type: constant('response'), id: anyNumber, response: anyResponse }),
  fc.record({
    type: constant('changes'),
    watches: fc.array(fc.record({ id: anyNumber, sequence: anyNumber }), { maxLength: 3 }),
    batch: anyBatch,
  }),
  fc.record({
    type: constant('watch'),
    group: anyNumber.map(groupId),
    id: anyNumber,
    allowedBytes: anyNumber,
  }),
)

function write(envelopes: readonly Envelope[], writer = new EnvelopeWriter()): Uint8Array {
  for (const envelope of envelopes) writer.add(envelope)
  expect(writer.isEmpty).toBe(envelopes.length === 0)
  return writer.take()
}

function read(message: Uint8Array): Envelope[] {
  const envelopes: Envelope[] = []
  readEnvelopes(message, (envelope) => envelopes.push(envelope))
  return envelopes
}

describe('envelopes', () => {
  it('are decoded in the order in which they were encoded, across several messages', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.array(anyEnvelope, { minLength: 1, maxLength: 6 }), { maxLength: 4 }),
        (scheduler) => {
          const writer = new EnvelopeWriter()
          const messages = scheduler.map((envelopes) => write(envelopes, writer))
          expect(messages.map(read)).toEqual(scheduler)
        },
      ),
      { numRuns: 600 },
    )
  })

  it('refer to the bytes of the message without copying them, even if it is a Buffer', () => {
    const message = Buffer.from(
      write([
        { type: 'response', id: 1, response: { status: 'value', value: utf8('abc'), version: 1 as Version } },
      ]),
    )
    const [envelope] = read(message)
    message[message.length - 1] = 'd'.charCodeAt(0)
    expect(envelope).toMatchObject({ response: { value: utf8('abd') } })
  })

  it('round a fractional timeout up, and a negative one to zero', () => {
    const request = (timeoutMs: number): Envelope => ({
      type: 'request',
      id: 1,
      group: groupId(0),
      timeoutMs,
      hops: 0,
      request: { kind: 'status' },
    })
    expect(read(write([request(12.25), request(-3)]))).toEqual([request(13), request(0)])
  })

  it('that are corrupted cause a protocol error, and never another error', async () => {
    const real = fc
      .array(anyEnvelope, { minLength: 1, maxLength: 4 })
      .chain((envelopes) => anyMutation(write(envelopes)))
    await fc.assert(fc.property(real, expectProtocolErrorOrEnvelopes), { numRuns: 4_000 })
    const kinds = fc.constantFrom(
      0,
      1,
      2,
      3,
      4,
      5,
      6,
      7,
      8,
      9,
      10,
      31,
      32,
      33,
      34,
      35,
      36,
      37,
      38,
      39,
      47,
      48,
      49,
      63,
      64,
      65,
      66,
      67,
      68,
      69,
      70,
      71,
      72,
      73,
      255,
    )
    const random = fc
      .tuple(kinds, fc.uint8Array({ maxLength: 60 }))
      .map(([kind, rest]) => Uint8Array.of(1, kind, ...rest))
    await fc.assert(fc.property(random, expectProtocolErrorOrEnvelopes), { numRuns: 4_000 })
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 100 }), expectProtocolErrorOrEnvelopes))
  })

  it('that ask for zero acknowledgements are decoded as ordinary commands', () => {
    const command = Uint8Array.of(7)
    const envelope = { type: 'request', id: 1, group: groupId(0), timeoutMs: 5, hops: 0 } as const
    const message = write([{ ...envelope, request: { kind: 'command', command, acknowledge: 3 } }])
    const at = message.lastIndexOf(3)
    expect(read(message.with(at, 0))).toEqual([{ ...envelope, request: { kind: 'command', command } }])
  })

  it('that are malformed cause an error that says what was found and at which offset', () => {
    expect(() => read(Uint8Array.of())).toThrow('expected a byte, found the end at offset 0 of 0 bytes')
    expect(() => read(Uint8Array.of(2))).toThrow('expected format 1, found 2 at offset 0 of 1 bytes')
    expect(() => read(Uint8Array.of(1, 200, 7))).toThrow(
      'expected a kind of envelope, found 200 at offset 1 of 3 bytes',
    )
    expect(() => read(Uint8Array.of(1, 20, 0))).toThrow(
      'expected a kind of envelope, found 20 at offset 1 of 3 bytes',
    )
  })

  it('that precede a malformed one are still delivered', () => {
    const message = Uint8Array.of(...write([{ type: 'response', id: 7, response: { status: 'done' } }]), 99)
    const envelopes: Envelope[] = []
    expect(() => readEnvelopes(message, (envelope) => envelopes.push(envelope))).toThrow(DureError)
    expect(envelopes).toHaveLength(1)
  })
})

function expectProtocolErrorOrEnvelopes(message: Uint8Array): void {
  try {
    const envelopes = read(message)
    // Anything that decodes must round-trip to the same envelopes.
    if (envelopes.length > 0) expect(read(write(envelopes))).toEqual(envelopes)
  } catch (error) {
    if (!(error instanceof DureError)) throw error
    expect(error.code).toBe('protocol')
  }
}
