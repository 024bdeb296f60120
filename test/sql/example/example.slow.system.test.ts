import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { en } from '../../../examples/sql/text-en.ts'
import { requirePostgres } from '../../support/servers/postgres-server.ts'
import { catchUp, tested } from '../../support/servers/tested-server.ts'

const main = join(import.meta.dirname, '../../../examples/sql/main.ts')
const ALL_FOUND = 'All 300 customers saw the order that they had just placed.'

/** The text of each part by its number, on one line and without the rules of its tables. */
type Parts = readonly string[]

async function runExample(args: readonly string[]): Promise<Parts> {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main, '--language', 'en', ...args])
  expect(stderr).toBe('')
  expect(stdout.split('\n').filter((line) => line.length > 100)).toEqual([])
  const parts = stdout.split(/^\d\. /m).map((part) => part.replaceAll(/\s(-+\s|\s)*/g, ' '))
  expect(parts).toHaveLength(10)
  expect(parts.filter((part) => part.includes(en.unexpected))).toEqual([])
  return parts
}

function expectFaults(parts: Parts): void {
  expect(parts[1]).toContain('The primary confirmed it, and a replica listed 0 orders for him.')
  expect(parts[3]).toContain('The plain read succeeded and listed 0 orders.')
  expect(parts[3]).toContain('The session read failed with HTTP status 503.')
  expect(parts[3]).toContain("Both reads now list Ann's order.")
  expect(parts[4]).toContain(`${ALL_FOUND} The new primary has every confirmed order exactly once.`)
}

function expectShardedOrders(parts: Parts): void {
  expect(parts[5]).toContain(ALL_FOUND)
  expect(parts[6]).toContain(ALL_FOUND)
  expect(parts[6]).toMatch(/ a \d+ [1-9]\d* 0 \d+ \d+ b \d+ [1-9]\d* 0 \d+ \d+ c 0 0 [1-9]\d+ /)
  expect(parts[6]).toContain('rice 150 1350 tea 300 1200 kimchi 150 900')
}

function expectProductSystem(parts: Parts): void {
  expect(parts[7]).toContain('x 4 desserts, gifts y 3 beverages z 5 books, ceramics')
  expect(parts[8]).toContain('{"type":"product-added","category":"beverages","name":"citron tea","price":7}')
  expect(parts[8]).toContain('After the commit 1 0 After the relay 0 1')
  expect(parts[9]).toMatch(
    /asked 1 of 3 shards \(z\).* Shard teacup ceramics 9 z rice bowl ceramics 14 z teapot ceramics 38 z The search/,
  )
  expect(parts[9]).toContain('The search asked 3 of 3 shards (x, y and z)')
  expect(parts[9]).toContain(
    'Shard barley tea beverages 4 y tea biscuit desserts 6 x citron tea beverages 7 y teacup ceramics 9 z green tea beverages 12 y In both',
  )
}

if (!tested.isMysql)
  test.runIf(requirePostgres())(
    'the SQL example shows each of its lessons on PostgreSQL',
    { timeout: 300_000 },
    async () => {
      const parts = await runExample([])
      const sawStaleReads = /Result [1-9]\d* of 300 customers did not see/.test(parts[1]!)
      expect(parts[1]).toContain(sawStaleReads ? en.parts.lag.why : en.parts.lag.noLag)
      expect(parts[2]).toContain(ALL_FOUND)
      expect(parts[2]).toMatch(/Replicas served [1-9]\d* of the 300 reads/)
      expectFaults(parts)
      expect(parts[4]).toMatch(/ replica \S+ on 2 .* primary \S+ on 2 /)
      expectShardedOrders(parts)
      expectProductSystem(parts)
    },
  )

test.runIf(tested.isInstalled())(
  `the SQL example also runs on ${tested.name}`,
  { timeout: 300_000 },
  async () => {
    await using given = tested.isMysql ? await tested.start({ replicas: 1 }) : undefined
    if (given) {
      await given.query('1', "grant all on `dure_example_%`.* to app@'127.0.0.1'")
      await catchUp(given, ['2'])
    }
    const parts = await runExample(given?.urls ?? ['--mariadb'])
    expect(parts[2]).toContain(ALL_FOUND)
    if (given) {
      for (const part of [3, 4]) expect(parts[part]).toContain(en.skipped)
      expect(await given.query('1', "show databases like 'dure%'")).toEqual([])
    } else expectFaults(parts)
    expectShardedOrders(parts)
    expectProductSystem(parts)
  },
)
