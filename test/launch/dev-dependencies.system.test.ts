import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync, globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { beforeEach, describe, expect, test } from 'vitest'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const execute = promisify(execFile)
const ROOT = join(import.meta.dirname, '../..')

/** Stands in for npm: waits while the file `hold` exists, writes the packages of the lock file, and records its command. */
const FAKE_NPM = `
  const fs = require('node:fs')
  const { packages } = JSON.parse(fs.readFileSync('package-lock.json', 'utf8'))
  fs.writeFileSync('../../started', '')
  while (fs.existsSync('../../hold')) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
  for (const [path, { version }] of Object.entries(packages).slice(1)) {
    fs.mkdirSync(path, { recursive: true })
    fs.writeFileSync(path + '/package.json', JSON.stringify({ version }))
    fs.writeFileSync(path + '/index.js', "exports.pg = () => require('pg/package.json').version")
  }
  fs.copyFileSync('package-lock.json', 'node_modules/.package-lock.json')
  fs.appendFileSync('../../commands', process.argv[2] + ' ')
`

let checkout: string

beforeEach(() => {
  checkout = temporaryDirectory('groups')
  cpSync(join(ROOT, 'scripts'), join(checkout, 'scripts'), { recursive: true })
  write('package.json', '{ "type": "module" }')
})

describe('a package in dev-dependencies/', () => {
  beforeEach(() => {
    write('npm/npm-cli.js', FAKE_NPM)
    write('npm/package.json', '{}')
    write('commands', '')
    write('node_modules/pg/package.json', '{ "version": "the root" }')
    lockOrm('1.0.0')
  })

  test('is installed once, can be imported from the root, and uses the pg of the root', async () => {
    expect(await useOrm()).toBe('1.0.0 the root\n')
    await useOrm()
    expect(npmCommands()).toBe('ci ')
  })

  test('is installed once by commands that overlap', async () => {
    write('hold', '')
    const first = startOrm()
    await expect.poll(() => existsSync(join(checkout, 'started'))).toBe(true)
    const second = startOrm()
    const [message] = await once(second.child.stderr!, 'data')
    rmSync(join(checkout, 'hold'))
    await Promise.all([first, second])
    expect(String(message)).toContain('another command is installing')
    expect(npmCommands()).toBe('ci ')
  })

  test('is linked again without npm after its link was removed', async () => {
    await useOrm()
    rmSync(join(checkout, 'node_modules/orm'), { recursive: true })
    expect(await useOrm()).toBe('1.0.0 the root\n')
    expect(npmCommands()).toBe('ci ')
  })

  test('follows its lock file', async () => {
    await useOrm()
    lockOrm('2.0.0')
    expect(await useOrm()).toBe('2.0.0 the root\n')
    expect(npmCommands()).toBe('ci install ')
  })

  test('replaces a package in the root only if that has another version', async () => {
    write('node_modules/orm/package.json', '{ "version": "1.0.0" }')
    write('node_modules/orm/index.js', "exports.pg = () => 'as before'")
    expect(await useOrm()).toBe('1.0.0 as before\n')
    lockOrm('2.0.0')
    expect(await useOrm()).toBe('2.0.0 the root\n')
  })
})

test('the root and the packages in dev-dependencies/ do not compete for a name in node_modules', () => {
  const { packages } = readJson('package-lock.json')
  const linked = globSync('dev-dependencies/*/package.json', { cwd: ROOT }).flatMap((file) =>
    Object.keys(readJson(file).devDependencies ?? {}),
  )
  const isTaken = (name: string, at: number) =>
    linked.indexOf(name) < at || `node_modules/${name}` in packages
  expect(linked.filter(isTaken)).toEqual([])
})

function write(path: string, text: string): void {
  mkdirSync(dirname(join(checkout, path)), { recursive: true })
  writeFileSync(join(checkout, path), text)
}

function lockOrm(version: string): void {
  const packages = {
    '': { devDependencies: { orm: version } },
    'node_modules/orm': { version },
    'node_modules/pg': { version: 'the group' },
  }
  write('dev-dependencies/orms/package-lock.json', JSON.stringify({ packages }))
}

/** Returns the version of the ORM, and that of the pg that it loads. */
const useOrm = async (): Promise<string> => (await startOrm()).stdout

function startOrm() {
  const program = `
    require('./scripts/install/dev-dependencies.js').ensurePackages(['orms'])
    console.log(require('orm/package.json').version, require('orm').pg())
  `
  const env = { ...process.env, npm_execpath: join(checkout, 'npm/npm-cli.js') }
  return execute(process.execPath, ['--eval', program], { cwd: checkout, env })
}

const npmCommands = () => readFileSync(join(checkout, 'commands'), 'utf8')

function readJson(file: string) {
  return JSON.parse(readFileSync(join(ROOT, file), 'utf8'))
}
