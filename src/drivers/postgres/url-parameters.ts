import { suggest } from '../../foundation/text/suggest.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { checkPasswordIsEscaped } from '../check-url.ts'
import { parameterOf, queryOf } from './postgres-url.ts'

/** For the option `ssl` of pg, in a call that takes only URLs. */
export const TLS_ADVICE =
  'move it into the URL, as sslmode=verify-full (with sslrootcert=FILE for a private authority), sslmode=no-verify or sslmode=disable'

const TEXT = undefined
const NUMBER = ['a whole number']

/** The parameters that Dure honours, each with its values. */
const ACCEPTED: Readonly<Record<string, readonly string[] | undefined>> = {
  host: TEXT,
  port: TEXT,
  user: TEXT,
  password: TEXT,
  options: TEXT,
  application_name: TEXT,
  fallback_application_name: TEXT,
  client_encoding: TEXT,
  target_session_attrs: ['any', 'read-write', 'read-only', 'primary', 'standby', 'prefer-standby'],
  connect_timeout: NUMBER,
  keepalives: ['0', '1'],
  keepalives_idle: NUMBER,
  sslmode: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full', 'no-verify'],
  sslrootcert: TEXT,
  sslcert: TEXT,
  sslkey: TEXT,
  sslnegotiation: ['postgres', 'direct'],
  channel_binding: ['disable', 'prefer', 'require'],
  // pg defines these.
  ssl: ['true', '1', 'false', '0', 'no-verify'],
  uselibpqcompat: ['true', 'false'],
  statement_timeout: NUMBER,
  lock_timeout: NUMBER,
  idle_in_transaction_session_timeout: NUMBER,
  query_timeout: NUMBER,
  // These ask for what Dure does anyway. It detects a pooler by itself, and `supa` is only a label of Supabase.
  gssencmode: ['disable', 'prefer'],
  load_balance_hosts: ['disable'],
  schema: ['public'],
  pgbouncer: ['true', 'false'],
  supa: TEXT,
}

const ADVICE: Readonly<Record<string, string>> = {
  dbname:
    'remove it; Dure uses the database in the path, as in postgres://host/shop, and another one has another store',
  hostaddr: 'use that address as the host',
  service: 'write its settings into the URL',
  requiressl: 'write sslmode=require',
  sslaccept: 'write sslmode=verify-full, or sslmode=no-verify',
  schema: 'remove it; Dure’s tables do not depend on it, and options=-csearch_path=NAME finds yours',
  pool_timeout: 'remove it',
  connection_limit: 'remove it; to limit the connections, pass a pg.Pool with max and ssl as the option pool',
}

/** The variables of libpq that choose a server or protect a connection, and that pg does not read or reads differently. */
const VARIABLES: Readonly<Record<string, string>> = {
  sslmode: 'PGSSLMODE',
  sslrootcert: 'PGSSLROOTCERT',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslnegotiation: 'PGSSLNEGOTIATION',
  channel_binding: 'PGCHANNELBINDING',
  target_session_attrs: 'PGTARGETSESSIONATTRS',
  connect_timeout: 'PGCONNECT_TIMEOUT',
  gssencmode: 'PGGSSENCMODE',
  hostaddr: 'PGHOSTADDR',
  service: 'PGSERVICE',
  requiressl: 'PGREQUIRESSL',
  requirepeer: 'PGREQUIREPEER',
  require_auth: 'PGREQUIREAUTH',
  sslcrl: 'PGSSLCRL',
  sslcrldir: 'PGSSLCRLDIR',
  ssl_min_protocol_version: 'PGSSLMINPROTOCOLVERSION',
}

/** The value of a parameter in the URL, or else in its `PG…` variable. */
export const settingOf = (url: string, name: string): string | undefined =>
  parameterOf(url, name) ?? (process.env[VARIABLES[name]!] || undefined)

/**
 * Refuses a URL with an unescaped password, or with a parameter or a `PG…` variable that would be ignored. The message
 * shows no values, because they may be secrets.
 */
export function checkPostgresUrl(what: string, url: string): void {
  checkPasswordIsEscaped(what, url)
  const query = queryOf(url)
  // After an unescaped "&" or "?", the rest of a password looks like the name of a parameter.
  const mayShowNames = !/password=|@/i.test(query)
  const problems = [...new URLSearchParams(query)].flatMap(([name, value], i) => {
    const advice = adviceOn(name, value)
    const isShown = mayShowNames || Object.hasOwn(ACCEPTED, name) || Object.hasOwn(ADVICE, name)
    return advice === undefined ? [] : [`for ${isShown ? name : `parameter ${i + 1}`}, ${advice}`]
  })
  if (problems.length > 0)
    refuseArgument(`${what} has parameters that Dure would ignore`, problems.join('; '))
  for (const [name, variable] of Object.entries(VARIABLES)) {
    const advice = parameterOf(url, name) === undefined && adviceOn(name, process.env[variable] ?? '')
    if (advice)
      refuseArgument(`Dure would ignore ${variable}`, `unset it for this process (${name}: ${advice})`)
  }
  checkTlsParameters(what, url)
}

/** What to write instead of a parameter, or undefined if it is honoured. An empty one counts as omitted. */
function adviceOn(name: string, value: string): string | undefined {
  if (value === '' && (Object.hasOwn(ACCEPTED, name) || Object.hasOwn(VARIABLES, name))) return undefined
  const advice = Object.hasOwn(ADVICE, name) ? ADVICE[name] : undefined
  if (!Object.hasOwn(ACCEPTED, name)) {
    const meant = suggest(name, Object.keys(ACCEPTED))
    return advice ?? (meant === undefined ? 'remove it' : `write ${meant}`)
  }
  const values = ACCEPTED[name]
  const isValid = values === NUMBER ? /^\d+$/.test(value) : (values?.includes(value) ?? true)
  return isValid ? undefined : (advice ?? `use ${values!.join(' or ')}`)
}

/** The `sslmode` that pg's parameter `ssl` stands for. */
export function modeOfSsl(url: string): string | undefined {
  const ssl = parameterOf(url, 'ssl')
  if (ssl === undefined || ssl === 'no-verify') return ssl
  return ssl === 'true' || ssl === '1' ? 'verify-full' : 'disable'
}

function checkTlsParameters(what: string, url: string): void {
  const has = (name: string): boolean => parameterOf(url, name) !== undefined
  const implied = modeOfSsl(url)
  const mode = parameterOf(url, 'sslmode') ?? implied
  const isOff = mode === 'disable'
  if (implied !== undefined && (implied === 'disable' ? !isOff : /^(disable|allow|prefer)$/.test(mode!)))
    refuseArgument(`ssl and sslmode contradict each other in ${what}`, 'remove ssl')
  const unused = [
    (isOff || mode === 'no-verify') && has('sslrootcert') && 'sslrootcert',
    isOff && has('sslcert') && 'sslcert',
    isOff && settingOf(url, 'sslnegotiation') === 'direct' && 'sslnegotiation',
    isOff && settingOf(url, 'channel_binding') === 'require' && 'channel_binding',
  ].find(Boolean)
  if (unused) refuseArgument(`${unused} has no effect with sslmode=${mode} in ${what}`, 'remove one of them')
  if ((settingOf(url, 'sslcert') === undefined) !== (settingOf(url, 'sslkey') === undefined)) {
    refuseArgument(
      `${what} has only one of sslcert and sslkey`,
      'give both for a client certificate, or sslrootcert for the server’s authority',
    )
  }
}
