import { readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it } from 'vitest'
import { systemHas } from '../../../test/support/system-features.ts'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { waitFor } from '../../proof/clusters/wait-for.ts'
import { type Ran, runInProcess } from '../testing/run-in-process.ts'

const directory = temporaryDirectory('maelstrom-test')

const program = resolve('src/cli/maelstrom/testing/program-process.ts')
let stores = 0

interface Tested extends Ran {
  readonly store: string
}

async function maelstrom(
  options: readonly string[],
  words: readonly string[],
  {
    store = join(directory, String(stores++)),
    interrupted,
  }: { readonly store?: string; readonly interrupted?: AbortSignal } = {},
): Promise<Tested> {
  const ran = await runInProcess(
    ['maelstrom', 'test', ...options, '--store', store, '--', ...words],
    interrupted === undefined ? {} : { interrupted },
  )
  return { ...ran, store }
}

/** Runs one of the test programs through `sh`, which records its pid. */
const noted = (name: string): readonly [options: string[], words: string[]] => [
  ['--bin', 'sh', '--node-count', '3', '--rate', '50', '-w', name],
  ['-c', `echo $$ > $DURE_NODE_DIRECTORY/pid; exec "${process.execPath}" "${program}" ${name}`],
]

const isRunning = (pid: number): boolean => {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

describe.runIf(systemHas('posix')).concurrent('dure maelstrom test', () => {
  it('records the run, so that it can be checked again', async () => {
    const [options, words] = noted('lin-kv')
    const { code, stdout, stderr, store } = await maelstrom(
      [
        ...options,
        // A stall of a busy machine can leave a shorter run without a fault or enough calls, and so without a verdict.
        '--time-limit',
        '8',
        '--nemesis',
        'kill,pause',
        '--nemesis-interval',
        '0.4',
        '--json',
        '--seed',
        '7',
      ],
      words,
    )
    expect([code, stderr]).toEqual([0, expect.stringMatching(/^lin-kv on 3 nodes, seed 7\n/)])
    const run = join(store, readlinkSync(join(store, 'latest')))
    const results = JSON.parse(stdout)
    const { directory: _, ...recorded } = results
    expect(recorded).toMatchObject(JSON.parse(readFileSync(join(run, 'results.json'), 'utf8')))
    expect(results).toMatchObject({
      verdict: 'valid',
      seed: 7,
      calls: { read: { acknowledged: expect.any(Number) } },
      messages: { clients: { sent: expect.any(Number) } },
      faults: { kill: expect.any(Number), pause: expect.any(Number) },
      problems: [],
      replayCommand: expect.stringMatching(
        /^dure maelstrom test --workload lin-kv --bin sh .* --seed 7 -- -c 'echo/,
      ),
    })
    expect(readFileSync(join(run, 'index.html'), 'utf8')).toContain('lin-kv')
    expect(readdirSync(join(run, 'node-logs'))).toEqual(['n1.log', 'n2.log', 'n3.log'])
    for (const file of ['history.jsonl', 'history.edn']) {
      const again = await runInProcess(['check', join(run, file), '--model', 'cas-register'])
      expect([file, again.code, again.stdout.slice(0, 5)]).toEqual([file, 0, 'valid'])
    }
    const again = await runInProcess(['test', '--check', run, '--json'])
    expect([again.code, JSON.parse(again.stdout)]).toEqual([0, results])
    const messages = readFileSync(join(run, 'messages.jsonl'), 'utf8').trim().split('\n')
    expect(JSON.parse(messages[0]!)).toMatchObject({ event: 'sent', dest: 'n1', body: { type: 'init' } })
  })

  it('leaves no process behind, even when it is interrupted in the middle of a fault', async () => {
    const [options, words] = noted('echo')
    const interrupted = new AbortController()
    const faults = ['--nemesis', 'pause', '--nemesis-interval', '0.2', '--time-limit', '60', '--log-stderr']
    const store = join(directory, 'interrupted')
    const running = maelstrom([...options, ...faults], words, { store, interrupted: interrupted.signal })
    await waitFor('a node that is paused', 20_000, async () => {
      const said = readFileSync(join(store, readlinkSync(join(store, 'latest')), 'history.jsonl'), 'utf8')
      return said.includes('begin-pause') || undefined
    })
    interrupted.abort()
    const { code } = await running
    expect(code).toBe(130)
    const data = join(store, readlinkSync(join(store, 'latest')), 'node-data')
    const processes = ['n1', 'n2', 'n3'].map((node) => Number(readFileSync(join(data, node, 'pid'), 'utf8')))
    expect(processes.filter(isRunning)).toEqual([])
  })

  it.for<[what: string, script: string, told: RegExp]>([
    [
      'ends',
      'read line; echo "no module named json" >&2; exit 3',
      /^invalid {2}n1 ended with exit code 3: it should run until.*the end of its stderr, from .*n1\.log:.*\| no module named json/ms,
    ],
    [
      'writes a line that is not a message',
      'echo "Listening on port 8080"; cat > /dev/null',
      /^invalid {2}n1 wrote an invalid message to stdout: it is not JSON.*it wrote +Listening on port 8080.*expected +\{"src": "n1"/ms,
    ],
  ])('reports a program that %s', async ([, script, told]) => {
    const { code, stdout } = await maelstrom(
      ['--bin', 'sh', '--node-count', '1', '-w', 'echo'],
      ['-c', script],
    )
    expect(code).toBe(1)
    expect(stdout).toMatch(told)
  })

  it('explains invalid arguments', async () => {
    const file = join(directory, 'plain.py')
    writeFileSync(file, '')
    const asked: readonly (readonly [readonly string[], RegExp])[] = [
      [['--bin', './nothing.py'], /there is no such file/],
      [['--bin', file], /chmod \+x/],
      [['--bin', 'no-such-program'], /it is not in PATH: give the path/],
      [['--bin', 'package.json'], /for the file in this directory, use \.\/package\.json/],
      [['--bin', directory], /it is a directory/],
      [['--bin', 'sh', '-w', 'lin-tv'], /lin-tv.*use echo, unique-ids/],
      [['--bin', 'sh', '--nemesis', 'fire'], /"fire" is not a kind of fault/],
      [['--bin', 'sh', '--concurrency', 'n4'], /10, 4n/],
      [['--bin', 'sh', '-w', 'broadcast', '--concurrency', '2'], /reads every node at the end/],
      [['--bin', 'sh', '--topology', 'ring'], /unknown topology "ring"/],
      [['--bin', 'sh', '--availability', 'all'], /total, or a fraction/],
      [[], /--bin/],
    ]
    for (const [options, told] of asked) {
      const { code, stderr } = await maelstrom(options, [])
      expect([options, code, stderr]).toEqual([options, 64, expect.stringMatching(told)])
    }
  })
})
