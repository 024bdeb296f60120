import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import driver, { type QueryOptions, type types } from 'cassandra-driver'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { CassandraCluster, findCassandra } from '../../../bench/contenders/cassandra/cassandra-cluster.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type CassandraOptions, cassandra } from '../../../src/entries/cassandra.ts'
import { absent, open } from '../../../src/entries/index.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const jars = findCassandra()
hasPrerequisite({
  name: 'Cassandra',
  isPresent: jars !== undefined,
  remedy: 'npm run test:long -- cassandra installs it',
})
const call = { timeoutMs: 60_000 }
const eventual = { consistency: 'eventual' } as const
const lastWins = { keyspace: 'last_wins', write: 1, read: 1 }
const { consistencies, responseErrorCodes } = driver.types
/** Each deleted key leaves one tombstone. */
const TOMBSTONES_MAX = 300
const TOMBSTONES_WARNED = 100

const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`.padStart(4, '0'))
const keysOf = async (entries: AsyncIterable<{ readonly key: string }>): Promise<string[]> =>
  (await Array.fromAsync(entries)).map(({ key }) => key)

type Send = () => Promise<types.ResultSet>

/** Lets `around` observe or replace each prepared statement until the test ends. */
function intercept(around: (send: Send, text: string, options: QueryOptions) => ReturnType<Send>): void {
  const { prototype } = driver.Client
  const { execute } = prototype
  vi.spyOn(prototype, 'execute').mockImplementation(function (this: unknown, ...args: unknown[]) {
    const [text, , options] = args as [string, unknown, QueryOptions | undefined]
    const send = () => Reflect.apply(execute, this, args)
    return options?.prepare ? around(send, text, options) : send()
  })
}

describe.runIf(jars)('operating on one node of a real Cassandra', { timeout: 300_000 }, () => {
  let directory: string
  let cluster: CassandraCluster
  let admin: InstanceType<typeof driver.Client>
  const client = (options: Partial<CassandraOptions> = {}) =>
    open({ engine: cassandra({ endpoints: cluster.endpoints, copies: 1, buckets: 1, ...options }) })
  async function putWith(options: Partial<CassandraOptions>): Promise<void> {
    await using dure = await client(options)
    await dure.keyspace('rows', eventual).put('key', 1, call)
  }
  const addressOf = (keyspace: string, query = 'buckets=1') =>
    `cassandra://${cluster.endpoints}/${keyspace}?copies=1&${query}`
  const dure = (...words: string[]) => runInProcess([...words, '--timeout-ms', '60000'])

  beforeAll(async () => {
    directory = temporaryDirectory('cassandra')
    const settings = {
      tombstone_warn_threshold: TOMBSTONES_WARNED,
      tombstone_failure_threshold: TOMBSTONES_MAX,
    }
    cluster = await CassandraCluster.start({ jars: jars!, directory, isShortLived: true, nodes: 1, settings })
    admin = new driver.Client({ contactPoints: [...cluster.endpoints], localDataCenter: 'datacenter1' })
  }, 500_000)
  afterEach(() => void vi.restoreAllMocks())
  afterAll(async () => {
    await admin?.shutdown()
    await cluster?.[Symbol.asyncDispose]()
  })

  test('concurrent reads of one key share requests, and see the write that came before them', async () => {
    await using store = await client()
    const rows = store.keyspace<number>('popular')
    await rows.put('site', 0, call)
    let reads = 0
    intercept((send, _text, { consistency }) => {
      if (consistency === consistencies.serial) reads++
      return send()
    })
    await Promise.all(numbered(200).map(() => rows.get('site', call)))
    expect(reads).toBeLessThanOrEqual(2)

    let written = 0
    const reader = async () => {
      while (written < 20) {
        const before = written
        expect((await rows.get('site', call)).value).toBeGreaterThanOrEqual(before)
      }
    }
    const writer = async () => {
      for (; written < 20; written++) await rows.put('site', written + 1, call)
    }
    await Promise.all([writer(), ...numbered(16).map(reader)])
  })

  test('a write that is aborted while it waits for its bucket has failed, and is never sent', async () => {
    await using store = await client()
    const rows = store.keyspace('waiting')
    await rows.get('first', call)
    const aborting = new AbortController()
    const isAborted = once(aborting.signal, 'abort')
    intercept(async (send, _text, { consistency }) => {
      if (consistency === consistencies.serial) await isAborted
      const result = await send()
      // The write joins the queue as soon as its QUORUM read returns.
      if (consistency === consistencies.quorum) setImmediate(() => aborting.abort())
      return result
    })
    const ahead = numbered(60).map((key) => rows.get(key, call))
    await expect(rows.put('key', 1, { ...call, signal: aborting.signal })).rejects.toMatchObject({
      code: 'aborted',
      outcome: 'failed',
    })
    await Promise.all(ahead)
    expect((await rows.get('key', call)).exists).toBe(false)
  })

  test.for([{}, { ...lastWins, keyspace: 'cleared', buckets: 40 }])(
    'a keyspace is cleared and deleted, and its neighbours stay: %j',
    async (options) => {
      await using store = await client(options)
      const names = ['clea', 'clear', 'clear-2', 'delete']
      for (const name of names)
        await Promise.all(numbered(20).map((key) => store.keyspace(name, eventual).put(key, 1, call)))
      await store.clearKeyspace('clear', call)
      expect(await store.deleteKeyspace('delete', call)).toBe(true)
      const left = await Promise.all(names.map((name) => keysOf(store.keyspace(name, eventual).list(call))))
      expect(left.map(({ length }) => length)).toEqual([20, 0, 20, 0])
      await store.keyspace('clear', eventual).put('0000', 2, call)
      expect(await keysOf(store.keyspace('clear', eventual).list(call))).toEqual(['0000'])
    },
  )

  test('a list over too many tombstones names them, and both remedies work', async () => {
    await using store = await client(lastWins)
    const rows = store.keyspace('graves', eventual)
    await Promise.all(numbered(TOMBSTONES_MAX + 1).map((key) => rows.delete(key, call)))
    await rows.put('live', 1, call)
    await expect(keysOf(rows.list(call))).rejects.toMatchObject({
      code: 'invalid',
      retryable: false,
      message: expect.stringContaining('tombstone_failure_threshold'),
    })
    expect(await keysOf(rows.list({ ...call, prefix: 'l' }))).toEqual(['live'])
    const address = addressOf(lastWins.keyspace, 'buckets=1&write=1&read=1')
    expect(await dure('keyspace', 'clear', 'graves', '--yes', '--cassandra', address)).toMatchObject({
      code: 0,
    })
    expect(await keysOf(rows.list(call))).toEqual([])
  })

  /** Opens a store whose warnings are collected. */
  async function loggingClient(options: Partial<CassandraOptions>) {
    const warnings: Record<string, unknown>[] = []
    const collect = (fields: object, message: string) => void warnings.push({ ...fields, message })
    const engine = cassandra({ endpoints: cluster.endpoints, copies: 1, buckets: 1, ...options })
    return { warnings, store: await open({ engine, logger: { warn: collect, error: collect } }) }
  }

  test("Cassandra's tombstone warning is logged once, with the keyspace and the remedy", async () => {
    const { warnings, store } = await loggingClient({ ...lastWins, keyspace: 'warned' })
    await using _ = store
    const rows = store.keyspace('sessions', eventual)
    await rows.put('live', 1, call)
    await keysOf(rows.list(call))
    expect(warnings).toEqual([])
    await Promise.all(numbered(TOMBSTONES_WARNED + 1).map((key) => rows.delete(key, call)))
    for (const _ of [1, 2]) expect(await keysOf(rows.list(call))).toEqual(['live'])
    expect(warnings).toMatchObject([
      {
        event: 'too-many-tombstones',
        keyspace: 'sessions',
        message: expect.stringMatching(/101 tombstone.*gc_grace_seconds/),
      },
    ])
  })

  test('a large bucket is announced', async () => {
    const options = { ...lastWins, keyspace: 'large' }
    await putWith(options)
    // The late timestamp keeps the row when the node refreshes its estimates.
    await admin.execute(
      `insert into system.size_estimates (keyspace_name, table_name, range_start, range_end, mean_partition_size)
      values ('large', 'items', '1', '2', 250000000) using timestamp ${2 ** 53}`,
    )
    const { warnings, store } = await loggingClient(options)
    await using _ = store
    for (const key of ['a', 'b']) await store.keyspace('rows', eventual).get(key, call)
    await expect
      .poll(() => warnings, { timeout: call.timeoutMs })
      .toMatchObject([{ event: 'bucket-too-large', message: expect.stringMatching(/250 MB.*partitionAt/) }])
  })

  test('keyspaces that have too many expired keys to be scanned are listed and deleted', async () => {
    await using store = await client({ ...lastWins, keyspace: 'expired' })
    for (const name of ['a', 'se', 'ses-1', 'users']) await store.keyspace(name, eventual).put('kim', 1, call)
    // Neither `old-1` nor `old-2` is over the limit, but a scan that passes both is.
    const expiring = { 'old-1': 100, 'old-2': 100, ses: 151, sessions: 151 }
    for (const [name, count] of Object.entries(expiring)) {
      const rows = store.keyspace(name, eventual)
      await Promise.all(numbered(count).map((key) => rows.put(key, 1, { ...call, ttlMs: 100 })))
    }
    const last = store.keyspace('sessions', eventual)
    await last.put('last', 1, { ...call, ttlMs: 100 })
    await expect
      .poll(async () => (await last.get('last', call)).exists, { timeout: call.timeoutMs })
      .toBe(false)
    const address = addressOf('expired', 'buckets=1&write=1&read=1')
    const listed = async () =>
      (await dure('keyspace', 'list', '--json', '--cassandra', address)).stdout.match(/(?<="name":")[^"]+/g)

    expect(await listed()).toEqual(['a', 'se', 'ses', 'ses-1', 'sessions', 'users'])
    expect(await store.deleteKeyspace('sessions', call)).toBe(true)
    expect(await dure('keyspace', 'delete', 'ses', '--yes', '--cassandra', address)).toMatchObject({
      code: 0,
    })
    expect(await listed()).toEqual(['a', 'se', 'ses-1', 'users'])
  })

  test.for([false, true])(
    'pages shrink when large values follow small ones (reverse: %s)',
    async (reverse) => {
      await using store = await client({ ...lastWins, keyspace: 'mixed' })
      const rows = store.keyspace<string>('rows', eventual)
      const keys = numbered(700)
      const isLarge = (i: number) => i >= 300 && i < 400
      await Promise.all(keys.map((key, i) => rows.put(key, isLarge(i) ? 'x'.repeat(70_000) : '', call)))
      const largeValues: number[] = []
      intercept(async (send) => {
        const result = await send()
        largeValues.push(result.rows.filter(({ value }) => value?.length > 70_000).length)
        return result
      })
      expect(await keysOf(rows.list({ ...call, reverse }))).toEqual(reverse ? keys.toReversed() : keys)
      expect(Math.max(...largeValues)).toBeLessThanOrEqual(64)
      // Only the page that meets the first large value, and the one that is sized by it, have more than two.
      expect(largeValues.filter((count) => count > 2)).toHaveLength(2)
    },
  )

  describe('a table with default_time_to_live', () => {
    const DEFAULT_SECONDS = 10_000
    const ofKey = (key: string) =>
      `where bucket = 0 and key = 0x${Buffer.from(`rows\0${key}`).toString('hex')}`
    beforeAll(async () => {
      await putWith({ keyspace: 'expiring' })
      await admin.execute(`alter table expiring.items with default_time_to_live = ${DEFAULT_SECONDS}`, [], {
        readTimeout: call.timeoutMs,
      })
    }, 120_000)

    test('keeps a version as long as its value, and still removes the rows of keys that are gone', async () => {
      await using store = await client({ keyspace: 'expiring' })
      const rows = store.keyspace('rows')
      for (const key of ['kept', 'deleted']) await rows.put(key, 1, call)
      await rows.delete('deleted', call)
      await rows.put('short', 1, { ...call, ttlMs: 5_000_000 })
      await rows.put('long', 1, { ...call, ttlMs: 50_000_000 })
      const ttlsOf = async (key: string) => {
        const text = `select ttl(value) as value, ttl(version) as version from expiring.items ${ofKey(key)}`
        return (await admin.execute(text)).first()
      }
      const near = (seconds: number) => expect.closeTo(seconds, -3)
      expect(await ttlsOf('kept')).toMatchObject({ value: null, version: null })
      expect(await ttlsOf('deleted')).toMatchObject({ version: near(DEFAULT_SECONDS) })
      expect(await ttlsOf('short')).toMatchObject({ value: near(5_000), version: near(DEFAULT_SECONDS) })
      expect(await ttlsOf('long')).toMatchObject({ value: near(50_000), version: near(50_000) })
    })

    test('a value whose version has expired can be compared, written and deleted', async () => {
      await using store = await client({ keyspace: 'expiring' })
      const rows = store.keyspace('rows')
      for (const key of ['a', 'b', 'c']) {
        await rows.put(key, 'old', call)
        await admin.execute(`delete version, writers from expiring.items ${ofKey(key)} if exists`)
      }
      await expect(rows.put('a', 'new', { ...call, ifVersion: absent })).rejects.toMatchObject({
        code: 'comparison-failed',
      })
      const { version } = await rows.get('a', call)
      expect(await Array.fromAsync(rows.list({ ...call, prefix: 'a' }))).toMatchObject([{ version }])
      await rows.put('a', 'new', { ...call, ifVersion: version })
      await rows.put('b', 'new', call)
      await rows.delete('c', call)
      const found = await Promise.all(['a', 'b', 'c'].map((key) => rows.get(key, call)))
      expect(found.map(({ value }) => value)).toEqual(['new', 'new', undefined])
    })
  })

  test('read failures that also hit single keys are retried, and not blamed on tombstones', async () => {
    await using store = await client(lastWins)
    const rows = store.keyspace('failing', eventual)
    await rows.put('key', 1, call)
    let failures = 4
    intercept(async (send) => {
      if (failures-- > 0)
        throw new driver.errors.ResponseError(responseErrorCodes.readFailure, 'a replica failed')
      return send()
    })
    expect(await keysOf(rows.list(call))).toEqual(['key'])
  })

  test.for([false, true])('a short list fetches few values (reverse: %s)', async (reverse) => {
    await using store = await client({ ...lastWins, keyspace: 'wide', buckets: 100 })
    const rows = store.keyspace<string>('rows', eventual)
    const keys = numbered(400)
    await Promise.all(keys.map((key) => rows.put(key, key, call)))
    let values = 0
    intercept(async (send) => {
      const result = await send()
      values += result.rows.filter(({ value }) => Buffer.isBuffer(value)).length
      return result
    })
    const expected = (reverse ? keys.toReversed() : keys).map((key) => ({ key, value: key }))
    expect(await Array.fromAsync(rows.list({ ...call, reverse, limit: 10 }))).toMatchObject(
      expected.slice(0, 10),
    )
    expect(values).toBeLessThanOrEqual(30)
    expect(await Array.fromAsync(rows.list({ ...call, reverse }))).toMatchObject(expected)
  })

  test('a client opens a keyspace whose replication factor was raised, but not one with too few replicas', async () => {
    const options = { ...lastWins, keyspace: 'raised', copies: 2 }
    await putWith(options)
    await admin.execute(
      "alter keyspace raised with replication = { 'class': 'NetworkTopologyStrategy', 'datacenter1': 3 }",
    )
    await putWith(options)
    await expect(putWith({ ...options, copies: 4 })).rejects.toThrow('pass copies: 3')
    await expect(putWith({ ...options, copies: 1 })).rejects.toThrow('lower the replication factor')
  })

  test('with localQuorum every level is local, and a client without it cannot use a strong table', async () => {
    const levels = new Set<number | undefined>()
    intercept((send, _text, { consistency, serialConsistency }) => {
      levels.add(consistency).add(serialConsistency)
      return send()
    })
    await using store = await client({ keyspace: 'nearby', localQuorum: true })
    const rows = store.keyspace('rows')
    await rows.put('key', 1, call)
    for (const options of [call, { ...call, ...eventual }])
      expect((await rows.get('key', options)).value).toBe(1)
    expect(levels).toEqual(
      new Set([consistencies.localQuorum, consistencies.localSerial, consistencies.localOne]),
    )
    await expect(putWith({ keyspace: 'nearby' })).rejects.toThrow(
      '"dure 1: 1 buckets, strong in datacenter1"',
    )
    for (const localQuorum of [false, true]) await putWith({ ...lastWins, localQuorum })
  })

  test('several first clients create the schema together', async () => {
    await Promise.all(numbered(6).map(() => putWith({ ...lastWins, keyspace: 'together' })))
  })

  test('a node that does not know the table yet is waited for, but a dropped table is reported', async () => {
    let refusals = 2
    intercept(async (send) => {
      if (refusals-- > 0)
        throw new driver.errors.ResponseError(responseErrorCodes.invalid, 'table items does not exist')
      return send()
    })
    await using store = await client({ keyspace: 'dropped' })
    await store.keyspace('rows').put('key', 1, call)
    await admin.execute('drop keyspace dropped', [], { readTimeout: call.timeoutMs })
    await expect(store.keyspace('rows').get('key', call)).rejects.toThrow('does not exist any more')
    // Unlike the read above, this statement was never prepared.
    await expect(keysOf(store.keyspace('rows').list(call))).rejects.toThrow('does not exist any more')
  })

  test('the printed schema is the one that a client expects', async () => {
    const address = addressOf('printed')
    const { stdout } = await dure('migrate', '--sql', '--cassandra', address)
    for (const statement of stdout.trim().split('\n\n'))
      await admin.execute(statement, [], { readTimeout: call.timeoutMs })
    expect((await dure('migrate', '--cassandra', address)).stderr).toContain('fits the options')
    expect((await dure('migrate', '--cassandra', addressOf('printed', 'buckets=2'))).stderr).toContain(
      'was created as',
    )
  })

  describe.for([
    ['dure', 'buckets=1'],
    [lastWins.keyspace, 'buckets=1&write=1&read=1'],
  ] as const)('the command line on %s', ([keyspace, query]) => {
    const onCassandra = (...words: string[]) => dure(...words, '--cassandra', addressOf(keyspace, query))
    const exported = async (name: string) =>
      (await onCassandra('export', '--keyspace', name)).stdout
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line))

    test('imports a file, and exports it again', async () => {
      const file = join(directory, 'users.csv')
      writeFileSync(file, ['id,name', ...numbered(100).map((id) => `${id},old`), '0000,new'].join('\n'))
      expect(
        await onCassandra('import', file, '--key', '{id}', '--keyspace', 'users', '--keep-last'),
      ).toMatchObject({
        code: 0,
      })
      expect(await exported('users')).toMatchObject(
        numbered(100).map((key) => ({ key, value: { id: key, name: key === '0000' ? 'new' : 'old' } })),
      )
      expect((await onCassandra('export', '--keyspace', 'users')).stderr).toContain('not a snapshot')
      expect((await onCassandra('keyspace', 'list')).stdout).toMatch(
        /users .*(cover one key|last write wins)/,
      )
    })

    test('copies a keyspace in from another store with its TTLs, resumes, and copies within Cassandra', async () => {
      const source = join(directory, `source-${keyspace}`)
      {
        await using store = await open({ directory: source })
        const carts = store.keyspace('carts')
        await Promise.all(numbered(50).map((key) => carts.put(key, key, call)))
        await carts.put('expiring', 1, { ...call, ttlMs: 3_600_000 })
      }
      const copy = () =>
        dure('keyspace', 'copy', 'carts', '--directory', source, '--to', addressOf(keyspace, query))
      expect((await copy()).stderr).toContain('carts has 51 keys; count and checksum match')
      await onCassandra('delete', '0007', '--keyspace', 'carts')
      expect((await copy()).stderr).toContain('of which 49 were there already')

      expect(await onCassandra('keyspace', 'copy', 'carts', 'carts-2')).toMatchObject({ code: 0 })
      expect(await exported('carts-2')).toMatchObject([
        ...numbered(50).map((key) => ({ key, value: key })),
        { key: 'expiring', ttl_ms: expect.any(Number) },
      ])

      await onCassandra('put', 'foreign', '1', '--keyspace', 'carts')
      expect((await copy()).stderr).toContain('dure keyspace clear carts --cassandra')
    })
  })
})
