import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ask } from '../servers/ask.ts'
import { readPackedFile } from './packed-directory.ts'

/** The output of `pg_dump` for a store that an earlier release had just created. One with a suffix also has a few rows. */
export type OldSchema =
  | 'df238f8'
  /** A put of the value `[2]` at the key `[1]`, which got version 1. Its idempotency key is `café` or `주문`. */
  | 'df238f8-latin1-key'
  | 'df238f8-utf8-key'
  | '3f3a729'
  | 'd0fd73ef'
  /** The job `'before'` in the queue `mails`. */
  | 'd0fd73ef-job'
  | 'e9567fdc'
  | '72005c79'
  /** The jobs 0 to 59 in the queue `jobs`, with the keys `key0` to `key11` in turn, and `perKey: { concurrency: 1 }`. */
  | '72005c79-keyed-jobs'

/** The SQL of a dump, which creates its store in `schema`. */
export const dumpOf = (name: OldSchema, schema = 'dure'): string =>
  readPackedFile(readFileSync(join(import.meta.dirname, 'schemas.br')), `${name}.sql`)
    .toString()
    .replaceAll('dumped_schema', schema)

/** From 0.5.0 on, a store notices that it was restored. After this SQL, it takes itself for the original. */
export const keepOriginSql = (schema: string): string => `
do $$ begin
  if to_regclass('${schema}.origin') is not null then perform ${schema}.record_origin(gen_random_uuid()); end if;
end $$`

/** Creates a store as if an earlier release had run on this database, with the role in `url`. */
export async function createOldSchema(url: string, name: OldSchema, schema = 'dure'): Promise<void> {
  await ask(url, dumpOf(name, schema))
  await ask(url, keepOriginSql(schema))
}
