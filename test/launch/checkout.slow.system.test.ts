import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { cp, mkdir, readdir, readFile, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { build } from 'rolldown'
import { beforeAll, expect, onTestFinished, test } from 'vitest'
import { isLong } from '../support/size.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { userEnvironment } from '../support/terminal.ts'

const ROOT = join(import.meta.dirname, '../..')
const COPIED = ['bin', 'src', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json']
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

test('programs that start together after an edit all get the new sources, by import and by require', async () => {
  await edit('together')
  const programs = ['first.mjs', 'first.cjs', 'first.mjs', 'first.cjs']
  expect(await Promise.all(programs.map(printed))).toEqual(programs.map(() => 'together'))
})

test('unchanged sources are not built again', async () => {
  await printed('first.mjs')
  const before = await readdir(join(checkout, 'dist/builds'))
  await run('node', ['bin/dure.js', '--version'])
  expect(await readdir(join(checkout, 'dist/builds'))).toEqual(before)
})

test('a running program keeps its build, which is removed after it has ended', async () => {
  const program = `
    const { edition } = require('dure')
    console.log(require('./bin/checkout/current-build.cjs').currentBuild())
    process.stdin.resume().on('end', () => console.log(edition, typeof require('dure/testing').testDure))
  `
  await edit('running')
  const running = run('node', ['--eval', program])
  onTestFinished(() => void running.child.kill())
  const folder = String(await once(running.child.stdout!, 'data')).trim()
  await expectEditToShow('second')
  await expectEditToShow('third')
  running.child.stdin!.end()
  expect((await running).stdout).toContain('running function')
  await expectEditToShow('fourth')
  expect(existsSync(folder)).toBe(false)
})

test('sources with an error fail the import, instead of loading the previous build', async () => {
  await writeFile(join(checkout, ENTRY), 'export const = 1')
  await expect(printed('first.mjs')).rejects.toThrow(/entries\/index\.ts.*could not be built/s)
})

test('the lock of a process that was killed is taken over', async () => {
  const { stdout: pid } = await run('node', ['--print', 'String(process.pid)'])
  const lock = join(checkout, 'dist/builds/lock')
  await writeFile(lock, pid.trim())
  // The lock must not simply expire.
  await utimes(lock, new Date(), new Date(Date.now() + 3_600_000))
  await expectEditToShow('unlocked')
})

test.runIf(isLong)(
  'npm pack packs none of this, and the checkout follows its sources afterwards',
  async () => {
    await edit('packed')
    await expect(run('npm', ['pack', '--pack-destination', 'absent'])).rejects.toThrow(
      'cannot pack into absent',
    )
    const { stdout: tarball } = await run('npm', ['pack', '--silent'])
    await run('tar', ['-xzf', tarball.trim()])
    expect(await readdir(join(checkout, 'package/bin'))).toEqual(['dure.js', 'not-built.cjs', 'paths.js'])
    expect(await readdir(join(checkout, 'package/dist'))).not.toContain('builds')
    expect(await readFile(join(checkout, 'package/dist/entries/index.cjs'), 'utf8')).toContain('"packed"')
    await expectEditToShow('after packing')
  },
)

test('a command leaves the entries alone while npm packs them, and replaces them if npm never finished', async () => {
  const entry = join(checkout, 'dist/entries/index.cjs')
  await writeFile(entry, "exports.edition = 'packing'")
  await run('node', ['bin/dure.js', '--version'])
  expect(await printed('first.cjs')).toBe('packing')
  await utimes(entry, 0, 0)
  await run('node', ['bin/dure.js', '--version'])
  await expectEditToShow('recovered')
})

test.runIf(isLong)(
  'a project that links to the checkout has its types, follows its sources, and can bundle it',
  async () => {
    const project = join(directory, 'project')
    const [input, file] = [join(project, 'first.mjs'), join(project, 'bundle.mjs')]
    await mkdir(project)
    await writeFile(join(project, 'package.json'), '{ "private": true }')
    await cp(join(checkout, 'first.mjs'), input)
    await rm(join(checkout, 'dist/types'), { recursive: true, force: true })
    await run('npm', ['install', '--no-audit', checkout], project)
    expect(existsSync(join(checkout, 'dist/types/entries/index.d.mts'))).toBe(true)
    await edit('linked')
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

async function expectEditToShow(edition: string): Promise<void> {
  await edit(edition)
  expect(await printed('first.mjs')).toBe(edition)
}

const printed = async (program: string): Promise<string> => (await run('node', [program])).stdout.trim()

const run = (command: string, args: readonly string[], cwd = checkout) =>
  promisify(execFile)(command, args, {
    cwd,
    env: userEnvironment(),
    shell: command === 'npm' && process.platform === 'win32',
  })
