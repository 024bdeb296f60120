import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFile, mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { get } from 'node:http'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { PostgresServer, requirePostgres } from '../engines/postgres-server.ts'
import { packedPackage } from './packed.ts'

const SLOW = { timeout: 120_000 }
const INSTALL = ['install', '--no-fund', '--no-audit', '--prefer-offline']

/** `npm test` puts this checkout's Node first in PATH, but a user's npm runs on the system's Node. */
const PATH = process.env
  .PATH!.split(delimiter)
  .filter((folder) => !folder.includes('node_modules'))
  .join(delimiter)
const env = { ...process.env, PATH, DATABASE_URL: undefined, NODE_OPTIONS: undefined }
const npm = (args: readonly string[], cwd: string) => promisify(execFile)('npm', args, { cwd, env })

describe.skipIf(process.platform === 'win32')('dure init', { timeout: 300_000 }, () => {
  let directory: string
  let app: string
  const init = (folder: string) => npm(['exec', '--', 'dure', 'init', folder], join(directory, 'tool'))

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'dure-starter-'))
    app = join(directory, 'My App')
    await mkdir(join(directory, 'tool'))
    await writeFile(join(directory, 'tool/package.json'), '{}')
    await npm([...INSTALL, '--omit=optional', await packedPackage()], join(directory, 'tool'))
    await init(app)
    await npm(INSTALL, app)
  }, 600_000)
  afterAll(() => rm(directory, { recursive: true, force: true }))

  /** Runs a script as a terminal does: Ctrl-C reaches all its processes. */
  async function run(script: string, more: Readonly<Record<string, string>> = {}) {
    const [port, consolePort] = await freePorts(2)
    const ports = { PORT: `${port}`, CONSOLE_PORT: `${consolePort}` }
    const child = spawn('npm', ['run', script], {
      cwd: app,
      env: { ...env, ...ports, ...more },
      detached: true,
    })
    let [output, hasEnded] = ['', false]
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    const ended = once(child, 'close').then(() => (hasEnded = true))
    onTestFinished(() => void (hasEnded || process.kill(-child.pid!, 'SIGKILL')))
    const printed = (text: string) => expect.poll(() => output, SLOW).toContain(text)
    await printed('console  http://')
    const order = (id: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}/orders/${id}`, init)
    return {
      printed,
      consoleUrl: `http://127.0.0.1:${consolePort}/`,
      place: async (id: string, body: string) => (await order(id, { method: 'PUT', body })).status,
      stateOf: async (id: string) => ((await (await order(id)).json()) as { state: string }).state,
      async stop() {
        process.kill(-child.pid!, 'SIGINT')
        await ended
        return output
      },
    }
  }

  async function servesOrders(more?: Readonly<Record<string, string>>): Promise<void> {
    const { place, stateOf, printed, consoleUrl, stop } = await run('start', more)
    const tea = '{"item":"tea","cents":450}'
    expect([await place('o-1', tea), await place('o-1', tea), await place('o-2', 'tea')]).toEqual([
      201, 200, 400,
    ])
    await place('o-3', '{"item":"unicorn","cents":1}')
    await expect.poll(() => Promise.all(['o-1', 'o-3'].map(stateOf)), SLOW).toEqual(['done', 'undone'])
    await printed('mail: Thank you for ordering tea')
    expect((await fetch(consoleUrl)).status).toBe(200)
    const [response] = await once(get(consoleUrl, { headers: { host: 'shop.example' } }), 'response')
    expect(response.resume().statusCode).toBe(403)
    expect((await stop()).match(/charged 450|refunded/g)).toEqual(['charged 450', 'refunded'])
  }

  test('writes a starter that compiles, and passes its crash test', async () => {
    expect((await npm(['test'], app)).stdout).toMatch(/pass 1$/m)
  })

  test('its starter runs on a directory', () => servesOrders())

  test.runIf(requirePostgres())('its starter runs on PostgreSQL', async () => {
    await using server = new PostgresServer()
    await server.start()
    await servesOrders({ DATABASE_URL: server.url })
  })

  test('its starter restarts when a file is saved', async () => {
    const { printed, stop } = await run('dev')
    await appendFile(join(app, 'main.ts'), "console.log('saved')\n")
    await printed('saved')
    await stop()
  })

  test('overwrites nothing', async () => {
    const taken = join(directory, 'taken')
    await mkdir(taken)
    await writeFile(join(taken, 'main.ts'), 'mine')
    await expect(init(taken)).rejects.toMatchObject({
      code: 64,
      stderr: expect.stringContaining('already has main.ts'),
    })
    expect([await readdir(taken), await readFile(join(taken, 'main.ts'), 'utf8')]).toEqual([
      ['main.ts'],
      'mine',
    ])
  })
})
