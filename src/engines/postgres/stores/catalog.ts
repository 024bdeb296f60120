// Each server has a catalog of the stores that it holds or has held. No catalog is central.

import { durableCommitsSql } from '../durability.ts'
import type { RunSql } from '../schema/migration.ts'
import { schemaSql } from '../schema/schema-sql.ts'
import { catalogNameOf, schemasOf } from '../schema/store-schemas.ts'
import { refusesWritesSql } from '../seal.ts'

export interface Layout {
  /** Tells these stores from those of another application. */
  readonly id: string
  readonly count: number
  /** The name of the server that has this catalog. */
  readonly server: string
  /** The server of each store. Only the first server has it, and only until all stores exist. */
  readonly plan: readonly string[] | null
}

/** What one server knows of one store. DESIGN.md describes the states. */
export interface Place {
  readonly store: number
  readonly state: 'open' | 'sealed' | 'left' | 'arriving'
  /** It rises with each move, and the newest place of a store counts. */
  readonly generation: number
  /** The other server of the move. For an `open` copy, the server that was found to have a newer one. */
  readonly peer: string | null
  /** The id of a move whose work on this server is unfinished. */
  readonly move: string | null
}

/** A server has the tables of a store, whether it is open there or not. */
export interface Copy {
  readonly store: number
  readonly isKept: boolean
  /** When a kept copy was sealed, unless an earlier release did that. */
  readonly sealedAt: string | null
  readonly isSealed: boolean
  /** An application has sealed it as outdated, and so may also unseal it. */
  readonly isFenced: boolean
  /** When a move sealed these rows. It is later than `sealedAt` if a move that was undone has replaced a kept copy. */
  readonly frozenAt: string | null
  /** See `history.ts`. */
  readonly history: readonly string[]
}

export interface Catalog {
  /** It changes when the database is restarted, restored or wiped, or fails over. */
  readonly instance: string
  readonly layout?: Layout
  readonly places: readonly Place[]
  readonly copies: readonly Copy[]
}

/** In the error of a seal, these words tell an application's seal from an operator's. */
export const FENCE_WORDS = 'a process has sealed this outdated copy'

/** An SQL condition on the row of `pg_proc` for a store's function `sealed`. */
export const isFenceSql = (row: string): string => `strpos(${row}.prosrc, '${FENCE_WORDS}') > 0`

const catalogOf = (prefix: string): string => `"${catalogNameOf(prefix)}"`

/** An SQL expression for `Catalog.instance`. */
export const instanceSql = (prefix: string): string =>
  `concat_ws(' ', extract(epoch from pg_postmaster_start_time()), (select oid from pg_database where datname = current_database()),
    (select oid from pg_namespace where nspname = '${catalogNameOf(prefix)}'))`

/** Returns undefined on a replica, whose catalog may be outdated. */
export async function readCatalog(run: RunSql, prefix: string): Promise<Catalog | undefined> {
  const [found] = await run(
    `select pg_is_in_recovery() as is_replica, ${hasCatalogSql(prefix)} as has_catalog, ${instanceSql(prefix)} as instance`,
  )
  if (found!.is_replica) return undefined
  const instance = found!.instance as string
  if (!found!.has_catalog) return { instance, places: [], copies: [] }
  const catalog = catalogOf(prefix)
  const [row] = await run(`select json_build_object(
    'layout', store_layout,
    'places', array(select place from ${catalog}.place order by store),
    'copies', array(
      select json_build_object('store', store, 'isKept', kept.oid is not null, 'sealedAt', obj_description(kept.oid, 'pg_namespace'),
        'isSealed', coalesce(${refusesWritesSql('seal')}, false), 'isFenced', coalesce(${isFenceSql('seal')}, false),
        'frozenAt', obj_description(seal.oid, 'pg_proc'),
        'history', coalesce(string_to_array(obj_description(origin.oid, 'pg_class'), ' '), '{}'))
      from ${catalog}.place join pg_namespace as own on own.nspname = '${prefix}_' || store || '_app'
        left join pg_namespace as kept on kept.nspname = '${prefix}_' || store || '_kept'
        left join pg_namespace as dure on dure.nspname = '${prefix}_' || store
        left join pg_proc as seal on seal.pronamespace = dure.oid and seal.proname = 'sealed'
        left join pg_class as origin on origin.relnamespace = dure.oid and origin.relname = 'origin'))::text as catalog
    from ${catalog}.store_layout
    -- A restore creates the primary key after it has loaded the rows.
    where exists (select from pg_index where indrelid = '${catalog}.place'::regclass)`)
  if (row === undefined) throw new Error(`its schema ${catalog} is incomplete: let its restore finish`)
  return { instance, ...JSON.parse(row.catalog as string) }
}

// It reads the system tables, because a session may have cached a failed lookup by name.
const hasCatalogSql = (prefix: string): string =>
  `exists (select from pg_class join pg_namespace on pg_namespace.oid = relnamespace
    where nspname = '${catalogNameOf(prefix)}' and relname = 'store_layout')`

/** Runs `script` unless `isDone`, which is evaluated while concurrent processes wait. */
const onceSql = (prefix: string, isDone: string, script: string): string =>
  `set transaction isolation level read committed; set local statement_timeout = 0;
  select ${durableCommitsSql(true)}, pg_advisory_xact_lock(hashtextextended('dure catalog ${prefix}', 0));
  do $once$ begin if not ${isDone} then execute $script$${script}$script$; end if; end $once$`

/** Creates the catalog, unless it exists. Server names need no escaping, because the options were checked. */
export function createCatalogSql(prefix: string, { id, count, server, plan }: Layout): string {
  const catalog = catalogOf(prefix)
  const script = `create schema ${catalog};
    create table ${catalog}.store_layout (id uuid primary key, count int not null, server text not null, plan json);
    create table ${catalog}.place (store int primary key, state text not null, generation int not null, peer text, move uuid);
    insert into ${catalog}.store_layout values ('${id}', ${count}, '${server}', ${literal(plan && JSON.stringify(plan))});
    -- Every role that uses a store must find it first.
    grant usage on schema ${catalog} to public;
    grant select on all tables in schema ${catalog} to public`
  return onceSql(prefix, hasCatalogSql(prefix), script)
}

/** Creates an empty store, unless this server has ever had it. */
export function createStoreSql(prefix: string, store: number): string {
  const { schema, applicationSchema } = schemasOf(prefix, store)
  const script = `create schema "${schema}"; create schema "${applicationSchema}";
    ${schemaSql(`"${schema}"`, `'${schema}'`)}
    ${putPlaceSql(prefix, { store, state: 'open', generation: 0, peer: null, move: null })}`
  return onceSql(prefix, `exists (select from ${catalogOf(prefix)}.place where store = ${store})`, script)
}

export const removePlanSql = (prefix: string): string =>
  `update ${catalogOf(prefix)}.store_layout set plan = null`

export const putPlaceSql = (prefix: string, { store, state, generation, peer, move }: Place): string =>
  `insert into ${catalogOf(prefix)}.place values (${store}, '${state}', ${generation}, ${literal(peer)}, ${literal(move)})
    on conflict (store) do update set (state, generation, peer, move) = (excluded.state, excluded.generation, excluded.peer, excluded.move)`

/** Records that `newer` has a newer copy. It needs no lock, because it changes nothing once the place has changed. */
export const markOutdatedSql = (prefix: string, { store, generation }: Place, newer: string): string =>
  `update ${catalogOf(prefix)}.place set peer = '${newer}'
    where store = ${store} and state = 'open' and generation = ${generation} and peer is null returning store`

/** An SQL condition that holds while the place is still marked as outdated. */
export const isMarkedOutdatedSql = (prefix: string, { store, generation }: Place): string =>
  `exists (select from ${catalogOf(prefix)}.place
    where store = ${store} and state = 'open' and generation = ${generation} and peer is not null)`

/** Fails unless the store is still arriving with this move, and keeps it so until the transaction ends. */
export const requireArrivingSql = (prefix: string, { store, move }: Place): string => `do $arriving$ begin
    perform from ${catalogOf(prefix)}.place where store = ${store} and state = 'arriving' and move = '${move}' for update;
    if not found then raise 'another process has undone this move'; end if;
  end $arriving$`

const literal = (text: string | null): string => (text === null ? 'null' : `'${text}'`)
