import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { beforeAll, expect, test } from 'vitest'
import { isLong } from '../support/size.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { userEnvironment } from '../support/terminal.ts'

const ROOT = join(import.meta.dirname, '../..')
const COPIED = [
  'bin',
  'scripts',
  'src',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'tsconfig.build.json',
]
const ENTRY = 'src/entries/index.ts'

let directory: string
let checkout: string

beforeAll(async () => {
  directory = temporaryDirectory('checkout')
  checkout = join(directory, 'my clone')
  for (const name of COPIED) await cp(join(ROOT, name), join(checkout, name), { recursive: true })
  await symlink(join(ROOT, 'node_modules'), join(checkout, 'node_modules'), 'junction')
  await writeFile(join(checkout, 'first.mjs'), "import { edition } from 'dure'; console.log(edition)")
  await writeFile(join(checkout, 'first.cjs'), "console.log(require('dure').edition)")
  await edit('installed')
  await run('npm', ['run', 'prepare'])
})

test('installing builds the clone once, and an import never builds it', async () => {
  const builtMs = await modifiedMs()
  await dure()
  await edit('not built')
  expect([await printed('first.mjs'), await printed('first.cjs')]).toEqual(['installed', 'installed'])
  expect(await modifiedMs()).toBe(builtMs)
})

test('commands that start together after an edit build it, also past the lock of a killed process', async () => {
  const { stdout: pid } = await run('node', ['--print', 'String(process.pid)'])
  const lock = join(checkout, '.cache/build/lock')
  await writeFile(lock, pid.trim())
  // The lock must not simply expire.
  await utimes(lock, new Date(), new Date(Date.now() + 3_600_000))
  await edit('together')
  for (const { stdout } of await Promise.all([dure(), dure(), dure()]))
    expect(stdout).toMatch(/^\d+\.\d+\.\d+\n$/)
  expect(await printed('first.mjs')).toBe('together')
})

test('sources with an error fail the command, and leave the previous build whole', async () => {
  const before = await printed('first.mjs')
  await writeFile(join(checkout, ENTRY), 'export const = 1')
  await expect(dure()).rejects.toThrow(/entries\/index\.ts.*could not be built/s)
  expect(await printed('first.mjs')).toBe(before)
})

test.runIf(isLong)('npm pack packs the current sources, and none of the scripts', async () => {
  await edit('packed')
  const { stdout: tarball } = await run('npm', ['pack', '--silent'])
  await run('tar', ['-xzf', tarball.trim()])
  expect(await readdir(join(checkout, 'package'))).toEqual(['bin', 'dist', 'package.json'])
  expect(await readdir(join(checkout, 'package/bin'))).toEqual(['dure.js'])
  expect(await readdir(join(checkout, 'package/dist'))).not.toContain('.fingerprint')
  expect(await readFile(join(checkout, 'package/dist/entries/index.cjs'), 'utf8')).toContain('"packed"')
})

test.runIf(isLong)(
  'a project that links to the checkout has its types, gets each build, and can bundle it',
  async () => {
    const project = join(directory, 'project')
    const [input, file] = [join(project, 'first.mjs'), join(project, 'bundle.mjs')]
    await mkdir(project)
    await writeFile(join(project, 'package.json'), '{ "private": true }')
    await cp(join(checkout, 'first.mjs'), input)
    await rm(join(checkout, 'dist'), { recursive: true, force: true })
    await run('npm', ['install', '--no-audit', checkout], project)
    expect(existsSync(join(checkout, 'dist/types/entries/index.d.mts'))).toBe(true)
    await edit('linked')
    await run('npm', ['run', 'build'])
    expect(await printed(input)).toBe('linked')
    const external = ['@platformatic/kafka', '@electric-sql/pglite']
    await build({
      input,
      external,
      platform: 'node',
      logLevel: 'silent',
      output: { file, codeSplitting: false },
    })
    expect(await printed(file)).toBe('linked')
    // A further entry of the Kafka client would be bundled, or fail the build if the installed version lacks it.
    expect((await readFile(file, 'utf8')).includes('node_modules/@platformatic/kafka/')).toBe(false)
  },
)

/** Makes the sources export `edition`. */
async function edit(edition: string): Promise<void> {
  const original = await readFile(join(ROOT, ENTRY), 'utf8')
  await writeFile(join(checkout, ENTRY), `${original}export const edition = '${edition}'\n`)
}

const dure = () => run('node', ['bin/dure.js', '--version'])

const modifiedMs = async (): Promise<number> => (await stat(join(checkout, 'dist/entries/index.cjs'))).mtimeMs

const printed = async (program: string): Promise<string> => (await run('node', [program])).stdout.trim()

const run = (command: string, args: readonly string[], cwd = checkout) =>
  promisify(execFile)(command, args, {
    cwd,
    env: userEnvironment(),
    shell: command === 'npm' && process.platform === 'win32',
  })
