import { addJobFunctionSql } from './add-job-function.ts'
import { clientsSql } from './clients.ts'
import { commitFunctionSql } from './commit-function.ts'
import { idempotencyNameSql } from './idempotency-name.ts'
import { rangeFunctionSql } from './range-function.ts'
import { tablesSql } from './tables.ts'
import { timelineSql } from './timeline.ts'

/** The version number of the stored data's layout. A release of Dure refuses to open a schema with another number. */
export const FORMAT = 1
/**
 * The revision of the tables and functions, stored as the comment of the SQL function `commit`. Increment it in each
 * release that changes them.
 */
export const REVISION = 6

/**
 * Creates or upgrades everything that Dure has in a database. Every statement is idempotent. `schema` is a quoted
 * identifier, and `name` is the same as a string literal.
 */
export const schemaSql = (schema: string, name: string): string => `
-- "if not exists" would require the CREATE privilege even if the schema exists.
do $schema$ begin
  if to_regnamespace('${schema}') is null then create schema ${schema}; end if;
end $schema$;

${tablesSql(schema, FORMAT)}
${idempotencyNameSql(schema)}
${timelineSql(schema, name)}
${clientsSql(schema, name)}
${commitFunctionSql(schema, name)}
${rangeFunctionSql(schema)}
${addJobFunctionSql(schema)}
comment on function ${schema}.commit is '${REVISION}';
`
