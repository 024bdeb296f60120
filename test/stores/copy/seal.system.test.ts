import { join } from 'node:path'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { exitCodes } from '../../../src/cli/exit-code.ts'
import { runInProcess } from '../../../src/cli/testing/run-in-process.ts'
import { PostgresSink } from '../../../src/engines/postgres/copy/postgres-sink.ts'
import { DureError } from '../../../src/foundation/errors.ts'
import { ask } from '../../support/servers/ask.ts'
import { openTestStores } from '../../support/servers/open-test-stores.ts'
import { createDatabase, openOn } from '../../support/servers/postgres-databases.ts'
import { PostgresServer, requirePostgres } from '../../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const LONG = { timeoutMs: 60_000 }
const logger = { warn() {}, error() {} }
const copy = (from: string, ...flags: readonly string[]) => runInProcess(['copy', '--from', from, ...flags])
const addJob = (url: string) => ask(url, `select dure.add_job('mails', '"hello"')`)
afterEach(() => vi.restoreAllMocks())

test.each([
  ['--to ./new --seal', '--seal applies only to a PostgreSQL source'],
  ['--to ./new --rehearsal', '--rehearsal applies only to a PostgreSQL source'],
  ['--to ./new --seal --rehearsal', '--seal and --rehearsal contradict'],
  ['--unseal', '--unseal applies only to a PostgreSQL source'],
  ['--to ./new --unseal', '--unseal needs --from, without --to'],
  ['--to ./new --force', '--force applies only to --unseal'],
])('dure copy --from ./data %s is refused', async (flags, message) => {
  const { code, stderr } = await copy('./data', ...flags.split(' '))
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining(message)])
})

describe.runIf(requirePostgres())('dure copy from PostgreSQL', { timeout: 120_000 }, () => {
  let server: PostgresServer
  beforeAll(() => (server = new PostgresServer('fsync = off\n')).start(), 60_000)
  afterAll(() => server[Symbol.asyncDispose]())

  /** A source with one key and a connected program, and an empty target. */
  async function createPair() {
    const [from, to] = [await createDatabase(server.url), await createDatabase(server.url)]
    const dure = await openOn(from, { logger })
    await dure.keyspace('settings').put('greeting', 'hello', LONG)
    return { from, to, dure }
  }

  test('fences off a running program, and opens the target only after its leases have expired', async () => {
    const { from, to, dure } = await createPair()
    await addJob(from)
    await dure.lease({ ttlMs: 3_000 })
    const copied = await copy(from, '--to', to.replace('app@', 'app:secret@'), '--seal', '--json')
    expect(JSON.parse(copied.stdout)).toMatchObject({ sealed: true })
    expect(await ask(from, 'select from dure.lease where due > now()')).toEqual([])
    const moved = `this store has moved to the schema dure of ${to.split('@')[1]},`
    await expect(addJob(from)).rejects.toThrow(moved)
    await expect(ask(from, 'select dure.leads()')).rejects.toThrow(moved)
    const target = await openOn(to)
    expect(await target.queue('mails').count(LONG)).toMatchObject({ waiting: 1 })

    expect((await copy(from, '--unseal')).code).toBe(exitCodes.no)
    expect((await copy(from, '--unseal', '--force')).code).toBe(exitCodes.fine)
    await dure.keyspace('settings').put('greeting', 'again', LONG)
  })

  test('seals an idle source by default, but not one that is in use or only rehearsed', async () => {
    const { from, to, dure } = await createPair()
    await dure.lease({ ttlMs: 60_000 })
    expect((await copy(from, '--to', to, '--wait-ms', '0')).stderr).toContain('is still in use')
    expect((await copy(from, '--to', to, '--allow-connected')).stderr).toContain('or --rehearsal')
    await dure.close()
    expect((await copy(from, '--to', to, '--to-schema', 'trial', '--rehearsal')).code).toBe(exitCodes.fine)
    await addJob(from)
    expect((await copy(from, '--to', to)).code).toBe(exitCodes.fine)
    await expect(addJob(from)).rejects.toThrow('this store has moved')
  })

  test('leaves the source open if the copy is refused', async () => {
    const { from, to, dure } = await createPair()
    const refusal = async (...flags: string[]) => (await copy(from, '--seal', '--to', ...flags)).stderr
    expect(await refusal(from)).toContain('is not empty')
    expect(await refusal(to, '--omit', 'keyspace:none')).toContain('cannot be omitted')
    await ask(to, 'create role visitor login')
    expect(await refusal(to.replace('app@', 'visitor@'))).toContain('this role may not change it')
    await dure.lease({ ttlMs: 600_000 })
    expect(await refusal(to)).toContain('Nothing was sealed')
    await addJob(from)
  })

  test('stays sealed after a failure, until the same copy is resumed or the source is unsealed', async () => {
    const { from, to } = await createPair()
    const failOnce = async () => {
      vi.spyOn(PostgresSink.prototype, 'write').mockRejectedValueOnce(new DureError('unavailable', 'lost'))
      expect((await copy(from, '--to', to, '--seal')).stderr).toContain(`dure copy --from ${from} --unseal\n`)
      await expect(addJob(from)).rejects.toThrow('this store is being copied to')
    }
    await failOnce()
    expect((await copy(from, '--unseal')).code).toBe(exitCodes.fine)
    await addJob(from)
    await failOnce()
    const other = await copy(from, '--to', to, '--to-schema', 'other', '--seal')
    expect(other.stderr).toContain('was sealed for a copy to the schema dure of')
    expect((await copy(from, '--to', to, '--seal')).code).toBe(exitCodes.fine)
    expect(await (await openOn(to)).queue('mails').count(LONG)).toMatchObject({ waiting: 1 })
  })

  test('names a directory whose path has the quotes of SQL', async () => {
    const { from } = await createPair()
    const root = temporaryDirectory('seal-test')
    expect((await copy(from, '--to', join(root, "it's $function$"), '--embedded', '--seal')).code).toBe(0)
    expect((await copy(from, '--unseal')).stderr).toContain("it's %24function%24, and both")
  })

  test('does not touch the seal of a store of openStores', async () => {
    const a = await createDatabase(server.url)
    await openTestStores({ a }, { count: 1 })
    expect((await copy(a, '--from-schema', 'dure_0', '--unseal')).stderr).toContain('use dure stores move')
  })
})
