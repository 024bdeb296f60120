import { copyFile, mkdir, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import pg from 'pg'
import { expect, vi } from 'vitest'
import { integrationChecks, sendTo } from './integration-checks.ts'
import type { Environment, Program, Project } from './project.ts'
import { stopWithOpenRequests, withSlowRoutes } from './shutdown-check.ts'

export interface Context {
  readonly project: Project
  /** The path of the packed package. */
  readonly tarball: string
  /** Returns the environment that names a new, empty PostgreSQL database. */
  readonly database: () => Promise<Environment>
  /** Returns the environment that names a new cluster. */
  readonly cluster: () => Promise<Environment>
}

/** What a reader does with a guide, once its packages are installed and its programs are saved. */
export type Scenario = (context: Context) => Promise<void>

const ROOT = join(import.meta.dirname, '../../..')
const ADDRESS = /http:\/\/127\.0\.0\.1:[1-9]\d*(?=\s)/
const NEXT_ON_LOOPBACK = '--hostname 127.0.0.1 --port 0'

/** Follows the guide of Express, Fastify or Hono, and then runs a server that uses every export of the integration. */
export const webServer =
  (framework: string): Scenario =>
  async ({ project, database }) => {
    for (const file of ['application.ts', `${framework}.ts`, 'slow-work.cjs'])
      await copyFile(join(import.meta.dirname, 'testdata', file), join(project.directory, file))
    await project.write('tsconfig.json', { compilerOptions: WEB_COMPILER_OPTIONS })
    await project.run(`node ${join(ROOT, 'node_modules/typescript/bin/tsc')}`)
    const server = project.start(project.documented('node server.ts'), { ...(await database()), PORT: '0' })
    await signUpTwice(server, server)
    expect(await server.stop(), server.output()).toBe(0)

    await project.write('slow-server.ts', withSlowRoutes(framework, project.source('server.ts')))
    const slow = project.start('node slow-server.ts', { ...(await database()), PORT: '0' })
    expect(await stopWithOpenRequests(slow, await slow.printed(ADDRESS)), slow.output()).toBe(0)

    const complete = project.start(`node ${framework}.ts`, await database())
    const send = sendTo(await complete.printed(ADDRESS))
    for (const [name, check] of Object.entries(integrationChecks)) {
      await check(send).catch((cause: unknown) => {
        throw new Error(`${name} failed. The server printed:\n${complete.output()}`, { cause })
      })
    }
  }

const WEB_COMPILER_OPTIONS = {
  strict: true,
  noEmit: true,
  skipLibCheck: true,
  module: 'nodenext',
  types: ['node'],
  allowImportingTsExtensions: true,
  // An export that a server only imports does not count as used.
  noUnusedLocals: true,
}

export const nextServer =
  (...buildFlags: readonly string[]): Scenario =>
  async ({ project, database }) => {
    const build = [project.documented('npx next build'), ...buildFlags].join(' ')
    const start = `${project.documented('npx next start')} ${NEXT_ON_LOOPBACK}`

    // The build has no database.
    expect(await project.run(build)).not.toMatch(/warning/i)
    const withWorker = project.start(start, await database())
    await signUpTwice(withWorker, withWorker)
    await withWorker.stop()

    await rm(join(project.directory, 'instrumentation.ts'))
    await project.run(build)
    const env = await database()
    const worker = project.start(project.documented('node worker.mjs'), env)
    await signUpTwice(project.start(start, env), worker)
    expect(await worker.stop(), worker.output()).toBe(0)

    await signUpForCron(project.start(start, { ...(await database()), CRON_SECRET: 'secret' }))
  }

/** With no worker running, the cron route sends the mail before it responds. */
async function signUpForCron(server: Program): Promise<void> {
  const url = await server.printed(ADDRESS)
  await fetch(`${url}/signups`, { method: 'POST', body: JSON.stringify({ email: 'cron@example.com' }) })
  expect((await fetch(`${url}/cron`)).status).toBe(401)
  expect(server.output()).not.toContain('sent a welcome mail')
  expect((await fetch(`${url}/cron`, { headers: { authorization: 'Bearer secret' } })).status).toBe(200)
  await server.printed(/sent a welcome mail to cron@example.com/)
}

export const nextHotReload: Scenario = async ({ project, database }) => {
  const edit = (revision: number) =>
    project.write('lib/jobs.ts', `${project.source('lib/jobs.ts')}export const revision = ${revision}\n`)
  await edit(1)
  await project.write(
    'app/probe/route.ts',
    `import { getDure, revision } from '../../lib/jobs'
    export async function GET() {
      const dure: object & { mark?: string } = await getDure()
      return Response.json({ revision, instance: (dure.mark ??= crypto.randomUUID()) })
    }`,
  )
  const server = project.start(`npx next dev ${NEXT_ON_LOOPBACK}`, await database())
  const url = `${await server.printed(ADDRESS)}/probe`
  const probe = async () => (await (await fetch(url)).json()) as { revision: number; instance: string }
  const { instance } = await probe()
  for (const revision of [2, 3]) {
    await edit(revision)
    await vi.waitFor(async () => expect(await probe()).toEqual({ revision, instance }), {
      timeout: 60_000,
      interval: 250,
    })
  }
  await signUpTwice(server, server)
}

/** `jest` is the test script of that version's template. */
export const nestServer =
  (jest: string): Scenario =>
  async ({ project, database }) => {
    await project.write('package.json', { private: true, scripts: { test: jest }, jest: NEST_JEST })
    await project.write('tsconfig.json', { compilerOptions: NEST_COMPILER_OPTIONS })
    await project.write('tsconfig.build.json', {
      extends: './tsconfig.json',
      compilerOptions: { rootDir: './src' },
      include: ['src'],
      exclude: ['**/*spec.ts'],
    })
    expect(await project.run(`${project.documented('npm test')} -- mails`)).toMatch(/Tests: +1 passed/)
    const withFlag = 'node --experimental-vm-modules node_modules/jest/bin/jest.js'
    project.documented(`npm pkg set scripts.test="${withFlag}"`)
    expect(await project.run(`${withFlag} users`)).toMatch(/Tests: +1 passed/)
    for (const file of ['nest-shutdown.cjs', 'slow-work.cjs'])
      await copyFile(join(import.meta.dirname, 'testdata', file), join(project.directory, file))
    await project.run(project.documented('npx nest build'))
    const env = await database()
    const server = project.start(project.documented('node dist/main'), { ...env, PORT: '0' })
    await signUpBehindGuard(server, env)
    await server.stop()
    expect(server.output()).toContain('Dure is closed')
    expect(server.output()).not.toContain('ERROR')

    const slow = project.start('node nest-shutdown.cjs', await database())
    await stopWithOpenRequests(slow, await slow.printed(ADDRESS))
    expect(slow.output()).toContain('Dure is closed')
  }

/** A response is replayed only to its own user, and only while the guard admits that user. */
async function signUpBehindGuard(server: Program, { DATABASE_URL }: Environment): Promise<void> {
  const url = `${await server.printed(ADDRESS)}/signups`
  const client = new pg.Client(DATABASE_URL)
  await client.connect()
  await using cleanup = new AsyncDisposableStack()
  cleanup.defer(() => client.end())
  await client.query(`insert into tokens (value, owner) values ('a', 'alice'), ('b', 'bob')`)
  const signUp = async (token: string, email: string) => {
    const headers = {
      'content-type': 'application/json',
      'idempotency-key': 'k-1',
      authorization: `Bearer ${token}`,
    }
    const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify({ email }) })
    return { status: response.status, body: await response.text() }
  }
  const first = await signUp('a', 'alice@example.com')
  expect(first, server.output()).toEqual({ status: 202, body: '{"id":"welcome-alice@example.com"}' })
  // If the route ran again, its insert would fail.
  expect(await signUp('a', 'alice@example.com')).toEqual(first)
  expect(await signUp('b', 'bob@example.com')).toEqual({
    status: 202,
    body: '{"id":"welcome-bob@example.com"}',
  })
  await client.query(`delete from tokens where value = 'a'`)
  expect(await signUp('a', 'alice@example.com')).toMatchObject({ status: 403 })
  await server.printed(/sent a welcome mail to alice@example\.com/)
}

/** The settings of `nest new` that affect how a package is resolved and loaded. */
const NEST_JEST = {
  moduleFileExtensions: ['js', 'json', 'ts'],
  rootDir: 'src',
  testRegex: '.*\\.spec\\.ts$',
  transform: { '^.+\\.(t|j)s$': 'ts-jest' },
  testEnvironment: 'node',
}
const NEST_COMPILER_OPTIONS = {
  module: 'nodenext',
  moduleResolution: 'nodenext',
  esModuleInterop: true,
  isolatedModules: true,
  declaration: true,
  emitDecoratorMetadata: true,
  experimentalDecorators: true,
  target: 'ES2023',
  types: ['node', 'jest'],
  rootDir: '.',
  outDir: './dist',
  skipLibCheck: true,
  strict: true,
}

export const esbuildBundles: Scenario = async ({ project, database }) => {
  const outputs = { esm: 'out/app.mjs', cjs: 'out/app.cjs' }
  for (const [format, file] of Object.entries(outputs)) {
    const command = `npx esbuild app.ts --bundle --platform=node --format=${format} --outfile=${file}`
    await project.run(project.documented(command))
  }
  // A bundle must not need the package beside it.
  await rm(join(project.directory, 'node_modules/dure'), { recursive: true })
  for (const env of [{}, await database()]) {
    expect(await project.run(project.documented(`node ${outputs.esm}`), env)).toBe('run 1\n')
    expect(await project.run(project.documented(`node ${outputs.cjs}`), env)).toBe('run 2\n')
  }
  // On PostgreSQL, the CommonJS bundle is self-contained.
  await rm(join(project.directory, 'node_modules'), { recursive: true })
  expect(await project.run(`node ${outputs.cjs}`, await database())).toBe('run 1\n')
}

/** Runs the program twice on a directory, on PostgreSQL and on a cluster. */
export const onEveryStore =
  (command: string): Scenario =>
  async ({ project, database, cluster }) => {
    for (const env of [{}, await database(), await cluster()]) {
      for (const output of ['run 1\n', 'run 2\n'])
        expect(await project.run(project.documented(command), env)).toBe(output)
    }
  }

/** Replaces what npm has installed, except pnpm itself. */
export const pnpmInstall: Scenario = async (context) => {
  const { project, tarball } = context
  const inProject = (path: string) => join(project.directory, path)
  await mkdir(inProject('tools'))
  await rename(inProject('node_modules'), inProject('tools/node_modules'))
  await rm(inProject('package-lock.json'))
  await project.write('package.json', { private: true, type: 'module' })
  await copyFile(tarball, inProject('dure.tgz'))
  const add = project.documented('pnpm add ./dure.tgz pg')
  await project.run(`tools/node_modules/.bin/${add}`)
  await onEveryStore('node app.ts')(context)
  expect(await project.run('npx dure --version')).toMatch(/^\d+\.\d+\.\d+/)
}

/** Sends one request twice. Both responses name the same job, and the worker runs it. */
async function signUpTwice(server: Program, worker: Program): Promise<void> {
  const url = `${await server.printed(ADDRESS)}/signups`
  const signUp = async () => {
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'idempotency-key': 'k-1' },
      body: JSON.stringify({ email: 'alice@example.com' }),
    })
    const body = await response.text()
    expect(response.status, `${body}\n${server.output()}`).toBe(202)
    return JSON.parse(body) as unknown
  }
  const first = await signUp()
  expect(first).toEqual({ id: expect.any(String) })
  expect(await signUp()).toEqual(first)
  await worker.printed(/sent a welcome mail to alice@example\.com/)
}
