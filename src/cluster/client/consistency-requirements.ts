import { text } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { ReadOptions, WriteOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import type { Consistency, ReadRequirements, WriteRequirements } from '../wire/envelope/envelope.ts'

/** Whether a read asks for causal consistency, a read session or a read quorum. */
export const hasRequirements = ({ consistency, session, read }: ReadOptions): boolean =>
  consistency === 'causal' || session !== undefined || read !== undefined

/**
 * Maps read options to `strong` or `eventual`, for request types that support only those two levels. A read that asks
 * for causal consistency, a session or a quorum becomes `strong`, which satisfies all three. Returns undefined if the
 * options name no level, so that the keyspace's default applies.
 */
export function plainLevel(options: ReadOptions): 'strong' | 'eventual' | undefined {
  if (hasRequirements(options)) return 'strong'
  return options.consistency && (options.consistency === 'eventual' ? 'eventual' : 'strong')
}

/**
 * Converts read options to the consistency level and requirements sent to a node. A read-your-writes session can raise
 * the level of a read, but never lowers it.
 */
export function readWithRequirements(
  key: Uint8Array,
  { consistency, session, read = 0 }: ReadOptions,
): { readonly consistency: Consistency; readonly requirements: ReadRequirements } {
  const isAnyCopy =
    (consistency === 'eventual' || consistency === 'read-your-writes') && !writesOf(session)?.needsLeader
  return {
    consistency: consistency === 'strong' ? 'strong' : isAnyCopy ? 'eventual' : 'own',
    requirements: { isCausal: consistency === 'causal', after: writesOf(session)?.versionOf(key) ?? 0, read },
  }
}

/**
 * Returns a write's ordering requirements: the version that the write must follow, and the siblings (concurrent values)
 * that it replaces. Returns undefined if there are no requirements.
 */
export function writeRequirements(
  key: Uint8Array,
  { session, replaces }: Pick<WriteOptions, 'session' | 'replaces'>,
): WriteRequirements | undefined {
  const after = writesOf(session)?.versionOf(key) ?? 0
  if (replaces === undefined) return after === 0 ? undefined : { after, replaces }
  const prefix = contextOf(key, new Uint8Array(0))
  if (replaces.context?.startsWith(prefix)) return { after, replaces: replaces.context.slice(prefix.length) }
  refuseArgument('`replaces` is the entry of another key', 'pass the entry that get returned for this key')
}

/**
 * Builds the causal context that a read returns and a later write passes back. It consists of a checksum of the key,
 * followed by the dots (ids of the concurrent values) that the node sent. The checksum detects a context that is passed
 * with the wrong key, which would otherwise overwrite values that the caller never read.
 */
export const contextOf = (key: Uint8Array, dots: Uint8Array): string =>
  `${checksum(key).toString(36)}/${text(dots)}`
