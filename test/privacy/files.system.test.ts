import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { readClusterFile } from '../../src/cluster/local/cluster-file.ts'
import { findControlAddress } from '../../src/cluster/supervisor/control-address.ts'
import { open } from '../../src/entries/index.ts'
import { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
import { systemHas } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { until } from '../support/waiting.ts'

const pathsIn = (root: string): string[] => fs.readdirSync(root, { recursive: true, encoding: 'utf8' }).sort()

/** The paths below `root` that have one of the permission bits in `mask`. */
const pathsWith = (mask: number, root: string): string[] =>
  pathsIn(root).filter((path) => (fs.statSync(join(root, path)).mode & mask) !== 0)

/** Gives everything the modes that earlier releases did. */
function makePublic(root: string): void {
  for (const path of [root, ...pathsIn(root).map((name) => join(root, name))])
    fs.chmodSync(path, fs.statSync(path).isDirectory() ? 0o755 : 0o644)
}

async function run(args: readonly string[], interrupted?: AbortSignal): Promise<void> {
  const { code, stderr } = await runInProcess(
    [...args, '--timeout-ms', '60000'],
    interrupted && { interrupted },
  )
  expect(code, stderr).toBe(0)
}

async function createStore(directory: string, backup?: string): Promise<void> {
  await using dure = await open({ directory })
  await dure.keyspace('cards').put('ada', 'card-4111')
  await dure.blobs('scans').put('ada', new Uint8Array(4))
  if (backup !== undefined) await dure.backup(backup)
}

describe.runIf(systemHas('posix'))('with a umask that hides nothing', { timeout: 120_000 }, () => {
  let umask: number
  beforeAll(() => {
    umask = process.umask(0)
  })
  afterAll(() => void process.umask(umask))

  test('a store, its backups, exports, blobs, restores and copies belong to their owner alone', async () => {
    const root = temporaryDirectory('private')
    const at = (name: string): string => join(root, name)
    await createStore(at('data'), at('program.dure'))
    for (const name of ['replaced.jsonl', 'replaced.dure']) fs.writeFileSync(at(name), '')
    for (const args of [
      ['backup', at('replaced.dure'), '--force'],
      ['export', at('cards.csv'), '--keyspace', 'cards'],
      ['export', at('replaced.jsonl'), '--keyspace', 'cards', '--overwrite'],
      ['blob', 'get', 'scans', 'ada', at('scan.png')],
    ])
      await run([...args, '--directory', at('data')])
    await run(['restore', at('program.dure'), '--into', at('restored'), '--nodes', '3'])
    await run(['copy', '--from', at('data'), '--to', at('copied'), '--embedded'])
    expect(pathsIn(root)).toEqual(expect.arrayContaining(['restored/node-3/tables/data.mdb', 'copied/log']))
    expect(pathsWith(0o077, root)).toEqual([])
    expect(process.umask(0)).toBe(0)
  })

  test('the missing parents of a data directory are ordinary', async () => {
    const root = temporaryDirectory('private')
    await createStore(join(root, 'var/dure'))
    expect(pathsWith(0o077, root)).toEqual(['var'])
  })

  test('the group keeps its access in a setgid directory', async (context) => {
    if (!systemHas('linux')) context.skip('only on Linux does a directory inherit the bit')
    const root = temporaryDirectory('private')
    fs.chmodSync(root, 0o2775)
    await createStore(join(root, 'data'), join(root, 'backup.dure'))
    expect(pathsWith(0o040, root)).toEqual(pathsIn(root))
    expect(pathsWith(0o007, root)).toEqual([])
  })

  test('opening a public store closes its own entries to other users, and nothing else', async () => {
    const root = temporaryDirectory('private')
    await createStore(root)
    fs.mkdirSync(join(root, 'public'))
    const foreign = ['log/notes.txt', 'public/identity', 'readme.md']
    for (const name of foreign) fs.writeFileSync(join(root, name), '')
    makePublic(root)
    await createStore(root)
    expect(pathsWith(0o007, root)).toEqual([...foreign, 'log', 'public'].sort())
    expect(fs.statSync(root).mode & 0o777).toBe(0o755)
    expect(fs.statSync(join(root, 'tables/data.mdb')).mode & 0o777).toBe(0o600)
  })

  test('a directory that is refused keeps its modes', async () => {
    const root = temporaryDirectory('private')
    fs.mkdirSync(join(root, 'tables'))
    fs.writeFileSync(join(root, 'identity'), 'of another program')
    await expect(createStore(root)).rejects.toThrow()
    expect(pathsWith(0o007, root)).toEqual(['identity', 'tables'])
  })

  test('a store opens although its modes cannot be changed', async () => {
    const root = temporaryDirectory('private')
    await createStore(root)
    makePublic(root)
    const chmod = vi.spyOn(fs, 'chmodSync').mockImplementation(() => {
      throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' })
    })
    syncBuiltinESMExports()
    onTestFinished(() => {
      chmod.mockRestore()
      syncBuiltinESMExports()
    })
    await createStore(root)
    expect(chmod).toHaveBeenCalled()
  })

  test('an export is written into a pipe, and into a descriptor that leads to a file', async () => {
    const root = temporaryDirectory('private')
    const [data, pipe, file] = [join(root, 'data'), join(root, 'pipe'), join(root, 'redirected')]
    await createStore(data)
    execFileSync('mkfifo', [pipe])
    const exportTo = (path: string) => run(['export', path, '--keyspace', 'cards', '--directory', data])
    const [piped] = await Promise.all([fs.promises.readFile(pipe, 'utf8'), exportTo(pipe)])
    expect(piped).toContain('card-4111')
    await using redirected = await fs.promises.open(file, 'a')
    await redirected.write('first\n')
    await exportTo(`/dev/fd/${redirected.fd}`)
    expect(fs.readFileSync(file, 'utf8')).toBe(`first\n${piped}`)

    const backup = await runInProcess(['backup', pipe, '--force', '--directory', data])
    expect(backup.stderr).toContain('is a pipe or a device')
    expect(fs.statSync(pipe).isFIFO()).toBe(true)
  })

  test('dure up creates private files, and closes those of an earlier release', async () => {
    const root = temporaryDirectory('private')
    const directory = join(root, 'up')
    const basePort = String(await freeBasePort())
    const isListening = (): boolean => findControlAddress(directory) !== undefined
    const whileUp = async (check: () => void): Promise<void> => {
      const stop = new AbortController()
      const up = run(['up', '--nodes', '1', '--directory', directory, '--base-port', basePort], stop.signal)
      try {
        await until(() => readClusterFile(directory)?.initialized.length === 1 && isListening())
        check()
      } finally {
        stop.abort()
        await up
      }
    }
    await whileUp(() => {
      expect(pathsIn(directory)).toEqual(expect.arrayContaining(['node-1.log', 'control.path']))
      expect(pathsWith(0o077, root)).toEqual([])
    })
    expect(pathsIn(directory)).not.toContain('control.sock')
    // The directory of a node that was removed from the cluster.
    fs.cpSync(join(directory, 'node-1'), join(directory, 'node-2'), { recursive: true })
    makePublic(directory)
    await whileUp(() => expect(pathsWith(0o007, directory)).toEqual([]))
  })
})
