/**
 * The accounts and sessions of a small bank, in a directory and on the cluster whose addresses are given:
 * `dure.ts 127.0.0.1:7001 …`
 */
import { randomUUID } from 'node:crypto'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  absent,
  bytesCodec,
  type Cursor,
  cursorFromText,
  type Deleted,
  type Dure,
  DureError,
  type Entry,
  type ErrorCode,
  type FencingToken,
  isNewer,
  jsonCodec,
  type Keyspace,
  type KeyspaceChange,
  type KeyspaceOptions,
  type KeyspaceWatch,
  type KeyspaceWatchOptions,
  type Lease,
  type ListOptions,
  limits,
  type OpenConnection,
  type OpenDirectory,
  type OpenOptions,
  type Outcome,
  open,
  type StandardSchema,
  type ValueCodec,
  type Version,
  type Written,
} from 'dure'

interface Account {
  readonly owner: string
  readonly balance: number
}

/** As zod and others make it. */
const accountSchema: StandardSchema<Account> = {
  '~standard': {
    version: 1,
    vendor: 'a small bank',
    validate: (value) => {
      const { balance } = value as Partial<Account>
      return typeof balance === 'number' && balance >= 0
        ? { value: value as Account }
        : { issues: [{ message: 'must not be negative', path: ['balance'] }] }
    },
  },
}

const accountOptions: KeyspaceOptions<Account> = { consistency: 'strong', codec: jsonCodec(accountSchema) }

const dates: ValueCodec<Date> = {
  encode: (date) => new TextEncoder().encode(date.toISOString()),
  decode: (bytes) => new Date(new TextDecoder().decode(bytes)),
}

/** What a program does about an error. */
function advice(error: unknown): string {
  if (!(error instanceof DureError)) throw error
  const { code, outcome, retryable, retryAfterMs }: DureError = error
  const known: Outcome = outcome
  switch (code) {
    case 'comparison-failed':
      return `read again (${known})`
    case 'aborted':
    case 'closed':
      return `stop (${known})`
    case 'timeout':
    case 'unavailable':
      return `wait ${retryAfterMs ?? 100} ms`
    default:
      return `${code satisfies ErrorCode} (${known}${retryable ? ', again later' : ''})`
  }
}

const attempt = (call: Promise<unknown>): Promise<string> => call.then(() => 'done', advice)

/** Reads, compares and writes until nobody else came between. */
async function transfer(accounts: Keyspace<Account>, from: string, to: string, amount: number) {
  for (;;) {
    const [payer, payee]: readonly Entry<Account>[] = await Promise.all([
      accounts.get(from),
      accounts.get(to),
    ])
    if (!payer?.exists || !payee?.exists) return 'no such account'
    if (payer.value.balance < amount) return 'not enough'
    const result = await accounts.commit(
      {
        comparisons: [
          { key: from, version: payer.version },
          { key: to, version: payee.version },
        ],
        operations: [
          { kind: 'put', key: from, value: { ...payer.value, balance: payer.value.balance - amount } },
          { kind: 'put', key: to, value: { ...payee.value, balance: payee.value.balance + amount } },
        ],
        idempotencyKey: randomUUID(),
      },
      { timeoutMs: 20_000 },
    )
    if (result.committed) return `paid, accounts were there: ${result.existed.join()}`
    if (result.found.length !== 2) throw new Error('one version for each comparison')
  }
}

async function keepAccounts(dure: Dure): Promise<void> {
  const accounts = dure.keyspace<Account>('accounts', accountOptions)
  const { version: first }: Written = await accounts.put(
    'alice',
    { owner: 'Alice', balance: 100 },
    { ifVersion: absent },
  )
  console.log(
    'alice again:',
    await attempt(accounts.put('alice', { owner: 'A', balance: 1 }, { ifVersion: absent })),
  )
  console.log('in debt:', await attempt(accounts.put('carol', { owner: 'Carol', balance: -1 })))
  console.log('called off:', await attempt(accounts.get('alice', { signal: AbortSignal.abort() })))
  console.log('too long a key:', await attempt(accounts.get('k'.repeat(limits.keyBytesMax))))

  const deposit = { owner: 'Bob', balance: 20 }
  const once = await accounts.put('bob', deposit, { idempotencyKey: 'deposit 1', timeoutMs: 20_000 })
  const retried = await accounts.put('bob', deposit, { idempotencyKey: 'deposit 1' })
  console.log('a retry is the same write:', once.version === retried.version)
  console.log('transfer:', await transfer(accounts, 'alice', 'bob', 30))
  console.log('too much:', await transfer(accounts, 'bob', 'alice', 300))
  console.log('to nobody:', await transfer(accounts, 'bob', 'dave', 1))

  const { exists, value, version: current } = await accounts.get('alice')
  console.log('alice:', exists, value, 'newer:', isNewer(current, first))
  const stale = await accounts.commit({
    comparisons: [{ key: 'alice', version: first }],
    operations: [{ kind: 'delete', key: 'alice' }],
  })
  const found: readonly Version[] = stale.committed ? [] : stale.found
  console.log('with an old version:', stale.committed, 'found the current one:', found[0] === current)

  for (const key of ['shop/1', 'shop/2', 'shop/3']) await accounts.put(key, { owner: 'Shop', balance: 0 })
  const pages: readonly ListOptions[] = [
    { prefix: 'shop/', limit: 2 },
    { from: 'b', to: 'shop/3', pageSize: 1, consistency: 'eventual' },
    {},
  ]
  for (const options of pages) {
    const keys: string[] = []
    for await (const { key } of accounts.list(options)) keys.push(key)
    console.log('list:', keys.join(' '))
  }
  const gone: Deleted = await accounts.delete('shop/3')
  const { existed } = await accounts.delete('shop/3', { idempotencyKey: 'close shop 3' })
  console.log('deleted:', gone.existed, 'and again:', existed)
}

/** A copy in memory that follows the keyspace. */
async function follow(dure: Dure, from: Cursor): Promise<string> {
  const config = dure.keyspace<boolean>('config')
  const copy = new Map<string, boolean>()
  const options: KeyspaceWatchOptions = { prefix: 'flags/', from, signal: AbortSignal.timeout(120_000) }
  const watch: KeyspaceWatch<boolean> = config.watch(options)
  await watch.ready
  const apply = (change: KeyspaceChange<boolean>): void => {
    if (change.kind === 'put') copy.set(change.key, change.value)
    else copy.delete(change.key)
  }
  for await (const change of watch) {
    apply(change)
    if (change.key === 'flags/last') break
  }
  console.log('copy:', [...copy].join(' '))
  return String(watch.cursor)
}

async function watchConfig(dure: Dure): Promise<void> {
  const config = dure.keyspace<boolean>('config')
  const from = await dure.cursor({ timeoutMs: 20_000 })
  await config.put('flags/dark', true)
  await config.put('flags/beta', true)
  await config.delete('flags/dark')
  await config.put('other', true)
  await config.put('flags/last', false)
  const stored = await follow(dure, from)

  await config.put('flags/last', true)
  await using rest = config.watch({ range: { from: 'flags/', to: 'flags0' }, from: cursorFromText(stored) })
  for await (const { kind, key } of rest) {
    console.log('since then:', kind, key)
    break
  }
  await rest.close()
}

async function keepSessions(dure: Dure): Promise<void> {
  const sessions = dure.keyspace<string>('sessions')
  await using lease: Lease = await dure.lease({ ttlMs: 10_000 })
  let newest: FencingToken = lease.token
  await sessions.put('alice', 'browser', { lease })
  await sessions.commit({ operations: [{ kind: 'put', key: 'bob', value: 'phone', lease }] })
  const next = await dure.lease({ ttlMs: 5_000, timeoutMs: 20_000 })
  console.log('tokens grow:', next.token > newest, typeof next.id, next.ttlMs, next.signal.aborted)
  newest = next.token
  await next.release()

  await lease.release({ timeoutMs: 20_000 })
  const { reason } = lease.signal
  console.log('released:', lease.signal.aborted, reason instanceof DureError && reason.code)
  console.log('sessions of it:', (await sessions.get('alice')).exists, (await sessions.get('bob')).exists)
  console.log('with a lease that is gone:', await attempt(sessions.put('carol', 'tablet', { lease })))

  const watch = sessions.watch({ prefix: 'short' })
  await watch.ready
  await sessions.put('short', 'gone soon', { ttlMs: limits.ttlMsMin })
  for await (const change of watch) {
    console.log('time to live:', change.kind, change.kind === 'put' ? change.value : '')
    if (change.kind === 'delete') break
  }
}

async function keepOtherForms(dure: Dure): Promise<void> {
  const pictures = dure.keyspace('pictures', { codec: bytesCodec, consistency: 'eventual' })
  await pictures.put('dot', Uint8Array.of(255, 0, 128))
  const dot: Entry<Uint8Array> = await pictures.get('dot', { consistency: 'strong' })
  if (dot.exists) console.log('picture:', [...dot.value])

  const birthdays = dure.keyspace('birthdays', { codec: dates })
  await birthdays.put('alice', new Date(0))
  console.log('born in', (await birthdays.get('alice')).value?.getUTCFullYear())
  console.log('read as something else:', await attempt(dure.keyspace('birthdays').get('alice')))
  console.log('a name that is none:', await attempt((async () => dure.keyspace('No Name'))()))
}

const directory = mkdtempSync(join(tmpdir(), 'dure-bank-'))
const embedded: OpenDirectory = { directory }
const cluster: OpenConnection = { connect: process.argv.slice(2) }
const places: readonly OpenOptions[] = [embedded, cluster]
for (const place of places) {
  const dure = await open(place)
  const { read, durability, idempotentRetries, commit, watch, leases } = dure.store.guarantees
  console.log(`\n${Object.keys(place)}:`, read, durability, idempotentRetries, commit, watch, leases)
  await keepAccounts(dure)
  await watchConfig(dure)
  await keepSessions(dure)
  await keepOtherForms(dure)
  await dure.close({ timeoutMs: 1_000 })
  console.log('after the end:', await attempt(dure.keyspace('accounts').get('alice')))
}
{
  await using again = await open({ directory })
  const { value } = await again.keyspace<Account>('accounts').get('bob')
  console.log('\nopened again, Bob has', value?.balance)
  console.log('opened twice:', await attempt(open({ directory })))
}
rmSync(directory, { recursive: true })
