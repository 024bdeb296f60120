import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdir, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { codeBlocks, toldOutput } from '../support/pages/page.ts'
import { PostgresServer, requirePostgres } from '../support/servers/postgres-server.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { chapters, firstExample, inFunction, replacingOpen, withoutClient } from './handbook-examples.ts'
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
  let main: string
  const init = (folder: string) => npm(['exec', '--', 'dure', 'init', folder], join(directory, 'tool'))

  beforeAll(async () => {
    directory = temporaryDirectory('starter')
    app = join(directory, 'My App')
    await mkdir(join(directory, 'tool'))
    await writeFile(join(directory, 'tool/package.json'), '{}')
    await npm([...INSTALL, '--omit=optional', await packedPackage()], join(directory, 'tool'))
    await init(app)
    await npm(INSTALL, app)
    main = await readFile(join(app, 'main.ts'), 'utf8')
    // The packages that the handbook's examples import.
    for (const name of ['express', 'pino'])
      await symlink(join(import.meta.dirname, '../../node_modules', name), join(app, 'node_modules', name))
  }, 600_000)

  /** Saves a file for one test, by a rename, as many editors do. */
  async function save(name: string, text: string): Promise<void> {
    const path = join(app, name)
    onTestFinished(() => (name === 'main.ts' ? writeFile(path, main) : rm(path, { force: true })))
    await writeFile(`${path}~`, text)
    await rename(`${path}~`, path)
  }

  /** Runs commands to their end. It skips npx, which only adds time, and allows for a busy machine. */
  async function shell(lines: string): Promise<string> {
    const script = lines
      .replaceAll('npx dure', '$& --timeout-ms 60000')
      .replaceAll('npx ', 'node_modules/.bin/')
    return (await promisify(execFile)('sh', ['-ec', script], { cwd: app, env })).stdout
  }

  const readmeBlock = async (start: string): Promise<string> =>
    codeBlocks(await readFile(join(app, 'README.md'), 'utf8')).find(({ code }) => code.startsWith(start))!
      .code

  /** Runs a command as a terminal does: Ctrl-C reaches all its processes. */
  async function run(line: string, more: Readonly<Record<string, string>> = {}, cwd = app) {
    const [port, consolePort] = await freePorts(2)
    const ports = { PORT: `${port}`, CONSOLE_PORT: `${consolePort}` }
    const child = spawn('sh', ['-c', `exec ${line}`], {
      cwd,
      env: { ...env, ...ports, ...more },
      detached: true,
    })
    let [output, hasEnded] = ['', false]
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk))
    const ended = once(child, 'close').then(() => (hasEnded = true))
    onTestFinished(() => void (hasEnded || process.kill(-child.pid!, 'SIGKILL')))
    const printed = (text: string) => expect.poll(() => output, SLOW).toContain(text)
    await printed('http://')
    const order = (id: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}/orders/${id}`, init)
    return {
      printed,
      url: /http:\S+/.exec(output)![0],
      consoleUrl: `http://127.0.0.1:${consolePort}/`,
      consoleLogin: () => /console +http:\/\/(\S+)@/.exec(output)![1]!,
      place: async (id: string, body: string) => (await order(id, { method: 'PUT', body })).status,
      stateOf: async (id: string) => ((await (await order(id)).json()) as { state: string }).state,
      async stop() {
        process.kill(-child.pid!, 'SIGINT')
        await ended
        return output
      },
    }
  }

  async function servesOrders(...command: Parameters<typeof run>): Promise<void> {
    const { place, stateOf, printed, url, consoleUrl, consoleLogin, stop } = await run(...command)
    expect(await (await fetch(url)).text()).toContain(`curl ${url}/orders/o-1`)
    await expect.poll(async () => (await fetch(`${url}/readyz`)).status, SLOW).toBe(200)
    const tea = '{"item":"tea","cents":450}'
    expect([await place('o-1', tea), await place('o-1', tea), await place('o-2', 'tea')]).toEqual([
      201, 200, 400,
    ])
    expect(await place('o-1', '{"item":"tea","cents":1}')).toBe(409)
    await place('o-3', '{"item":"unicorn","cents":1}')
    await expect.poll(() => Promise.all(['o-1', 'o-3'].map(stateOf)), SLOW).toEqual(['done', 'undone'])
    await printed('mail: Thank you for ordering tea')
    const headers = { authorization: `Basic ${btoa(consoleLogin())}` }
    expect((await fetch(consoleUrl, { headers })).status).toBe(200)
    expect((await fetch(`${consoleUrl}v1/range`)).status).toBe(401)
    expect((await stop()).match(/charged 450|refunded/g)).toEqual(['charged 450', 'refunded'])
  }

  test('writes a starter that compiles, and passes its crash test', async () => {
    expect((await npm(['test'], app)).stdout).toMatch(/pass 1$/m)
  })

  test('its starter runs on a directory', () => servesOrders('npm start'))

  test('its starter does not start in production without a database', async () => {
    await expect(shell('NODE_ENV=production node main.ts')).rejects.toThrow('DATABASE_URL is not set')
  })

  test.runIf(requirePostgres())(
    'its build runs on PostgreSQL, without the sources and the development packages',
    async () => {
      const [build, start] = (await readmeBlock('npm run build')).split('\n')
      await shell(build!)
      expect((await readdir(join(app, 'dist'))).filter((name) => name.endsWith('.js'))).toEqual([
        'main.js',
        'orders.js',
      ])
      const deployed = join(directory, 'deployed')
      for (const name of ['dist', 'vendor', 'package.json', 'package-lock.json'])
        await cp(join(app, name), join(deployed, name), { recursive: true })
      // npm caches two forms of a package's metadata. The one for `ci` may be too old to have the locked version.
      await npm(['ci', '--omit=dev', '--no-fund', '--no-audit'], deployed)
      await using server = new PostgresServer()
      await server.start()
      await servesOrders(start!, { DATABASE_URL: server.url }, deployed)
    },
  )

  test('its starter reloads during a slow step without being killed, and recovers from a syntax error', async () => {
    const slow = main.replace('async ship(item) {', "$& console.log('shipping'); await sleep(600_000)")
    await save('main.ts', `${slow}process.on('exit', (code) => console.log('exited with', code))`)
    const { place, printed, stop } = await run('npm run dev')
    await place('slow', '{"item":"piano","cents":7}')
    await printed('shipping')
    await save('main.ts', 'const')
    await printed('restarting')
    await save('main.ts', 'const =')
    await printed('main.ts has failed')
    await save('main.ts', main)
    await printed('shipped piano')
    expect((await stop()).match(/charged 7|exited with.*|killing/g)).toEqual(['charged 7', 'exited with 0'])
  })

  describe.runIf(requirePostgres())('the handbook', () => {
    const pasted = ['jobs', 'schedules', 'events', 'sagas', 'coordination', 'errors']
    const examples = pasted.map(firstExample).map(withoutClient)
    const withPino = chapters.logging!.examples.find((code) => code.includes('pino()'))!

    test('has no chapter whose first example is not tried here', () => {
      const others = ['getting-started', 'web-frameworks', 'unit-testing']
      // Like all complete programs, the first examples of these run in `pages/handbook.system.test.ts`.
      const complete = ['comparison', 'postgres', 'logging', 'production']
      expect(Object.keys(chapters).toSorted()).toEqual([...pasted, ...others, ...complete].toSorted())
    })

    test('has first examples that compile together at the end of main.ts', async () => {
      await save('main.ts', replacingOpen(main, withPino) + examples.join(''))
      await shell('npx tsc --noEmit')
    })

    test('has examples and commands that work on the running starter', async () => {
      const manifest = join(app, 'package.json')
      await writeFile(manifest, (await readFile(manifest, 'utf8')).replace('dure postgres', '$& --port 0'))
      const report = chapters.schedules!.examples.find((code) => code.includes('dure.schedule('))!
      await save(
        'main.ts',
        [
          main,
          ...examples.map(inFunction),
          "const writeReport = () => console.log('wrote the report')",
          inFunction(report.replace(/cron: .*?(?= \})/, 'everyMs: 1_000')),
          // The workers must outlive the functions that started them.
          "console.log(await (await dure.queue('mails').add({ to: 'bob' })).result())",
        ].join('\n'),
      )
      const { place, printed, stop } = await run('npm run dev:postgres')
      for (const line of [...examples.map(toldOutput), 'wrote the report', 'sent to bob']) await printed(line)

      await place('o-1', '{"item":"tea","cents":450}')
      await printed('shipped tea')
      const [setUrl, show] = (await readmeBlock('export')).split('\n')
      const command = (chapter: string, words: string) =>
        shell(`${setUrl}\n${chapters[chapter]!.commands.find((line) => line.includes(words))}`)
      expect(await shell(`${setUrl}\n${show}`)).toContain('charge')
      expect(await command('sagas', 'saga show')).toContain('cooling-off period')
      expect(await command('postgres', 'queue list')).toContain('mails')
      await command('jobs', 'dead-letter list')
      await command('schedules', 'run-now')
      await printed('sent a digest to alice')

      await save('app.mjs', firstExample('getting-started'))
      await save(
        'main.ts',
        [
          replacingOpen(main, withPino),
          "await dure.queue('mails').work(({ data }) => Promise.reject(new Error('no mailbox for ' + data.to)))",
          "await (await import('./app.mjs')).mails.add({ to: 'carol' })",
        ].join('\n'),
      )
      await printed('"message":"no mailbox for carol"')

      await save('server.ts', firstExample('web-frameworks'))
      const server = await run('env DATABASE_URL=$(cat data/postgres/url) node server.ts')
      // Restore the starter, so that only this server takes the mail.
      await save(
        'main.ts',
        `${main}console.log('restored')\nprocess.on('exit', () => console.log('shut down'))`,
      )
      await printed('restored')
      const headers = { 'content-type': 'application/json', 'idempotency-key': 'k-1' }
      await fetch(`${server.url}/signups`, { method: 'POST', headers, body: '{"email":"dan"}' })
      await server.printed('sent a welcome mail to dan')
      await server.stop()
      expect(await stop()).toContain('shut down')
    })

    test('has a first unit test that passes in the starter', async () => {
      await save('trial.spec.mjs', firstExample('unit-testing'))
      expect(await shell('node --test trial.spec.mjs')).toMatch(/pass 1$/m)
    })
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
