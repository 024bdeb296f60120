import { type ExecFileException, execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { skipWithout } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const source = (path: string): string => new URL(`../../src/${path}`, import.meta.url).href
const OPEN = `import { open } from '${source('entries/index.ts')}'`
const LOG_ENTRY = /^\S+Z dure .*\n(?: .*\n)*/gm
const TIMEOUT_MS = 60_000

let root: string
/** A link to the working directory, as /tmp is on macOS. */
let directory: string

beforeEach(() => {
  root = temporaryDirectory('platform')
  // The imitation reads /proc. On Windows and macOS, the other tests use the real file system.
  skipWithout('linux')
  directory = join(root, 'link')
  mkdirSync(join(root, 'with space'))
  symlinkSync('with space', directory)
})
afterEach(() => rmSync(root, { recursive: true }))

/** Runs a program on an imitated system, and returns its output. */
async function runOn(system: string, program: string): Promise<string> {
  const args = ['--import', import.meta.resolve('./imitate.ts'), '--input-type=module', '--eval', program]
  const options = { cwd: directory, env: { ...process.env, DURE_IMITATE: system } }
  try {
    return (await promisify(execFile)(process.execPath, args, options)).stdout.trim()
  } catch (error) {
    // A summary shows only the first lines of a failure, so the program's error comes before its log.
    const { code, signal, stderr = '' } = error as ExecFileException & { stderr?: string }
    const log = stderr.match(LOG_ENTRY)?.join('') ?? ''
    throw new Error(`the program ended with ${signal ?? code}: ${stderr.replace(LOG_ENTRY, '')}${log}`)
  }
}

describe.each(['win32', 'darwin'])('on %s', (system) => {
  test('a data directory opens, is locked under every name, and keeps its rows', async () => {
    const program = `${OPEN}
      const first = await open({ directory: 'data' })
      await first.keyspace('notes').put('a', 1, { timeoutMs: ${TIMEOUT_MS} })
      await open({ directory: ${JSON.stringify(join(directory, 'data'))} }).catch((error) => console.log(error.message))
      await first.close()
      const second = await open({ directory: 'data' })
      console.log((await second.keyspace('notes').get('a', { timeoutMs: ${TIMEOUT_MS} })).value)
      await second.close()`
    expect(await runOn(system, program)).toMatch(/another process is using this data directory.*\n1$/)
  })

  test('backup, restore, copy and export write their files, and replace earlier ones', async () => {
    const program = `${OPEN}
      import { runInProcess } from '${source('cli/testing/run-in-process.ts')}'
      const dure = await open({ directory: 'data' })
      await dure.keyspace('notes').put('a', 1, { timeoutMs: ${TIMEOUT_MS} })
      await dure.close()
      for (const line of [
        'backup one.dure --directory data',
        'backup one.dure --directory data --force',
        'restore one.dure --into cluster --nodes 3',
        'restore one.dure --into restored --embedded',
        'copy --from restored --to copied --embedded',
        'export notes.jsonl --keyspace notes --directory copied',
        'export notes.jsonl --keyspace notes --directory copied --overwrite',
      ]) {
        const { code, stderr } = await runInProcess([...line.split(' '), '--timeout-ms', '${TIMEOUT_MS}'])
        if (code !== 0) throw new Error(line + ': ' + stderr)
      }`
    await runOn(system, program)
    expect(JSON.parse(readFileSync(join(directory, 'notes.jsonl'), 'utf8'))).toMatchObject({
      key: 'a',
      value: 1,
    })
    expect(readdirSync(join(directory, 'cluster'))).toEqual(['cluster.json', 'node-1', 'node-2', 'node-3'])
  })
})

describe('on win32', () => {
  test('the imitation ignores a descriptor that another thread closes during a rename', async () => {
    const program = `import { renameSync } from 'node:fs'
      import { once } from 'node:events'
      import { Worker } from 'node:worker_threads'
      const churn = \`import { closeSync, openSync } from 'node:fs'
        for (;;) closeSync(openSync('.'))\`
      const worker = new Worker(churn, { eval: true })
      await once(worker, 'online')
      const calls = new Set()
      for (let i = 0; i < 5_000; i++) {
        try { renameSync('absent', 'other') } catch (error) { calls.add(error.syscall) }
      }
      await worker.terminate()
      console.log(...calls)`
    expect(await runOn('win32', program)).toBe('rename')
  })

  test('a log segment is removed although a virus scanner has it open', async () => {
    const program = `import { writeFileSync } from 'node:fs'
      import { NodeDisk } from '${source('runtime/node/disk/node-disk.ts')}'
      writeFileSync('segment', '')
      new NodeDisk('.').remove('segment', (error) => console.log(error))`
    expect(await runOn('win32', program)).toBe('undefined')
    expect(readdirSync(directory)).toEqual([])
  })

  test('the clock file is replaced although a virus scanner has it open', async () => {
    const program = `import { ClockFile } from '${source('runtime/node/clock-file.ts')}'
      new ClockFile('.', { wallMs: Date.now }, console.log).record(0, 0)`
    expect(await runOn('win32', program)).toBe('')
    expect(readdirSync(directory)).toEqual(['clock'])
  })

  test('a failed export or backup reports its own error, and leaves no file', async () => {
    const program = `import { writeBackupFile } from '${source('cluster/node/backup/file/backup-file.ts')}'
      import { withSpool, writeAtomically } from '${source('transfer/export/export-file.ts')}'
      const fail = () => Promise.reject(new Error('own'))
      const print = (error) => console.log(error.message)
      await writeAtomically('notes.jsonl', fail).catch(print)
      await withSpool(fail).catch(print)
      await writeBackupFile('a node', (async function* () { await fail() })(), { path: 'one.dure' }).catch(print)`
    expect(await runOn('win32', program)).toBe('own\nown\nown')
    expect(readdirSync(directory)).toEqual([])
  })

  test('a rename that stays impossible reports its error', async () => {
    const program = `import { openSync } from 'node:fs'
      import { rename } from '${source('runtime/node/platform/files.ts')}'
      globalThis.setTimeout = (retry, _delayMs, ...args) => setImmediate(retry, ...args)
      openSync('held', 'w')
      rename('held', 'other', (error) => console.log(error.code))`
    expect(await runOn('win32', program)).toBe('EPERM')
  })

  test('a test run can have any name, and `latest` follows the newest run', async () => {
    const program = `import { RunDirectory } from '${source('proof/runs/store/run-directory.ts')}'
      for (const name of ['shop: checkout?', 'aux']) RunDirectory.create('store', name, new Date()).writeSetup({})`
    await runOn('win32', program)
    expect(readdirSync(join(directory, 'store'))).toEqual(['aux_', 'latest', 'shop_ checkout_'])
    expect(realpathSync(join(directory, 'store/latest'))).toContain('/aux_/')
  })

  test('a certificate is not written under the name of a device', async () => {
    const program = `import { createCertificates } from '${source('cli/certificates/create-certificates.ts')}'
      await createCertificates({ directory: 'keys', nodes: 1, hosts: [], users: ['con'], days: 1 })`
    await expect(runOn('win32', program)).rejects.toThrow('cannot create con.key, because Windows reserves')
  })
})
