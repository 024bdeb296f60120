import { clientsSql } from './clients.ts'
import { commitFunctionSql } from './commit-function.ts'
import { idempotencyNameSql } from './idempotency-name.ts'
import { tablesSql } from './tables.ts'
import { timelineSql } from './timeline.ts'

/**
 * Everything that Dure has in a database: one schema with these tables and functions. `drop schema dure cascade` removes it.
 *
 * All commits go through one function, which takes one lock: so they have one order, and a commit sees all before it. Its number is the
 * version of what it puts.
 */
export const FORMAT = 1
/** Of the function `commit`, which a newer release replaces in a schema that is there. Add one with each change of it. */
export const REVISION = 4

/** `schema` is quoted, `name` is a text. */
export const schemaSql = (schema: string, name: string): string => `
-- "if not exists" would ask for the right to create one also when it is there.
do $schema$ begin
  if to_regnamespace('${schema}') is null then create schema ${schema}; end if;
end $schema$;

${tablesSql(schema, FORMAT)}
${idempotencyNameSql(schema)}
${timelineSql(schema, name)}
${clientsSql(schema, name)}
${commitFunctionSql(schema, name)}
comment on function ${schema}.commit is '${REVISION}';
`
