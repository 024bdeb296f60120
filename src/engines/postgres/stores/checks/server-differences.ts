import type { StoreSchemas } from '../../schema/store-schemas.ts'
import type { Findings, Side } from './obstacles.ts'

/** Leases and expiry go by the server's clock. */
const CLOCK_SKEW_MS_MAX = 2_000

/** The settings that change what a statement returns, whether it succeeds, or how safe its commit is. */
const SETTINGS = `DateStyle, IntervalStyle, timezone_abbreviations, extra_float_digits, bytea_output, xmloption, xmlbinary,
  lc_monetary, lc_numeric, lc_time, default_text_search_config, standard_conforming_strings, array_nulls, transform_null_equals,
  gin_fuzzy_search_limit, row_security, session_replication_role, default_transaction_isolation, statement_timeout, lock_timeout,
  transaction_timeout, idle_in_transaction_session_timeout, fsync, synchronous_commit, archive_mode`

/** A difference in these facts can make a statement fail, but does not change its result silently. */
const HARMLESS_FACT = /^the (major version|setting \w+_timeout( of the role .*)?)$/

/** Each row is a fact about a database. The value of a secret one is not printed. */
const FACTS_SQL = `with this as (select oid, to_jsonb(pg_database) as fields from pg_database where datname = current_database())
select 'the major version' as name, (current_setting('server_version_num')::int / 10000)::text as value, false as is_secret
union all select 'the locale', concat_ws(' ', fields->>'datcollate', nullif(fields->>'datctype', fields->>'datcollate'),
    'ICU ' || (fields->>'daticulocale'), case when fields->>'datlocprovider' = 'i' then 'ICU ' else 'builtin ' end || (fields->>'datlocale'),
    fields->>'daticurules', 'version ' || (fields->>'datcollversion')), false from this
union all select 'the version of the ICU collations', collversion, false from pg_collation where collname = 'und-x-icu' and $2
union all select 'the time zone', regexp_replace(reset_val, '^(Etc/)?(UTC|GMT)$', 'UTC'), false from pg_settings where name = 'TimeZone'
union all select 'the setting ' || name, reset_val, false from pg_settings where name = any('{${SETTINGS}}') and reset_val <> '0'
union all select 'synchronous replication', case when current_setting('synchronous_standby_names') = '' then 'off' else 'on' end, false
union all select 'two-phase commit', case when current_setting('max_prepared_transactions') = '0' then 'off' else 'on' end, false
union all select 'the extension ' || extname, format('%s in %s', extversion, extnamespace::regnamespace), false from pg_extension
union all select 'the event trigger ' || evtname, 'enabled', false from pg_event_trigger where evtenabled <> 'D'
union all select format('the cast from %s to %s', castsource::regtype, casttarget::regtype), 'defined', false from pg_cast
  -- Built-in objects have lower ids.
  where oid >= 16384 and castsource < 16384 and casttarget < 16384
union all select 'the text search configuration ' || cfgname, string_agg(concat_ws(' ', maptokentype, dictname, dictinitoption), ' ' order by maptokentype, mapseqno), true
  from pg_ts_config join pg_ts_config_map on mapcfg = pg_ts_config.oid join pg_ts_dict on pg_ts_dict.oid = mapdict
  where cfgnamespace = to_regnamespace('public') group by cfgname
union all select format('what %s grants by default', defaclrole::regrole), string_agg(format('%s %s', defaclobjtype, item), ' ' order by defaclobjtype, item::text), true
  from pg_default_acl, unnest(defaclacl) as item where defaclnamespace = 0 and pg_get_userbyid(defaclrole) = any($1) group by defaclrole
union all select 'the role ' || rolname, concat_ws(', ', case when rolsuper then 'a superuser' else 'ordinary' end,
    case when rolbypassrls then 'with BYPASSRLS' end, case when not rolcanlogin then 'with NOLOGIN' end,
    case when not has_database_privilege(oid, current_database(), 'connect') then 'without CONNECT' end,
    (select 'without USAGE on ' || string_agg(distinct extnamespace::regnamespace::text, ' and ') from pg_extension
      where not has_schema_privilege(pg_roles.oid, extnamespace, 'usage')),
    (select 'granted to ' || string_agg(distinct member::regrole::text, ' and ') from pg_auth_members where roleid = pg_roles.oid)), false
  from pg_roles where rolname = any($1)
union all (select distinct on (1) concat('the setting ', name, ' of the role ' || rolname), setting, true
  from pg_db_role_setting left join pg_roles on pg_roles.oid = setrole, unnest(setconfig) as setting, split_part(setting, '=', 1) as name
  where setdatabase in (0, (select oid from this)) and (setrole = 0 or rolname = any($1))
    -- The application's own settings, and those that apply to other sessions than this one.
    and (name like '%.%' or rolname <> current_user and name = any('{TimeZone, ${SETTINGS}}'))
  order by 1, setdatabase desc)
order by 1`

/** The parameters of `FACTS_SQL`: the roles that may use the store, and whether it has ICU collations. */
const USAGE_SQL = `select
  to_json(array(select pg_get_userbyid(grantee) from pg_namespace, aclexplode(coalesce(nspacl, acldefault('n', nspowner)))
    where nspname in ($1, $2) and grantee <> 0))::text as roles,
  exists (select from pg_class join pg_attribute on attrelid = pg_class.oid join pg_collation on pg_collation.oid = attcollation
    where relnamespace = to_regnamespace($2::text) and collprovider = 'i') as uses_icu`

/** Finds the differences between two servers that would change a store's behaviour, and that a restore does not notice. */
export async function compareServers(source: Side, target: Side, schemas: StoreSchemas): Promise<Findings> {
  const [from, to] = [await inspect(source), await inspect(target)]
  const skewMs = Math.abs(from.offsetMs - to.offsetMs) - from.errorMs - to.errorMs
  const obstacles = [
    ...(from.encoding === to.encoding
      ? []
      : [`the databases have the encodings ${from.encoding} and ${to.encoding}`]),
    ...(skewMs <= CLOCK_SKEW_MS_MAX ? [] : [`the clocks of the servers differ by ${Math.round(skewMs)} ms`]),
  ]
  return { obstacles, ...(await compareFacts(source, target, schemas)) }
}

async function compareFacts(
  source: Side,
  target: Side,
  { schema, applicationSchema }: StoreSchemas,
): Promise<Omit<Findings, 'obstacles'>> {
  const [usage] = await source.query(USAGE_SQL, [schema, applicationSchema])
  const factsOf = async (side: Side) => {
    const facts = await side.query(FACTS_SQL, [JSON.parse(usage!.roles as string), usage!.uses_icu])
    return new Map(facts.map((fact) => [fact.name as string, fact]))
  }
  const [before, after] = [await factsOf(source), await factsOf(target)]
  const [from, to] = [source.host.server, target.host.server]
  const differences: string[] = []
  const warnings: string[] = []
  for (const [name, { is_secret }] of new Map([...before, ...after])) {
    const [was = 'missing', is = 'missing'] = [before.get(name)?.value, after.get(name)?.value]
    const isFurtherExtension = name.startsWith('the extension ') && !before.has(name)
    if (was === is || isFurtherExtension) continue
    const text = is_secret
      ? `${name} differs between ${from} and ${to}`
      : `${name} is ${was} on ${from}, and ${is} on ${to}`
    if (HARMLESS_FACT.test(name)) warnings.push(text)
    else differences.push(text)
  }
  return { differences, warnings }
}

async function inspect(side: Side) {
  const startMs = performance.now()
  const [row] = await side.query(
    `select current_setting('server_encoding') as encoding, (1000 * extract(epoch from clock_timestamp()))::text as now_ms`,
  )
  const errorMs = (performance.now() - startMs) / 2
  return { encoding: row!.encoding, offsetMs: Number(row!.now_ms) - startMs - errorMs, errorMs }
}
