// The store's format in SQL; see "Formats" in DESIGN.md.

import { STORE_FORMAT, UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'
import { PLAN_SETTINGS } from './plan-settings.ts'
import { indexSql } from './tables.ts'

/** The value of `state.format` from the start of a migration to its end. */
export const MIGRATING_FORMAT = -STORE_FORMAT
/** The value of `state.format` while `dure copy` or `dure restore` is filling a schema. No release opens such a schema. */
export const UNFINISHED_FORMAT = 0
/** The SQLSTATE with which a store refuses a client of another format. */
export const OTHER_FORMAT = 'DU006'

/** The name of a routine that only clients of this format call. The migration to the next format drops it. */
export const ofFormat = (routine: string): string => `${routine}_${STORE_FORMAT}`

/** An SQL condition for reads, which fails on a replica, in a sealed store, and with the routines of another format. */
export const isReadableSql = (schema: string): string => `${schema}.${ofFormat('leads')}()`

/** The statement that refuses a client. Both arguments are SQL expressions. */
export const refuseFormatSql = (schema: string, stored: string, wanted: string): string =>
  `raise sqlstate '${OTHER_FORMAT}' using message = case when ${stored} < 0
      then format('the schema ${schema} is being migrated to format %s: wait for dure migrate, or run it again if it was interrupted', -${stored})
      else format('the schema ${schema} has format %s, but this client of Dure uses format %s', greatest(${stored}, ${UNNUMBERED_FORMAT}), abs(${wanted})) end;`

export const formatSql = (schema: string): string => `
-- It is empty while the store is usable. A serializable transaction that reads it therefore conflicts with no commit.
${indexSql(schema, ofFormat('state_not'), `state (format) where format <> ${STORE_FORMAT}`)}

create or replace function ${schema}.require_format(wanted int) returns boolean language plpgsql stable ${PLAN_SETTINGS} as $function$
declare
  stored int;
begin
  if wanted = ${STORE_FORMAT} then
    select format into stored from ${schema}.state where format <> ${STORE_FORMAT} order by format limit 1;
  else
    select format into stored from ${schema}.state order by commits desc limit 1;
  end if;
  stored := coalesce(stored, ${STORE_FORMAT});
  if stored <> wanted then
    ${refuseFormatSql(schema, 'stored', 'wanted')}
  end if;
  return true;
end
$function$;

create or replace function ${isReadableSql(schema)} returns boolean language plpgsql stable as $function$
begin
  return ${schema}.leads();
end
$function$;
`
