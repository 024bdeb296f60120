// What becomes of a sealed copy of a store that is open elsewhere. DESIGN.md gives the reasons.

import type { StoreSchemas } from '../schema/store-schemas.ts'
import { type Sealing, sealSql } from '../seal.ts'

/** A change to a copy can deadlock with the last statements of its clients, so it yields before the server would cancel one. */
const LOCK_MS = 400

/** While this schema exists, the server's copy of the store is kept. Its comment says when that copy was sealed. */
export const keptSchemaOf = (schema: string): string => `${schema}_kept`

export const dropKeptSchemaSql = (schema: string): string =>
  `drop schema if exists "${keptSchemaOf(schema)}" cascade`

/** Marks the copy as kept. The roles that could back it up still can. */
export function markKeptSql({ schema, applicationSchema }: StoreSchemas): string {
  const [kept, original] = [`"${keptSchemaOf(schema)}"`, `oid = '"${applicationSchema}"'::regnamespace`]
  return `${dropKeptSchemaSql(schema)};
    do $mark$ declare reader text; begin
      execute format('create schema ${kept} authorization %s', (select nspowner::regrole from pg_namespace where ${original}));
      for reader in select case when grantee = 0 then 'public' else grantee::regrole::text end
        from pg_namespace, aclexplode(nspacl) where ${original} and privilege_type = 'USAGE'
      loop
        execute format('grant usage on schema ${kept} to %s', reader);
      end loop;
      execute format('comment on schema ${kept} is %L', obj_description(to_regproc('"${schema}".sealed'), 'pg_proc'));
    end $mark$`
}

/** Gives other names to everything through which a query could read the copy's rows. */
export const hideSql = ({ schema, applicationSchema }: StoreSchemas): string =>
  `set local lock_timeout = ${LOCK_MS}; ${dropStandInsSql({ schema, applicationSchema })};
    ${moveRelationsSql(applicationSchema, keptSchemaOf(schema))}; ${createStandInsSql({ schema, applicationSchema })};
    alter view if exists "${schema}".jobs rename to kept_jobs;
    alter view if exists "${schema}".saga_runs rename to kept_saga_runs`

export const unhideSql = ({ schema, applicationSchema }: StoreSchemas, lockMs = LOCK_MS): string =>
  `set local lock_timeout = ${lockMs}; ${dropStandInsSql({ schema, applicationSchema })};
    ${moveRelationsSql(keptSchemaOf(schema), applicationSchema)};
    ${unhideViewsSql(schema)}`

/** An SQL condition. */
export const isHiddenSql = (schema: string): string => `to_regclass('"${schema}".kept_jobs') is not null`

const unhideViewsSql = (schema: string): string =>
  `alter view if exists "${schema}".kept_jobs rename to jobs;
    alter view if exists "${schema}".kept_saga_runs rename to saga_runs`

/**
 * A restore runs the functions of checks and materialized views, which may read a table under its old name. Such a table gets
 * a view there, which fails like the seal except in a restore. Every dump turns `check_function_bodies` off.
 */
const createStandInsSql = ({
  schema,
  applicationSchema,
}: StoreSchemas): string => `do $create$ declare kept record; reader text; begin
    for kept in select oid, relname, relowner from pg_class
      where relnamespace = '"${keptSchemaOf(schema)}"'::regnamespace and relkind in ('r', 'p', 'v', 'm') and exists (
        select from pg_proc where pronamespace = '"${applicationSchema}"'::regnamespace and strpos(lower(prosrc), lower(relname)) > 0)
    loop
      execute format($view$create view "${applicationSchema}".%1$I as select * from %2$s
          where case when current_setting('check_function_bodies') = 'off' then true else "${schema}".leads() end;
        alter view "${applicationSchema}".%1$I owner to %3$s$view$, kept.relname, kept.oid::regclass, kept.relowner::regrole);
      -- Default privileges must not open a table that its grants protect.
      for reader in select distinct case when grantee = 0 then 'public' else grantee::regrole::text end from pg_class, aclexplode(relacl)
        where relnamespace = '"${applicationSchema}"'::regnamespace and relname = kept.relname and grantee <> relowner
      loop
        execute format('revoke all on "${applicationSchema}".%I from %s', kept.relname, reader);
      end loop;
    end loop;
  end $create$`

const dropStandInsSql = ({
  schema,
  applicationSchema,
}: StoreSchemas): string => `do $drop$ declare id regclass; begin
    for id in select own.oid from pg_class as own join pg_class as kept using (relname)
      where own.relnamespace = to_regnamespace('"${applicationSchema}"') and kept.relnamespace = to_regnamespace('"${keptSchemaOf(schema)}"')
    loop
      execute format('drop view %s', id);
    end loop;
  end $drop$`

/** A table takes its own sequences along. A function moves only if it is bound to a relation, as with BEGIN ATOMIC. */
const moveRelationsSql = (from: string, to: string): string => `do $move$ declare id oid; begin
    for id in select oid from pg_class
      where relnamespace = to_regnamespace('"${from}"') and (relkind in ('r', 'p', 'v', 'm', 'f') or relkind = 'S'
        and not exists (select from pg_depend where classid = pg_class.tableoid and objid = pg_class.oid and deptype in ('a', 'i')))
    loop
      execute format('alter table %s set schema "${to}"', id::regclass);
    end loop;
    for id in select oid from pg_proc where pronamespace = to_regnamespace('"${from}"')
      and exists (select from pg_depend where classid = pg_proc.tableoid and objid = pg_proc.oid and refclassid = 'pg_class'::regclass)
    loop
      execute format('alter routine %s set schema "${to}"', id::regprocedure);
    end loop;
  end $move$`

/** The store's own schema stays, sealed and empty, so that no client takes it for a new store. */
export function emptySql(sealing: StoreSchemas & Sealing): string {
  const { schema, applicationSchema } = sealing
  const script = `drop schema if exists "${applicationSchema}" cascade; drop function if exists "${schema}".sealed cascade;
    ${unhideViewsSql(schema)};
    do $truncate$ begin
      execute (select 'truncate ' || string_agg(oid::regclass::text, ', ') from pg_class where relnamespace = '"${schema}"'::regnamespace and relkind = 'r');
    end $truncate$;
    ${sealSql(sealing, LOCK_MS)}`
  return `set local lock_timeout = ${LOCK_MS}; ${dropKeptSchemaSql(schema)};
    do $empty$ begin if to_regnamespace('"${schema}"') is not null then execute $script$${script}$script$; end if; end $empty$`
}
