import { DureError } from '../../../foundation/errors.ts'
import type { StoreSchemas } from '../schema/store-schemas.ts'
import type { StoreSession } from './store-session.ts'

/** The settings on which a row's text depends. */
const SETTINGS = `set timezone = 'UTC'; set datestyle = 'ISO, YMD'; set intervalstyle = postgres; set extra_float_digits = 3;
  set bytea_output = hex; set lc_monetary = 'C'; set search_path = pg_catalog`

/** The number of rows and the sum of their hashes, by table. */
export type Checksums = ReadonlyMap<string, { readonly rows: number; readonly hash: string }>

/** The server computes them, so no row is sent again. */
export async function readChecksums(
  session: StoreSession,
  { schema, applicationSchema }: StoreSchemas,
): Promise<Checksums> {
  await session.query(SETTINGS)
  const tables = await session.query(
    `select format('select %1$L as name, count(*)::text as rows, sum(hashtextextended(row(%2$s)::text, 0))::text as hash from only %1$s', pg_class.oid::regclass,
      -- A restore may order inherited columns differently.
      (select string_agg(quote_ident(attname), ', ' order by attname) from pg_attribute where attrelid = pg_class.oid and attnum > 0 and not attisdropped)) as text
    from pg_class join pg_namespace on pg_namespace.oid = relnamespace
    where relkind = 'r' and (nspname = $1 and relpersistence = 'p' or nspname = $2)`,
    [schema, applicationSchema],
  )
  if (tables.length === 0) return new Map()
  const found = await session.query(tables.map(({ text }) => text).join(' union all '))
  return new Map(
    found.map(({ name, rows, hash }) => [name as string, { rows: Number(rows), hash: String(hash) }]),
  )
}

/** Returns the number of rows. Errors: `corrupt` if a table differs. */
export function compareChecksums(original: Checksums, copy: Checksums): number {
  for (const name of new Set([...original.keys(), ...copy.keys()])) {
    const [expected, found] = [original.get(name), copy.get(name)]
    if (expected?.rows === found?.rows && expected?.hash === found?.hash) continue
    throw new DureError(
      'corrupt',
      `the copy of ${name} differs from the original (${found?.rows ?? 'no'} rows, and ${expected?.rows ?? 'none'} there)`,
    )
  }
  return [...original.values()].reduce((sum, { rows }) => sum + rows, 0)
}
