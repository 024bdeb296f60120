import { randomBytes } from 'node:crypto'
import { readdirSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../../../test/support/temporary-directory.ts'
import { Dure } from '../../../../app/dure.ts'
import { utf8 } from '../../../../foundation/bytes.ts'
import { openDirectory } from '../../host/open-directory.ts'

const [KEYS, VALUE_BYTES] = [100, 40_000]

const sizeOf = (directory: string): number =>
  readdirSync(directory).reduce((sum, name) => sum + statSync(join(directory, name)).size, 0)

test.concurrent.for([
  ['ordinary', undefined],
  ['split', { split: 'ring', partitions: 2 }],
  ['primary', { copy: 'primary', copies: 1 }],
  ['leaderless', { copies: 1 }],
] as const)(
  'the space of a deleted %s keyspace is used again',
  { timeout: 120_000 },
  async ([, options], { onTestFinished }) => {
    const directory = temporaryDirectory('removal')
    onTestFinished(() => rmSync(directory, { recursive: true }))
    // Opens the store, calls `run`, and closes the store, which flushes its tables. Returns the tables' size on disk.
    const session = async (run: (dure: Dure) => Promise<unknown>): Promise<number> => {
      const dure = new Dure(await openDirectory(directory))
      await run(dure).finally(() => dure.close())
      return sizeOf(join(directory, 'tables'))
    }
    const call = { timeoutMs: 60_000 }
    const fill = (name: string) =>
      session(async (dure) => {
        if (options !== undefined) await dure.createKeyspace(name, options, call)
        const put = (i: number) => dure.store.put(utf8(`${name}\0${i}`), randomBytes(VALUE_BYTES), call)
        await Promise.all(Array.from({ length: KEYS }, (_, i) => put(i)))
      })
    const first = await fill('first')
    expect(first).toBeGreaterThan(KEYS * VALUE_BYTES)
    await session((dure) => dure.deleteKeyspace('first', call))
    // Make one more commit, because LMDB reuses freed pages only after that. A running node would do so within seconds.
    await session((dure) => dure.store.put(utf8('other\0key'), utf8('1'), call))
    const second = await fill('second')
    expect(second).toBeLessThan(1.5 * first)
  },
)
