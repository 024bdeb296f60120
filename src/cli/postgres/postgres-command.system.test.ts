import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import pg from 'pg'
import { describe, expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { chownToNobody } from '../../runtime/node/programs/as-nobody.ts'
import { runInProcess } from '../testing/run-in-process.ts'

// A temporary directory is accessible only to its owner, so the tests also cover data under a private parent like
// /root.
const parent = temporaryDirectory('development')

const run = (data: string, args: readonly string[] = [], env = process.env) =>
  runInProcess(['postgres', '--data', join(parent, data), '--port', '0', ...args], { env })

/** Runs the command in a process of its own, until it has printed the URL. */
async function start(data: string) {
  const args = [
    join(import.meta.dirname, '../main.ts'),
    'postgres',
    '--data',
    join(parent, data),
    '--port',
    '0',
  ]
  const child = spawn(process.execPath, args)
  const stderr = child.stderr.toArray().then((chunks) => chunks.join(''))
  const code = once(child, 'exit').then(([code]) => code)
  onTestFinished(async () => {
    child.kill('SIGINT')
    await code
  })
  const url = await Promise.race([once(child.stdout, 'data').then((chunks) => `${chunks}`.trim()), stderr])
  expect(url).toMatch(/^postgres:\/\/app:\w+@127\.0\.0\.1:\d+\/postgres$/)
  return { child, url, code, stderr }
}

async function query(url: string, text: string): Promise<unknown[]> {
  const client = new pg.Client(url)
  try {
    await client.connect()
    return (await client.query(text)).rows
  } finally {
    await client.end()
  }
}

describe('a development server', { timeout: 120_000 }, () => {
  const pidFile = join(parent, 'kept/pgdata/postmaster.pid')

  test('serves on loopback with a password, refuses a second instance, and stops cleanly', async () => {
    const { child, url, code } = await start('kept')
    expect(readFileSync(join(parent, 'kept/url'), 'utf8')).toBe(`${url}\n`)
    await query(url, 'create table notes as select 7 as id')
    expect(await query(url, 'show listen_addresses')).toEqual([{ listen_addresses: '127.0.0.1' }])
    await expect(query(url.replace(/:\w+@/, ':wrong@'), 'select')).rejects.toMatchObject({ code: '28P01' })
    expect(await run('kept')).toMatchObject({
      code: 3,
      stderr: expect.stringMatching(/another dure postgres is running.*DATABASE_URL=\$\(cat /),
    })
    // Leave a connection open, to check that it does not delay the shutdown.
    await new pg.Client(url).on('error', () => undefined).connect()
    child.kill('SIGINT')
    expect(await code).toBe(0)
    expect(existsSync(pidFile)).toBe(false)
  })

  test('keeps its data, and reports a server that dies', async () => {
    const { url, code, stderr } = await start('kept')
    expect(await query(url, 'select id from notes')).toEqual([{ id: 7 }])
    const listed = await runInProcess(['queue', 'list', '--postgres', 'env:URL'], { env: { URL: url } })
    expect(listed.code, listed.stderr).toBe(0)
    process.kill(Number.parseInt(readFileSync(pidFile, 'utf8'), 10), 'SIGQUIT')
    expect(await code).toBe(3)
    expect(await stderr).toMatch(/PostgreSQL stopped.*immediate shutdown/s)
  })

  test('runs a program with DATABASE_URL, and returns its exit code', async () => {
    const program = `const client = new (require('pg').Client)(process.env.DATABASE_URL)
      client.connect().then(() => client.query('select id from notes')).then(({ rows }) => process.exit(rows[0].id))`
    expect(await run('kept', ['--', process.execPath, '-e', program])).toMatchObject({ code: 7, stdout: '' })
    expect(existsSync(pidFile)).toBe(false)
  })
})

test('a port that is in use is reported before any data is created', async () => {
  await using other = createServer().listen(0, '127.0.0.1')
  await once(other, 'listening')
  const { port } = other.address() as AddressInfo
  const { code, stderr } = await run('port', ['--port', `${port}`])
  expect([code, stderr]).toEqual([3, expect.stringContaining(`port ${port} of 127.0.0.1 is in use`)])
  expect(existsSync(join(parent, 'port/pgdata'))).toBe(false)
})

test('data of another major version is refused, with the versions that were found', async () => {
  const data = join(parent, 'old/pgdata')
  mkdirSync(data, { recursive: true })
  writeFileSync(join(data, 'PG_VERSION'), '99\n')
  chownToNobody(data)
  const { code, stderr } = await run('old')
  expect([code, stderr]).toEqual([
    3,
    expect.stringMatching(/data of PostgreSQL 99.*found only PostgreSQL \d+/),
  ])
})

test('a directory with other files is left alone', async () => {
  mkdirSync(join(parent, 'other'))
  writeFileSync(join(parent, 'other/notes.txt'), '')
  expect((await run('other')).stderr).toContain('was not created by dure postgres')
  expect(readdirSync(join(parent, 'other'))).toEqual(['notes.txt'])
})

test('a POSTGRES directory without a server is reported', async () => {
  const { code, stderr } = await run('none', [], { POSTGRES: parent })
  expect([code, stderr]).toEqual([64, expect.stringMatching(/13 or later is required.*Set POSTGRES/)])
})
