import * as fc from 'fast-check'

/**
 * Valid bytes with a few random overwrites, deletions or insertions. They reach deeper into a parser than random bytes.
 */
export const damaged = (valid: Uint8Array): fc.Arbitrary<Uint8Array> =>
  fc
    .array(
      fc.tuple(fc.nat(valid.length), fc.uint8Array({ maxLength: 4 }), fc.option(fc.nat(4), { freq: 2 })),
      { minLength: 1, maxLength: 3 },
    )
    .map((edits) => {
      const bytes = [...valid]
      for (const [at, added, removed] of edits) bytes.splice(at, removed ?? added.length, ...added)
      return Uint8Array.from(bytes)
    })

/** Valid JSON in which some values, at any depth, are replaced with other JSON values. */
export function damagedJson(valid: unknown): fc.Arbitrary<unknown> {
  const other = fc.oneof(
    fc.jsonValue({ maxDepth: 2 }),
    fc.constantFrom<unknown>({ toString: 1 }, '1e999', -1, 2 ** 53),
  )
  return fc.oneof({ arbitrary: damagedInside(valid), weight: 15 }, { arbitrary: other, weight: 1 })
}

function damagedInside(valid: unknown): fc.Arbitrary<unknown> {
  if (Array.isArray(valid)) return fc.tuple(...valid.map(damagedJson))
  if (typeof valid !== 'object' || valid === null) return fc.constant(valid)
  return fc.record(
    Object.fromEntries(Object.entries(valid).map(([name, value]) => [name, damagedJson(value)])),
  )
}
