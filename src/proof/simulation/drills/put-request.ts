import { encodeCommand } from '../../../cluster/wire/command/codec.ts'
import type { Request } from '../../../cluster/wire/envelope/envelope.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { sessionId } from '../../../foundation/ids.ts'

/** A sessionless write of one key, for a drill that calls a node directly. */
export function putRequest(key: string, value: Uint8Array): Request {
  const command = encodeCommand({
    kind: 'commit',
    logTimeMs: 0,
    session: sessionId(0),
    sequence: 0,
    lowWater: 0,
    idempotencyKey: '',
    comparisons: [],
    operations: [{ kind: 'put', key: utf8(key), value }],
  })
  return { kind: 'command', command }
}
