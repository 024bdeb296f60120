import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { open } from '../../src/entries/index.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const entry = new URL('../../src/entries/index.ts', import.meta.url).href
const program = join(import.meta.dirname, 'testdata/exiting.mjs')
const preload = join(import.meta.dirname, 'testdata/slow-writer.cjs')

interface Scenario {
  /** What a storage thread is doing when the program ends. `opened` is when `open` has resolved. */
  readonly moment: 'starting' | 'loading' | 'opening' | 'opened' | 'flushing'
  readonly ending:
    | 'exit'
    | 'exit on a slow disk'
    | 'throw'
    | 'exit from a listener'
    | 'terminate'
    | 'cancelled exit'
  readonly stores?: number
  readonly inWorker?: boolean
}

async function run({ stores = 1, ...scenario }: Scenario) {
  const home = temporaryDirectory('exit')
  const directories = Array.from({ length: stores }, (_, i) => join(home, `${i}`))
  const child = spawn(process.execPath, [program, JSON.stringify({ ...scenario, entry, directories })], {
    env: { ...process.env, NODE_OPTIONS: `--require ${JSON.stringify(preload)}` },
    timeout: 60_000,
    killSignal: 'SIGKILL',
  })
  const [stdout, stderr, [code, signal]] = await Promise.all([
    text(child.stdout),
    text(child.stderr),
    once(child, 'exit'),
  ])
  return { ended: code ?? signal, stdout, stderr, directories }
}

const slow = { timeout: 90_000 }

test.for<[Scenario, number]>([
  [{ moment: 'starting', ending: 'exit' }, 7],
  [{ moment: 'loading', ending: 'exit' }, 7],
  [{ moment: 'loading', ending: 'throw' }, 1],
  [{ moment: 'loading', ending: 'exit from a listener' }, 7],
  [{ moment: 'opening', ending: 'exit', stores: 3 }, 7],
  [{ moment: 'flushing', ending: 'exit on a slow disk' }, 7],
  [{ moment: 'loading', ending: 'exit', inWorker: true }, 7],
  [{ moment: 'opened', ending: 'terminate', inWorker: true }, 1],
  [{ moment: 'flushing', ending: 'terminate', inWorker: true }, 1],
])('a program that ends with %j has its own exit code', slow, async ([scenario, code]) => {
  const { ended, stdout, stderr } = await run(scenario)
  expect({ ended, stdout }, stderr).toEqual({ ended: code, stdout: '' })
  expect(stderr).toEqual(scenario.ending === 'throw' ? expect.stringContaining('Error: planned') : '')
})

test('an exit during a flush keeps what was written', slow, async () => {
  const { ended, stderr, directories } = await run({ moment: 'flushing', ending: 'exit' })
  expect(ended, stderr).toBe(7)
  await using dure = await open({ directory: directories[0]! })
  expect((await dure.keyspace('rows').get('key')).value).toBe('kept')
})

test('the storage thread continues after an exit that a listener has cancelled', slow, async () => {
  const { stdout, stderr } = await run({ moment: 'loading', ending: 'cancelled exit' })
  expect(stdout, stderr).toBe('closed\n')
})
