/** An error of the Maelstrom protocol, as sent in a body such as `{"type": "error", "code": 11, "text": "…"}`. */
export interface ProtocolError {
  readonly code: number
  readonly name: string
  /** True if the request did not and will not take effect. Otherwise its outcome is unknown. */
  readonly isDefinite: boolean
  readonly meaning: string
}

/**
 * The protocol's error codes. Codes from 1000 on are program-specific. Those and all other unlisted codes are
 * indefinite: the request may or may not have taken effect.
 *
 * ```ts
 * errorOf(22) // { code: 22, name: 'precondition-failed', isDefinite: true, … }
 * ```
 */
export const protocolErrors: readonly ProtocolError[] = [
  error(0, 'timeout', false, 'No response arrived in time'),
  error(1, 'node-not-found', true, 'The destination node does not exist'),
  error(10, 'not-supported', true, 'The program does not support this request'),
  error(11, 'temporarily-unavailable', true, 'The operation cannot be performed now'),
  error(12, 'malformed-request', true, 'The request is malformed'),
  error(13, 'crash', false, 'A general failure with an unknown outcome'),
  error(14, 'abort', true, 'A general failure without effect'),
  error(20, 'key-does-not-exist', true, 'The key does not exist'),
  error(21, 'key-already-exists', true, 'The key to be created already exists'),
  error(22, 'precondition-failed', true, 'The value is not the expected one'),
  error(30, 'txn-conflict', true, 'The transaction was aborted because of a conflict'),
]

export function errorOf(code: unknown): ProtocolError {
  const known = protocolErrors.find((each) => each.code === code)
  if (known !== undefined) return known
  return error(typeof code === 'number' ? code : -1, `code-${String(code)}`, false, "the program's own")
}

function error(code: number, name: string, isDefinite: boolean, meaning: string): ProtocolError {
  return { code, name, isDefinite, meaning }
}
