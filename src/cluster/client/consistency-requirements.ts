import { text } from '../../foundation/bytes.ts'
import { checksum } from '../../foundation/checksum.ts'
import type { ReadOptions, WriteOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { writesOf } from '../../ports/key-value/read-session.ts'
import type { Consistency, ReadRequirements, WriteRequirements } from '../wire/envelope/envelope.ts'

/** Whether a read asks for more than a level that every cluster knows. */
export const hasRequirements = ({ consistency, session, read }: ReadOptions): boolean =>
  consistency === 'causal' || session !== undefined || read !== undefined

/** The level of a read whose demands cannot be sent: a strong read meets all of them. Undefined for the level of the keyspace. */
export function plainLevel(options: ReadOptions): 'strong' | 'eventual' | undefined {
  if (hasRequirements(options)) return 'strong'
  return options.consistency && (options.consistency === 'eventual' ? 'eventual' : 'strong')
}

/** A session only ever raises the level of a read. */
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

/** Undefined for a write that any node understands. */
export function writeRequirements(
  key: Uint8Array,
  { session, replaces }: Pick<WriteOptions, 'session' | 'replaces'>,
): WriteRequirements | undefined {
  const after = writesOf(session)?.versionOf(key) ?? 0
  if (replaces === undefined) return after === 0 ? undefined : { after, replaces }
  const prefix = contextOf(key, new Uint8Array(0))
  if (replaces.context?.startsWith(prefix)) return { after, replaces: replaces.context.slice(prefix.length) }
  refuseArgument('`replaces` is the entry of another key', 'give what get returned for this key')
}

/** The dots that a node sent, tied to their key: those of another key would remove values that nobody saw. */
export const contextOf = (key: Uint8Array, dots: Uint8Array): string =>
  `${checksum(key).toString(36)}/${text(dots)}`
