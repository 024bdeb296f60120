import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../..')

const RUN = join(root, 'scripts/run.js')
const node = process.execPath

const directory = temporaryDirectory('launch')

const script = (name: string, text: string): string => {
  const path = join(directory, name)
  writeFileSync(path, text)
  return path
}

describe('scripts/run.js', () => {
  test('a script runs with its arguments, in the directory of its caller', async () => {
    const path = script(
      'say.ts',
      `const said: unknown = [process.argv.slice(2), process.cwd()]
console.log(JSON.stringify(said))`,
    )
    const { stdout } = await execute(node, [RUN, path, 'a b', '--flag'], { cwd: directory })
    const [args, cwd] = JSON.parse(stdout)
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
})

test('a checkout without packages says so when they cannot be installed', async () => {
  const checkout = join(directory, 'checkout')
  mkdirSync(checkout)
  for (const name of ['bin', 'scripts', 'package.json', 'package-lock.json'])
    cpSync(join(root, name), join(checkout, name), { recursive: true })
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

test('the command of a package that is not built says what to do', async () => {
  const unbuilt = join(directory, 'unbuilt')
  for (const name of ['bin', 'package.json'])
    cpSync(join(root, name), join(unbuilt, name), { recursive: true })
  await expect(execute(node, [join(unbuilt, 'bin/dure.js'), '--version'])).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^dure: The copy of Dure in .* is not built.*Install a tarball.*\n$/),
  })
})

function fakeNpm(): string {
  const path = join(directory, 'npm')
  writeFileSync(path, '#!/bin/sh\nexit 9\n', { mode: 0o755 })
  return directory
}

const exitOf = async (child: ChildProcess) => (await once(child, 'exit')) as [number | null, string | null]
