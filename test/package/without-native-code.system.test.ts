import { spawnSync } from 'node:child_process'
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type TestPostgres, testPostgres } from '../../src/entries/testing.ts'
import { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { packedPackage } from './packed.ts'

const MISSING = /needs the native packages lmdb and koffi,.* run `npm install --include=optional`/s
const OPEN_DIRECTORY = `
  import { open } from 'dure'
  const dure = await open({ directory: './data' })
  console.log((await dure.keyspace('counts').get('a')).exists)
  await dure.close()
`

describe('the packed package without its optional dependencies', { timeout: 300_000 }, () => {
  let project: string
  let server: TestPostgres

  const run = (file: string, args: readonly string[]) =>
    spawnSync(file, args, {
      cwd: project,
      encoding: 'utf8',
      shell: file === 'npm' && process.platform === 'win32',
      timeout: 240_000,
    })
  const program = (code: string) => run(process.execPath, ['--input-type=module', '--eval', code])
  const dure = (...args: string[]) => run(process.execPath, ['node_modules/dure/bin/dure.js', ...args])
  const install = (...args: string[]) =>
    run('npm', ['install', '--no-fund', '--no-audit', '--prefer-offline', ...args])
  const outputOf = ({ status, stdout, stderr }: ReturnType<typeof run>): string => {
    expect(status, stderr).toBe(0)
    return stdout
  }

  beforeAll(async () => {
    project = temporaryDirectory('without-native')
    server = await testPostgres()
    await writeFile(join(project, 'package.json'), JSON.stringify({ private: true, type: 'module' }))
    outputOf(install('--omit=optional', await packedPackage(), 'pg@8.23.1'))
  }, 600_000)

  afterAll(() => server.close())

  test('has no native code and no install script', async () => {
    const files = await readdir(join(project, 'node_modules'), { recursive: true })
    expect(files.filter((path) => /\.node$|binding\.gyp$|^(lmdb|koffi)$/.test(path))).toEqual([])
    const lock = await readFile(join(project, 'node_modules/.package-lock.json'), 'utf8')
    expect(lock).toContain('"node_modules/dure"')
    expect(lock).not.toContain('hasInstallScript')
  })

  test('runs jobs and sagas on PostgreSQL, and its commands manage them', () => {
    const ran = program(`
      import { open } from 'dure'
      import { postgres } from 'dure/engines/postgres'
      const dure = await open({ engine: postgres({ url: ${JSON.stringify(server.urls[0]!)} }) })
      const mails = dure.queue('Mail:welcome')
      const signUp = dure.saga('user:signUp', (steps, to) => steps.jobs('mail', mails, [to]))
      await mails.work((job) => 'sent to ' + job.data)
      await signUp.work()
      console.log(...(await (await signUp.start('ann', { id: '1' })).result()))
      await mails.add('bob', { delayMs: 3_600_000 })
      await dure.close()
    `)
    expect(outputOf(ran)).toBe('sent to ann\n')
    const command = (...args: string[]) => outputOf(dure(...args, '--postgres', server.urls[0]!))
    expect(command('queue', 'list')).toContain('Mail:welcome')
    expect(command('saga', 'list')).toContain('user:signUp/1')
    command('put', 'greeting', 'hello')
    command('export', 'default.jsonl')
    expect(command('get', 'greeting')).toContain('hello')
    outputOf(dure('copy', '--from', server.urls[0]!, '--to', server.urls[0]!, '--to-schema', 'copied'))
    const read = program(`
      import { open } from 'dure'
      import { postgres } from 'dure/engines/postgres'
      const dure = await open({ engine: postgres({ url: ${JSON.stringify(server.urls[0])}, schema: 'copied' }) })
      const { delayed } = await dure.queue('Mail:welcome').count()
      console.log(delayed, ...(await dure.saga('user:signUp', () => {}).get('1').result()))
      await dure.close()
    `)
    expect(outputOf(read)).toBe('1 sent to ann\n')
  })

  test('runs an application with unique and named jobs, true counts, last attempts and expiring dead letters', async () => {
    await copyFile(new URL('testdata/photo-library.mjs', import.meta.url), join(project, 'photo-library.mjs'))
    const output = outputOf(run(process.execPath, ['photo-library.mjs', server.urls[0]!]))
    const [added, worked, repeated] = output.split('\n', 3).map((line) => JSON.parse(line))
    expect(added).toEqual({
      duplicates: 1_100,
      waiting: 1_201,
      gauge: '1201',
      inSql: [{ name: 'extract:EXIF', state: 'waiting' }],
    })
    expect(worked).toEqual({ resized: 1_200, markedAsFailed: [2], cleanups: 1, running: 0, runningMax: 50 })
    expect(repeated).toEqual({
      isDuplicate: [false, false],
      inSql: [
        { name: 'extract:EXIF', state: 'waiting', count: 1 },
        { name: 'resize', state: 'done', count: 1_200 },
        { name: 'resize', state: 'waiting', count: 1 },
      ],
    })
  })

  test('runs tests in virtual time, also on a simulated cluster', () => {
    const ran = program(`
      import { testCluster, testDure } from 'dure/testing'
      const cluster = await testCluster({ simulated: true })
      for (const dure of [await testDure(), await cluster.open()]) {
        const doubles = dure.queue('doubles')
        await doubles.work((job) => 2 * job.data)
        console.log(await (await doubles.add(21)).result())
        await dure.close()
      }
      await cluster.close()
    `)
    expect(outputOf(ran)).toBe('42\n42\n')
  })

  test('says what a directory and a node need, and the advice works', async () => {
    const basePort = String(await freeBasePort())
    const startCluster = `import { testCluster } from 'dure/testing'; await testCluster({ simulated: false })`
    for (const { status, stderr } of [
      program(OPEN_DIRECTORY),
      program(startCluster),
      dure('up', '--base-port', basePort),
    ]) {
      expect(stderr.replaceAll(/\s+/g, ' ')).toMatch(MISSING)
      expect(status).toBeGreaterThan(0)
    }
    outputOf(install('--include=optional'))
    expect(outputOf(program(OPEN_DIRECTORY))).toBe('false\n')
  })
})
