import { execFile } from 'node:child_process'
import { appendFileSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { openDirectory } from '../../../src/cluster/node/host/open-directory.ts'
import { isLong } from '../../support/size.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const MAIN = join(import.meta.dirname, '../../../src/cli/main.ts')
const ROWS = 1_000_000
/** Less than the rows would take, in any form. */
const HEAP_MIB = 96

test.runIf(isLong)(
  'a million rows are imported and exported with a small heap',
  { timeout: 1_200_000 },
  async ({ onTestFinished }) => {
    const cwd = temporaryDirectory('million')
    onTestFinished(() => rmSync(cwd, { recursive: true }))
    await (await openDirectory(join(cwd, 'store'))).close()
    const table = join(cwd, 'in.csv')
    appendFileSync(table, 'id,name,note\n')
    for (let first = 0; first < ROWS; first += 10_000) {
      const ids = Array.from({ length: 10_000 }, (_, i) => `${first + i}`.padStart(7, '0'))
      appendFileSync(table, ids.map((id) => `${id},user ${id},"${'some text, '.repeat(8)}"\n`).join(''))
    }
    for (const command of [
      'import in.csv --key {id}',
      'export first.jsonl',
      'export out.csv',
      'import first.jsonl --keyspace copy',
      'export second.jsonl --keyspace copy',
    ]) {
      const args = [
        `--max-old-space-size=${HEAP_MIB}`,
        MAIN,
        ...command.split(' '),
        '--directory',
        'store',
        '--json',
      ]
      const { stdout } = await promisify(execFile)(process.execPath, [...args, '--timeout-ms', '60000'], {
        cwd,
      })
      const { records, took_ms } = JSON.parse(stdout)
      expect(records).toBe(ROWS)
      console.log(`${command}: ${took_ms} ms, ${statSync(join(cwd, command.split(' ')[1]!)).size} bytes`)
    }
    expect(readFileSync(join(cwd, 'first.jsonl')).equals(readFileSync(join(cwd, 'second.jsonl')))).toBe(true)
  },
)
