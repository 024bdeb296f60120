import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Descendants } from '../../src/cli/child-process/descendants.ts'
import { askSupervisor } from '../../src/cluster/supervisor/control-client.ts'
import { freeBasePort } from '../../src/proof/clusters/free-ports.ts'
import { skipWithout } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const MAIN = join(import.meta.dirname, '../../src/cli/main.ts')
const SOON = { timeout: 60_000, interval: 50 }

/** Records its signals and its input. After SIGTERM it writes to the cluster and exits, unless it is told to stay. */
const APP = `
import { appendFileSync, writeFileSync } from 'node:fs'
const record = (line) => appendFileSync('record', line + '\\n')
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => record(signal))
process.once('SIGTERM', async () => {
  const url = 'http://' + process.env.DURE_HTTP.split('=')[1] + '/v1/keys/last'
  const response = await fetch(url, { method: 'PUT', body: '1' })
  record(response.ok ? 'saved' : 'refused')
  if (!process.argv.includes('stay')) process.exit()
})
process.stdin.on('data', (bytes) => record('read ' + bytes))
setInterval(() => {}, 1_000)
writeFileSync('pid', String(process.pid))
`
const NODE = process.execPath

/** Runs `dure up` in its own process group, as a shell does, until the application has started. */
async function up(...program: readonly string[]) {
  skipWithout('posix')
  const directory = temporaryDirectory('up')
  const path = (name: string) => join(directory, name)
  const read = (name: string) => (existsSync(path(name)) ? readFileSync(path(name), 'utf8') : '')
  writeFileSync(path('app.mjs'), APP)
  writeFileSync(path('package.json'), JSON.stringify({ scripts: { dev: `exec "${NODE}" app.mjs` } }))
  const flags = ['--nodes=1', '--otlp-port=0', '--directory=data', `--base-port=${await freeBasePort()}`]
  const child = spawn(NODE, [MAIN, 'up', ...flags, '--', ...program], { cwd: directory, detached: true })
  const exited = once(child, 'exit')
  let output = ''
  child.stderr.setEncoding('utf8').on('data', (text: string) => (output += text))
  const trees = [new Descendants(child.pid!)]
  onTestFinished(async () => {
    for (const tree of trees) tree.kill('SIGKILL')
    await exited
  })
  await expect.poll(() => read('pid') || output, SOON).toMatch(/^\d+$/)
  const pid = Number(read('pid'))
  trees.push(new Descendants(pid))
  const living = () => trees.flatMap((tree) => [...tree.living()])
  living()
  return {
    child,
    pid,
    exited,
    living,
    output: () => output,
    record: () => read('record').split('\n').slice(0, -1),
    /** Signals the whole group, as a terminal does. */
    signal: (signal: NodeJS.Signals) => process.kill(-child.pid!, signal),
    down: () => askSupervisor(path('data'), { command: 'stop' }),
  }
}

type Running = Awaited<ReturnType<typeof up>>

async function expectGracefulEnd({ exited, record, living }: Running): Promise<void> {
  const ending = await exited
  expect(record()).toEqual(['SIGTERM', 'saved'])
  expect(ending).toEqual([0, null])
  expect(living()).toEqual([])
}

test.for(['SIGINT', 'SIGTERM', 'SIGHUP'] as const)(
  'after %s, the program gets one SIGTERM and can still write to the cluster',
  async (signal) => {
    const running = await up(NODE, 'app.mjs')
    running.signal(signal)
    await expectGracefulEnd(running)
  },
)

test('dure down stops the program before the nodes', async () => {
  const running = await up(NODE, 'app.mjs')
  await running.down()
  expect(running.record()).toEqual(['SIGTERM', 'saved'])
  await expectGracefulEnd(running)
})

test.for([
  ['a shell, which forwards no signal', `"${NODE}" app.mjs; true`],
  ['npm, which forwards signals', 'exec npm run dev'],
  ['npm in a shell', 'npm run dev; true'],
] as const)('an application that is started by %s gets one SIGTERM', async ([, script]) => {
  const running = await up('sh', '-c', script)
  running.signal('SIGINT')
  await expectGracefulEnd(running)
})

test('a background process of a program that has ended stops with the cluster', async () => {
  const running = await up('sh', '-c', `"${NODE}" app.mjs &`)
  await expect.poll(running.output, SOON).toContain('The program has ended with exit code 0')
  await running.down()
  await expectGracefulEnd(running)
})

test('the program keeps its grace period when the output of dure up is closed', async () => {
  const running = await up(NODE, 'app.mjs')
  running.child.stderr.destroy()
  running.signal('SIGHUP')
  await expectGracefulEnd(running)
})

test('a program that does not exit is killed after its grace period', async () => {
  const running = await up('sh', '-c', `"${NODE}" app.mjs stay; true`)
  running.signal('SIGINT')
  await expectGracefulEnd(running)
})

test('a second Ctrl-C leaves no process behind', async () => {
  const { child, signal, living } = await up('sh', '-c', `"${NODE}" app.mjs stay; true`)
  // Signals in quick succession count as one key press, so keep pressing.
  await expect.poll(() => child.exitCode ?? child.signalCode ?? signal('SIGINT'), SOON).not.toBe(true)
  await expect.poll(living, SOON).toEqual([])
})

test('Ctrl-\\ leaves no process behind', async () => {
  const { signal, living } = await up('sh', '-c', `"${NODE}" app.mjs stay; true`)
  signal('SIGQUIT')
  await expect.poll(living, SOON).toEqual([])
})

test('the program reads the standard input, and Ctrl-Z suspends it until dure up continues', async () => {
  skipWithout('linux')
  const { child, pid, signal, record } = await up(NODE, 'app.mjs')
  const states = () =>
    [child.pid, pid].map((id) => readFileSync(`/proc/${id}/stat`, 'utf8').split(') ')[1]![0])
  signal('SIGTSTP')
  await expect.poll(states, SOON).toEqual(['T', 'T'])
  signal('SIGCONT')
  child.stdin.write('hello')
  await expect.poll(record, SOON).toEqual(['read hello'])
})
