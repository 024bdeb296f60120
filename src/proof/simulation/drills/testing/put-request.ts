import { encodeInternalCommit } from '../../../../cluster/wire/command/internal-commit.ts'
import type { Request } from '../../../../cluster/wire/envelope/envelope.ts'
import { utf8 } from '../../../../foundation/bytes.ts'

/** A sessionless write of one key, for a drill that calls a node directly. */
export function putRequest(key: string, value: Uint8Array): Request {
  const command = encodeInternalCommit({
    comparisons: [],
    operations: [{ kind: 'put', key: utf8(key), value }],
  })
  return { kind: 'command', command }
}
