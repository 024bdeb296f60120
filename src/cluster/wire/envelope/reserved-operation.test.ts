import { expect, test } from 'vitest'
import { groupId } from '../../../foundation/ids.ts'
import type { KeyspaceRequest } from './envelope.ts'
import { readEnvelopes } from './envelope-reader.ts'
import { EnvelopeWriter } from './envelope-writer.ts'
import {
  decodeReservedOperation,
  encodeReservedOperation,
  type ReservedOperation,
} from './reserved-operation.ts'

const envelope = { type: 'request', id: 300, group: groupId(0), timeoutMs: 5_000, hops: 0 } as const
const ENVELOPE_HEX = '012fac0200882700'

/** The action, name, key and changes as the encoder of release 0.7.0 wrote them. Never regenerate these. */
const released: [ReservedOperation, string][] = [
  [
    { type: 'removal', keyspace: 'carts', action: 'check', version: 0 },
    '00 082b72656d6f76616c 056361727473 07636865636b2030',
  ],
  [
    { type: 'removal', keyspace: 'carts', action: 'clear', version: 17 },
    '00 082b72656d6f76616c 056361727473 08636c656172203137',
  ],
  [
    { type: 'removal', keyspace: 'carts', action: 'delete', version: 17 },
    '00 082b72656d6f76616c 056361727473 0964656c657465203137',
  ],
  [
    { type: 'removal', keyspace: 'carts', action: 'report' },
    '00 082b72656d6f76616c 056361727473 067265706f7274',
  ],
  [{ type: 'survey', keyspace: 'carts', version: 17 }, '02 072b737572766579 056361727473 023137'],
  [{ type: 'departure', action: 'drain', node: 12 }, '00 0b2b64657061727475726573 023132 05647261696e'],
  [{ type: 'departure', action: 'undo', node: 12 }, '00 0b2b64657061727475726573 023132 04756e646f'],
  [{ type: 'departure', action: 'report', node: 12 }, '00 0b2b64657061727475726573 023132 067265706f7274'],
  [{ type: 'maintenance', isOn: true }, '00 0c2b6d61696e74656e616e6365 00 026f6e'],
  [{ type: 'maintenance', isOn: false }, '00 0c2b6d61696e74656e616e6365 00 036f6666'],
  [{ type: 'latency' }, '02 082b6c6174656e6379 00 00'],
  [{ type: 'partition', partition: 12 }, '01 0b2b706172746974696f6e73 023132 00'],
]

test.for(released)('%j is written and read as in release 0.7.0', ([operation, fields]) => {
  const hex = ENVELOPE_HEX + fields.replaceAll(' ', '')
  const writer = new EnvelopeWriter()
  writer.add({ ...envelope, request: encodeReservedOperation(operation) })
  expect(Buffer.from(writer.take()).toString('hex')).toBe(hex)

  const decoded: unknown[] = []
  readEnvelopes(Buffer.from(hex, 'hex'), (read) => {
    if (read.type === 'request' && read.request.kind === 'keyspace')
      decoded.push(decodeReservedOperation(read.request))
  })
  expect(decoded).toEqual([operation])
})

const repair: KeyspaceRequest = { kind: 'keyspace', action: 'repair', name: '', key: '', changes: '' }

test.for(['carts', '+survey', '+latency', '+partitions'])(
  'a repair of %s is not a reserved operation',
  (name) => {
    expect(decodeReservedOperation({ ...repair, name })).toBeUndefined()
  },
)

test.for([
  ['+removal', 'carts', 'drop 1', 'removal', 'unknown action drop'],
  ['+removal', 'carts', 'clear', 'removal', 'needs a version'],
  ['+departures', '0', 'drain', 'departure', 'needs a node id'],
  ['+departures', '3', 'leave', 'departure', 'one of the actions'],
  ['+maintenance', '', 'yes', 'maintenance', 'must be on or off'],
] as const)('%s with the key %j and the changes %j is malformed', ([name, key, changes, type, problem]) => {
  expect(decodeReservedOperation({ ...repair, name, key, changes })).toMatchObject({
    type,
    problem: expect.stringContaining(problem),
  })
})
