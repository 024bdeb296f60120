import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { requireMariadb } from './mariadb-server.ts'
import { requirePostgres } from './postgres-server.ts'

const main = join(import.meta.dirname, '../../examples/sql/main.ts')

test.runIf(requirePostgres())(
  'in the SQL example, customers miss their own orders only with plain replica reads',
  async () => {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [main])
    expect(stdout).toMatch(/\n {3}([1-9]\d*) of them ask: "Where is my order\?"\n/)
    expect(stdout.match(/ 0 of 300 ask\./g)).toHaveLength(4)
    expect(stdout).toContain(
      ', 0 on c.\n   Sold: 150 × rice for 1350, 300 × tea for 1200, 150 × kimchi for 900.',
    )
    expect(Number(stdout.match(/answered (\d+) of 300 reads/)?.[1])).toBeGreaterThan(0)
    expect(stdout).toMatch(/replica .* on 2 .*\n.* primary .* on 2 /)
    expect(stderr).toBe('')
  },
)

test.runIf(requireMariadb())(
  'the example shows the shards on MariaDB, too',
  { timeout: 300_000 },
  async () => {
    const { stdout, stderr } = await promisify(execFile)(process.execPath, [main, '--mariadb'])
    expect(stdout.match(/ 0 of 300 ask\./g)).toHaveLength(4)
    expect(stdout).toContain(
      ', 0 on c.\n   Sold: 150 × rice for 1350, 300 × tea for 1200, 150 × kimchi for 900.',
    )
    expect(stderr).toBe('')
  },
)
