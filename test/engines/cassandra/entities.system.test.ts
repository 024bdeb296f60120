import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import driver, { type types } from 'cassandra-driver'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { CassandraCluster, findCassandra } from '../../../bench/contenders/cassandra/cassandra-cluster.ts'
import type { Features } from '../../../examples/ml/dataset.ts'
import { openFeatureStore } from '../../../examples/ml/on-cassandra.ts'
import { Predictor } from '../../../examples/ml/predictor.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { type CassandraOptions, cassandra } from '../../../src/entries/cassandra.ts'
import { open } from '../../../src/entries/index.ts'
import { testDure } from '../../../src/entries/testing.ts'
import { text, utf8 } from '../../../src/foundation/bytes.ts'
import { prefixRange } from '../../../src/ports/key-value/prefix-range.ts'
import { scanRange } from '../../../src/ports/key-value/scan-range.ts'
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
const TOMBSTONES_MAX = 300
const lastWins = { keyspace: 'last_wins', write: 1, read: 1 }

const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => `${i}`.padStart(3, '0'))
const featuresOf = (users: number, features: number): string[] =>
  numbered(users).flatMap((user) => numbered(features).map((feature) => `${user}/${feature}`))
const keysOf = async (entries: AsyncIterable<{ readonly key: string }>): Promise<string[]> =>
  (await Array.fromAsync(entries)).map(({ key }) => key)

/** Collects the result of each statement until the test ends. `fails` may return an error to throw instead. */
function watchResults(fails?: (text: string, count: number) => Error | undefined): types.ResultSet[] {
  const results: types.ResultSet[] = []
  const { prototype } = driver.Client
  const { execute } = prototype
  vi.spyOn(prototype, 'execute').mockImplementation(async function (this: unknown, ...args: unknown[]) {
    const error = fails?.(args[0] as string, results.length)
    if (error) throw error
    const result: types.ResultSet = await Reflect.apply(execute, this, args)
    results.push(result)
    return result
  })
  return results
}

describe.runIf(jars)('partitionAt on one node of a real Cassandra', { timeout: 300_000 }, () => {
  let directory: string
  let cluster: CassandraCluster
  const engineWith = (options: Partial<CassandraOptions>) =>
    cassandra({ endpoints: cluster.endpoints, copies: 1, partitionAt: '/', ...options })
  const addressOf = (options: object) =>
    `cassandra://${cluster.endpoints}/${Reflect.get(options, 'keyspace')}?copies=1` +
    Object.entries(options)
      .map(([name, value]) => (name === 'keyspace' ? '' : `&${name}=${value}`))
      .join('')
  const dure = (address: string, ...words: string[]) =>
    runInProcess([...words, '--cassandra', address, '--timeout-ms', '60000'])
  async function exported(address: string, name: string) {
    const { stdout, code } = await dure(address, 'export', '--keyspace', name)
    expect(code).toBe(0)
    const lines = stdout.split('\n').filter((line) => line !== '')
    return lines
      .map((line) => JSON.parse(line))
      .map(({ encoding: _, ...entry }) => entry)
      .sort((a, b) => (a.key < b.key ? -1 : 1))
  }

  beforeAll(async () => {
    directory = temporaryDirectory('cassandra')
    const settings = { tombstone_failure_threshold: TOMBSTONES_MAX }
    cluster = await CassandraCluster.start({ jars: jars!, directory, isShortLived: true, nodes: 1, settings })
  }, 500_000)
  afterEach(() => void vi.restoreAllMocks())
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  describe.for([{ keyspace: 'strong' }, lastWins])('%j', (mode) => {
    const address = () => addressOf({ ...mode, partitionAt: '/' })
    async function filled(name: string, keys: readonly string[]) {
      const store = await open({ engine: engineWith(mode) })
      const rows = store.keyspace<string>(name, 'write' in mode ? eventual : {})
      await Promise.all(keys.map((key) => rows.put(key, key, call)))
      return { store, rows, [Symbol.asyncDispose]: () => store.close() }
    }

    test('a list within one entity is one query, and a longer one is paged in order', async () => {
      const long = numbered(150).map((feature) => `long/${feature}`)
      await using table = await filled('lists', [...featuresOf(5, 20), ...long, '001', '0010/a'])
      const list = (options: object) => keysOf(table.rows.list({ ...call, ...options }))
      const results = watchResults()
      expect(await list({ prefix: '001/' })).toEqual(numbered(20).map((feature) => `001/${feature}`))
      expect(results).toHaveLength(1)
      expect(await list({ prefix: 'long/' })).toEqual(long)
      expect(await list({ prefix: 'long/', reverse: true, limit: 100 })).toEqual(long.slice(50).reverse())
      expect(await list({ from: '002/005', to: '002/007' })).toEqual(['002/005', '002/006'])
      expect((await table.rows.get('001', call)).value).toBe('001')
      for (const across of [{}, { prefix: '001' }, { from: '001/' }, { from: '001/', to: '002/' }]) {
        await expect(list(across)).rejects.toMatchObject({
          code: 'unsupported',
          message: expect.stringContaining('pass a prefix that includes the separator'),
        })
      }
    })

    test('dure query reads one entity', async () => {
      await using _table = await filled('queried', featuresOf(3, 2))
      const { stdout } = await dure(address(), 'query', 'queried', '--prefix', '001/', '--json')
      expect(JSON.parse(stdout).entries).toMatchObject([{ key: '001/000' }, { key: '001/001' }])
    })

    test('a keyspace is listed, cleared and deleted, and its neighbours stay', async () => {
      const keys = [...featuresOf(7, 3), 'plain']
      await using table = await filled('clear', keys)
      for (const name of ['clea', 'clear-2', 'delete']) await (await filled(name, keys)).store.close()
      await table.store.clearKeyspace('clear', call)
      expect(await dure(address(), 'keyspace', 'delete', 'delete', '--yes')).toMatchObject({ code: 0 })
      expect(await table.store.deleteKeyspace('delete', call)).toBe(false)
      const { stdout } = await dure(address(), 'keyspace', 'list')
      expect(stdout.match(/^(clea|delete)\S*/gm)).toEqual(['clea', 'clear-2'])
      for (const name of ['clea', 'clear-2']) expect(await exported(address(), name)).toHaveLength(22)
      await table.rows.put('000/000', 'again', call)
      expect(await exported(address(), 'clear')).toEqual([{ key: '000/000', value: 'again' }])
    })

    test('a file is imported, and exported in bounded pages', async () => {
      const file = join(directory, 'features.csv')
      const keys = featuresOf(30, 7)
      writeFileSync(file, ['id', ...keys].join('\n'))
      expect(await dure(address(), 'import', file, '--key', '{id}', '--keyspace', 'imported')).toMatchObject({
        code: 0,
      })
      const results = watchResults()
      expect((await exported(address(), 'imported')).map(({ key }) => key)).toEqual(keys)
      expect(Math.max(...results.map(({ rowLength = 0 }) => rowLength))).toBeLessThanOrEqual(64)
    })

    test('keyspace copy moves keys and TTLs to buckets and back, resumes, and refuses a foreign key', async () => {
      await using table = await filled('moved', [...featuresOf(10, 3), 'plain'])
      await table.rows.put('ttl/1', 'soon', { ...call, ttlMs: 3_600_000 })
      const buckets = addressOf({ ...lastWins, keyspace: `${mode.keyspace}_buckets`, buckets: 2 })
      const back = () => dure(buckets, 'keyspace', 'copy', 'moved', 'back', '--to', address())
      const matches = 'has 32 keys; count and checksum match'
      expect((await dure(address(), 'keyspace', 'copy', 'moved', '--to', buckets)).stderr).toContain(matches)
      expect((await back()).stderr).toContain(matches)
      await dure(address(), 'delete', '003/001', '--keyspace', 'back')
      expect((await back()).stderr).toContain('of which 30 were there already')
      expect((await dure(address(), 'keyspace', 'copy', 'back', 'within')).stderr).toContain(matches)
      expect(await exported(address(), 'within')).toEqual([
        ...[...featuresOf(10, 3), 'plain'].map((key) => ({ key, value: key })),
        { key: 'ttl/1', value: 'soon', ttl_ms: expect.toSatisfy((ms) => ms > 3_000_000) },
      ])
      await dure(address(), 'keyspace', 'copy', 'back', 'permanent', '--drop-ttls')
      expect((await exported(address(), 'permanent')).at(-1)).toEqual({ key: 'ttl/1', value: 'soon' })
      await dure(address(), 'put', 'foreign/1', '1', '--keyspace', 'back')
      expect((await back()).stderr).toContain('its key "foreign/1" is not a copy')
    })
  })

  test('a scan passes more tombstones than Cassandra allows in one page, unless one entity has them', async () => {
    await using store = await engineWith({ ...lastWins, keyspace: 'graves' }).open()
    const scanned = async () =>
      (await Array.fromAsync(scanRange(store, prefixRange(utf8('')), call)))
        .map(({ key }) => text(key))
        .sort()
    const live = numbered(200).map((feature) => `live/${feature}`)
    await Promise.all(live.map((key) => store.put(utf8(key), utf8(key), call)))
    await Promise.all(featuresOf(100, 10).map((key) => store.delete(utf8(key), call)))
    expect(await scanned()).toEqual(live)

    await Promise.all(numbered(TOMBSTONES_MAX + 1).map((key) => store.delete(utf8(`dead/${key}`), call)))
    await expect(scanned()).rejects.toThrow('tombstone_failure_threshold')
    await store.eraseRange!(prefixRange(utf8('dead/')), call)
    expect(await scanned()).toEqual(live)
  })

  test('an entity with too many tombstones spares other keyspaces, and its own is listed and deleted', async () => {
    const options = { ...lastWins, keyspace: 'dead_entity', partitionAt: '-' }
    const address = addressOf(options)
    await using store = await open({ engine: engineWith(options) })
    const rows = (name: string) => store.keyspace<string>(name, eventual)
    for (const name of ['a', 'old', 'z']) await rows(name).put('kim-age', '1', call)
    await Promise.all(numbered(TOMBSTONES_MAX + 1).map((key) => rows('e-1').delete(`é-${key}`, call)))
    await rows('e-1').put('é-hidden', '1', call)

    expect(await exported(address, 'z')).toEqual([{ key: 'kim-age', value: '1' }])
    expect(await store.deleteKeyspace('old', call)).toBe(true)
    expect((await dure(address, 'keyspace', 'list')).stdout.match(/^[a-z]\S*/gm)).toEqual(['a', 'e-1', 'z'])
    expect((await dure(address, 'export', '--keyspace', 'e-1')).stderr).toMatch(/keyspace\s+e-1/)
    expect(await store.deleteKeyspace('e-1', call)).toBe(true)
    expect((await rows('e-1').get('é-hidden', call)).exists).toBe(false)
  })

  test('a scan that fails in the middle of an entity continues with each row once', async () => {
    await using store = await engineWith({ ...lastWins, keyspace: 'resumed' }).open()
    const keys = featuresOf(10, 10)
    await Promise.all(keys.map((key) => store.put(utf8(key), utf8(key), call)))
    let failures = 2
    watchResults((statement, count) =>
      count >= 3 && statement.includes('token(') && failures-- > 0
        ? new driver.errors.ResponseError(driver.types.responseErrorCodes.readFailure, 'aborted')
        : undefined,
    )
    const rows = await Array.fromAsync(scanRange(store, prefixRange(utf8('')), { ...call, pageSize: 7 }))
    expect(rows.map(({ key }) => text(key)).sort()).toEqual(keys)
  })

  test('eraseRange deletes only the part of an entity that is in the range', async () => {
    await using store = await engineWith({ ...lastWins, keyspace: 'erased' }).open()
    await Promise.all(featuresOf(3, 2).map((key) => store.put(utf8(key), utf8(key), call)))
    await store.eraseRange!({ from: utf8('000/001'), to: utf8('002/001') }, call)
    const rows = await Array.fromAsync(scanRange(store, prefixRange(utf8('')), call))
    expect(rows.map(({ key }) => text(key)).sort()).toEqual(['000/000', '002/001'])
  })

  test.for([
    { keyspace: 'mixed_entities', partitionAt: '/' },
    { keyspace: 'mixed_buckets', buckets: 1 },
  ])('a response stays small when large values follow small ones: %j', async (layout) => {
    const engine = cassandra({ endpoints: cluster.endpoints, copies: 1, ...lastWins, ...layout })
    await using store = await open({ engine })
    const rows = store.keyspace<string>('mixed', eventual)
    await Promise.all(numbered(300).map((i) => rows.put(`ann/clicks/${i}`, i, call)))
    for (const i of numbered(200)) await rows.put(`ann/embedding/${i}`, 'x'.repeat(50_000), call)
    const results = watchResults()
    expect(await keysOf(rows.list({ ...call, prefix: 'ann/' }))).toHaveLength(500)
    const largeCounts = results.map(({ rows }) => rows.filter(({ value }) => value?.length > 50_000).length)
    expect(Math.max(...largeCounts)).toBeLessThanOrEqual(64)
    // A page is sized by the mean of the one before it, so only the mixed page and its successor are too large.
    expect(largeCounts.filter((count) => count > 2).length).toBeLessThanOrEqual(2)
  })

  test('the machine learning example gives each customer a partition', async () => {
    await using store = await openFeatureStore(cluster.endpoints)
    await using others = await testDure()
    const features = store.keyspace<Features>('features', eventual)
    await features.put('ann/spending', [1], call)
    const predictor = await Predictor.open(others, features)
    await predictor.putFeatures(['ann', 'anna'].map((id) => ({ id, features: [1, 0, 1] })))
    const results = watchResults()
    expect(await keysOf(features.list({ ...call, prefix: 'ann/' }))).toEqual(['ann/churn', 'ann/spending'])
    expect(results).toHaveLength(1)
  })

  test('the printed schema fits, and a table is refused with another layout', async () => {
    const address = (options: object) => addressOf({ keyspace: 'printed', ...options })
    const { stdout } = await dure(address({ partitionAt: "'" }), 'migrate', '--sql')
    const admin = new driver.Client({ contactPoints: [...cluster.endpoints], localDataCenter: 'datacenter1' })
    try {
      for (const statement of stdout.trim().split('\n\n'))
        await admin.execute(statement, [], { readTimeout: call.timeoutMs })
    } finally {
      await admin.shutdown()
    }
    expect((await dure(address({ partitionAt: "'" }), 'migrate')).stderr).toContain('fits the options')
    for (const other of [{}, { partitionAt: '/' }, { partitionAt: "'", write: 1 }])
      expect((await dure(address(other), 'migrate')).stderr).toContain('was created as "dure 1: partitionAt')
    await dure(addressOf({ keyspace: 'bucketed' }), 'migrate')
    expect((await dure(addressOf({ keyspace: 'bucketed', partitionAt: '/' }), 'migrate')).stderr).toContain(
      'was created as "dure 1: 256 buckets, strong"',
    )
  })
})
