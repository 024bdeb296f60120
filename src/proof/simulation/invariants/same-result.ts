import type { CommandResult } from '../../../cluster/wire/command/command.ts'
import { encodeCommandResult } from '../../../cluster/wire/command/result-codec.ts'
import { unreachable } from '../../../foundation/assert.ts'
import { equalBytes } from '../../../foundation/bytes.ts'

/**
 * Whether two nodes returned the same result for an entry. An entry without a command has the result
 * `undefined`.
 */
export function sameResult(left: CommandResult | undefined, right: CommandResult | undefined): boolean {
  if (left === right) return true
  if (left === undefined || right === undefined) return false
  switch (left.kind) {
    case 'session-opened':
      return right.kind === left.kind && right.session === left.session
    case 'committed':
      return (
        right.kind === left.kind && right.version === left.version && sameItems(right.existed, left.existed)
      )
    case 'claimed':
    case 'claim-applied':
      return equalBytes(encodeCommandResult(left), encodeCommandResult(right))
    case 'comparison-failed':
      return right.kind === left.kind && sameItems(right.found, left.found)
    case 'lease-granted':
      return right.kind === left.kind && right.lease === left.lease && right.token === left.token
    case 'leases-kept':
      return right.kind === left.kind && sameItems(right.kept, left.kept)
    case 'lease-ended':
    case 'session-ended':
      return right.kind === left.kind && right.existed === left.existed
    case 'lease-gone':
    case 'lease-full':
      return right.kind === left.kind && right.lease === left.lease
    case 'key-held':
      return right.kind === left.kind && equalBytes(right.key, left.key)
    case 'invalid':
    case 'elsewhere':
      return right.kind === left.kind && right.message === left.message
    case 'session-expired':
    case 'token-reused':
    case 'overloaded':
    case 'too-many-leases':
    case 'time-advanced':
      return right.kind === left.kind
    default:
      return unreachable(left)
  }
}

function sameItems<Item>(left: readonly Item[], right: readonly Item[]): boolean {
  if (left.length !== right.length) return false
  for (let i = 0; i < left.length; i++) if (left[i] !== right[i]) return false
  return true
}
