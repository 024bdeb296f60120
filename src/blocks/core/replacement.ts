import { refuseArgument } from '../../ports/key-value/limits.ts'

/**
 * Returns the result of `encoding`, which serializes a value that replaces a stored one. `rewriting` serializes the same
 * value as a keyspace would, and is undefined without a schema.
 *
 * The caller may have derived the value from one that it read, and so from the schema's output. A transform that cannot
 * repeat would then apply twice, so it is refused.
 */
export async function unlessTransformed<Encoded>(
  encoding: Encoded | Promise<Encoded>,
  rewriting: unknown,
  { call, advice }: { readonly call: string; readonly advice: string },
): Promise<Encoded> {
  const [encoded, rewritten] = await Promise.allSettled([encoding, rewriting])
  if (encoded.status === 'rejected') throw encoded.reason
  if (rewritten.status === 'fulfilled') return encoded.value
  return refuseArgument(
    `${call} cannot store a value whose schema rejects or changes its own output, because a value that was read would be transformed twice`,
    advice,
  )
}
