import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  permissionsToResolve,
  permissionsToWrite,
} from '../../src/cluster/node/access/transaction-permissions.ts'
import { Users } from '../../src/cluster/node/state-machine/catalog/users.ts'
import {
  decodeBatch,
  MalformedBatchError,
  type RecordVisitor,
} from '../../src/cluster/storage/log/record-decoder.ts'
import { ENTRIES, HARD_STATE, NEW_TERM } from '../../src/cluster/storage/log/record-encoder.ts'
import { utf8 } from '../../src/foundation/bytes.ts'
import { DureError } from '../../src/foundation/errors.ts'
import { userKey } from '../../src/ports/access/user.ts'
import { intentKey, recordKey } from '../../src/protocols/partitions/intent.ts'
import { exportedTraces, readSpans } from '../../src/server/traces/otlp.ts'
import { readProtobuf } from '../../src/server/traces/otlp-protobuf.ts'
import { damaged, damagedJson } from './damaged.ts'

// The fuzz tests of frames, envelopes, commands, snapshots and backups are next to their source files.

/** Each input must either parse, or be rejected with the error that callers expect. */
async function survives<Input>(
  inputs: fc.Arbitrary<Input>,
  read: (input: Input) => void,
  refusal?: new (...args: never[]) => Error,
): Promise<void> {
  let accepted = 0
  const property = fc.property(inputs, (input) => {
    try {
      read(input)
      accepted++
    } catch (error) {
      if (refusal === undefined || !(error instanceof refusal)) throw error
    }
  })
  await fc.assert(property, { numRuns: 500 })
  expect(accepted).toBeGreaterThan(0)
}

const field = (number: number, ...bytes: readonly number[]): number[] => [
  (number << 3) | 2,
  bytes.length,
  ...bytes,
]
const span = [
  ...field(1, ...utf8('a trace id of 16')),
  ...field(2, ...utf8('a spanid')),
  ...field(5, ...utf8('GET /')),
  0x39,
  1,
  0,
  0,
  0,
  0,
  0,
  0,
  1,
  0x41,
  2,
  0,
  0,
  0,
  0,
  0,
  0,
  1,
  ...field(9, ...field(1, ...utf8('dure.a')), ...field(2, ...field(5, ...field(1, 0x18, 7)))),
  ...field(15, ...field(2, ...utf8('no')), 0x18, 2),
]
const traces = Uint8Array.from(field(1, ...field(2, ...field(2, ...span))))

function readTraces(body: unknown): void {
  const { data = {} } = exportedTraces.safeParse(body)
  for (const { span } of readSpans(data).spans) expect(span.startMs + span.tookMs).toBeLessThan(8.64e15)
}

test('damaged traces are read or refused, as protobuf and as JSON', async () => {
  expect(readSpans(exportedTraces.parse(readProtobuf(traces))).spans).toHaveLength(1)
  await survives(damaged(traces), (bytes) => readTraces(readProtobuf(bytes)), DureError)
  await survives(damagedJson(readProtobuf(traces)), readTraces)
})

test('damaged records of the log are read or refused', async () => {
  const batch = Uint8Array.of(HARD_STATE | ENTRIES, 0, 3, 1, 9, 2, 10, NEW_TERM, 3, 2, 7, 7, 0, 1, 7)
  const visitor = new Proxy({}, { get: () => () => {} }) as RecordVisitor
  await survives(damaged(batch), (bytes) => decodeBatch(bytes, visitor), MalformedBatchError)
})

test('a damaged row of a user does not end the node that applies it', async () => {
  const user = { fingerprint: 'f', secret: 's', roles: ['reader:a/*'], createdMs: 0, watches: 1 }
  await survives(damagedJson(user), (row) => new Users().changed(userKey('a'), utf8(JSON.stringify(row))))
})

test('the authorizer handles damaged requests and rows of a cross-partition transaction without crashing', async () => {
  const place = { id: 'own', home: 2, startedMs: 0 }
  const parts = [{ group: 1, keys: ['a\0b'] }]
  const settlements = [
    { kind: 'free', group: 1, key: 'a\0b', writer: place },
    { kind: 'drop', home: 1, secret: 's', parts },
  ]
  await survives(fc.oneof(...settlements.map(damagedJson)), (asked) =>
    permissionsToResolve(JSON.stringify(asked)),
  )
  const put = (key: Uint8Array) => (value: unknown) =>
    permissionsToWrite({ kind: 'put', key, value: utf8(`${JSON.stringify(value)}\n`) }, 'own')
  await survives(damagedJson({ ...place, kind: 'put', ttlMs: 1_000 }), put(intentKey(utf8('a\0b'))))
  await survives(damagedJson({ state: 'committed', parts }), put(recordKey(place)))
})
