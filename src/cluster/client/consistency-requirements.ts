import { text } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { ReadOptions, WriteOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import type { Consistency, ReadRequirements, WriteRequirements } from '../wire/envelope/envelope.ts'

/** Whether a read needs more than the consistency levels that every cluster version supports. */
export const hasRequirements = ({ consistency, session, read }: ReadOptions): boolean =>
  consistency === 'causal' || session !== undefined || read !== undefined

/**
 * The level for a read whose requirements cannot be sent; a strong read satisfies all of them. Undefined
 * selects the keyspace's own level.
 */
export function plainLevel(options: ReadOptions): 'strong' | 'eventual' | undefined {
  if (hasRequirements(options)) return 'strong'
  return options.consistency && (options.consistency === 'eventual' ? 'eventual' : 'strong')
}

/** A session can raise the consistency level of a read, but never lowers it. */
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

/** Returns undefined for a write without requirements, which every node version supports. */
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
 * Builds the context of a read: the dots (sibling ids) that a node sent, tagged with the checksum of their
 * key. If they were used with another key, the dots would remove values that were never read.
 */
export const contextOf = (key: Uint8Array, dots: Uint8Array): string =>
  `${checksum(key).toString(36)}/${text(dots)}`
