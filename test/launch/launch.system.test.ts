import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../..')

/** The Node versions to test: the one running this test, and the system's if it is too old to run Dure directly. */
const nodes = [process.execPath, ...['/usr/bin/node', '/usr/local/bin/node'].filter(existsSync)]

const directory = temporaryDirectory('launch')

/** An old Node installs Node 24, which in the real checkout would then run every npm script instead of a newer Node. */
const copy = join(directory, 'copy')
const RUN = join(copy, 'bin/run.js')
const COPIED = ['bin', 'src', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json']

beforeAll(async () => {
  for (const name of [...COPIED, 'tools/node/package.json', 'tools/node/package-lock.json'])
    cpSync(join(root, name), join(copy, name), { recursive: true })
  mkdirSync(join(copy, 'node_modules'))
  for (const name of readdirSync(join(root, 'node_modules')).filter((each) => each !== '.bin'))
    symlinkSync(join(root, 'node_modules', name), join(copy, 'node_modules', name), 'junction')
  // Installs and builds, so that no test spends its timeout on that.
  for (const node of nodes) await execute(node, [join(copy, 'bin/dure.js'), '--version'])
}, 300_000)

const script = (name: string, text: string): string => {
  const path = join(directory, name)
  writeFileSync(path, text)
  return path
}

describe.each(nodes)('started by %s', (node) => {
  test('a script runs under Node 24 or later, with its arguments, in the directory of its caller', async () => {
    const path = script(
      'say.ts',
      `const said: unknown = [process.versions.node, process.argv.slice(2), process.cwd()]
console.log(JSON.stringify(said))`,
    )
    const { stdout } = await execute(node, [RUN, path, 'a b', '--flag'], { cwd: directory })
    const [version, args, cwd] = JSON.parse(stdout)
    expect(Number.parseInt(version, 10)).toBeGreaterThanOrEqual(24)
    expect([args, cwd.endsWith(directory)]).toEqual([['a b', '--flag'], true])
  })

  test('its exit code is passed on', async () => {
    const path = script('fail.ts', 'process.exit(42)')
    await expect(execute(node, [RUN, path])).rejects.toMatchObject({ code: 42 })
  })

  test('signals reach it, and it may take its time', async () => {
    const path = script(
      'patient.ts',
      `process.on('SIGTERM', () => setTimeout(() => process.exit(7), 50))
setInterval(() => {}, 1000)
console.log('up')`,
    )
    const child = spawn(node, [RUN, path], { stdio: ['ignore', 'pipe', 'inherit'] })
    await once(child.stdout!, 'data')
    child.kill('SIGTERM')
    expect(await exitOf(child)).toEqual([7, null])
  })

  test('the command runs in a checkout', async () => {
    const { stdout } = await execute(node, [join(copy, 'bin/dure.js'), '--version'])
    expect(stdout).toMatch(/^\d+\.\d+\.\d+\n$/)
  })
})

test('a checkout without packages says so when they cannot be installed', async () => {
  const checkout = join(directory, 'checkout')
  mkdirSync(checkout)
  cpSync(join(root, 'bin'), join(checkout, 'bin'), { recursive: true })
  for (const file of ['package.json', 'package-lock.json', 'tsconfig.json'])
    cpSync(join(root, file), join(checkout, file))
  const failure = execute(process.execPath, [join(checkout, 'bin/dure.js'), '--version'], {
    // Provides no registry, no cache, and only an npm that fails.
    env: { PATH: fakeNpm(), HOME: directory },
  })
  await expect(failure).rejects.toMatchObject({
    code: 1,
    stdout: '',
    stderr: expect.stringMatching(
      /installing the packages of package-lock\.json …\n(?:.*\n)*.*could not be installed: npm ended with exit code 9\. Run `npm ci` in /,
    ),
  })
})

function fakeNpm(): string {
  const path = join(directory, 'npm')
  writeFileSync(path, '#!/bin/sh\nexit 9\n', { mode: 0o755 })
  return directory
}

const exitOf = async (child: ChildProcess) => (await once(child, 'exit')) as [number | null, string | null]
