import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import pg from 'pg'
import { expect, test } from 'vitest'
import { open } from '../../../src/entries/index.ts'
import { postgres } from '../../../src/entries/postgres.ts'
import { openRelease, previousRelease } from '../../support/releases/release.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { isLong } from '../../support/size.ts'

const DURE = join(import.meta.dirname, '../../../bin/dure.js')
const JOBS = 1_000_000
const BATCH = 10_000
const patiently = { timeoutMs: 120_000 }

// A smaller migration ends before its first checkpoint. `migrate-store.test.ts` crashes one at each write.
test.runIf(isLong && requirePostgres())(
  'a migration of a million jobs is killed, continues from its checkpoint, and keeps every job',
  { timeout: 1_800_000 },
  async () => {
    await using cleanup = new AsyncDisposableStack()
    const server = cleanup.use(new PostgresServer())
    await server.start()
    const pool = cleanup.adopt(new pg.Pool({ connectionString: server.url }), (opened) => opened.end())
    // Starting the server has created today's schema.
    await pool.query('drop schema dure cascade')
    const release = openRelease(previousRelease)
    const engine = (await release.loadPostgres()).postgres({ url: server.url })
    const old = await (await release.load()).open({ engine })
    for (let at = 0; at < JOBS; at += BATCH) {
      const mails = Array.from({ length: BATCH }, (_, i) => ({ to: `user-${at + i}@example.com` }))
      await old.queue('mails').addMany(mails, patiently)
    }
    await old.close()

    const migrate = () => promisify(execFile)(process.execPath, [DURE, 'migrate', '--engine', server.url])
    const checkpointedRows = async (): Promise<number> => {
      const text = `select convert_from(value, 'UTF8')::json->>'rowCount' as count from dure.entry where key = $1`
      return Number((await pool.query(text, [Buffer.from('+migration\0checkpoint')])).rows[0]?.count ?? 0)
    }
    const killed = migrate()
    await expect.poll(checkpointedRows, { timeout: 120_000, interval: 20 }).toBeGreaterThan(0)
    killed.child.kill('SIGKILL')
    await expect(killed).rejects.toMatchObject({ signal: 'SIGKILL' })
    const rowsBefore = await checkpointedRows()
    expect(rowsBefore).toBeLessThan(JOBS)
    await using dure = await open({ engine: postgres({ url: server.url }) })
    await expect(dure.queue('mails').count()).rejects.toThrow('has not finished')

    const { stderr } = await migrate()
    console.log(`killed after ${rowsBefore} rows, and then:\n${stderr}`)
    expect(stderr).toContain('1,000,000 rows read')
    expect(await dure.queue('mails').count(patiently)).toMatchObject({ waiting: JOBS })
  },
)
