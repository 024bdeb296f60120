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
 * Returns the idempotent SQL that creates or upgrades all of Dure's database objects. The schema's name is passed
 * twice: as a quoted identifier (`schema`) and as a string literal (`name`).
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
