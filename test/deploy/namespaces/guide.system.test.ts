import { type ChildProcess, execFile, execFileSync, spawn, spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { DashboardState } from '../../../src/server/observer/dashboard-state.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const root = join(import.meta.dirname, '../../..')
const DURE = join(root, 'bin/dure.js')
const NODES = [1, 2, 3]
const connect = NODES.map((node) => `10.0.0.${node}:7001`).join()
/** How long each workload runs. */
const SECONDS = Number(process.env.DURE_NAMESPACES ?? 1)

/** Network namespaces that act as three servers and an operator's machine. The host's network is not changed. */
class Machines {
  readonly #name = `dure-${process.pid}`
  readonly #made: string[] = []
  readonly #running: ChildProcess[] = []

  constructor() {
    const person = this.#make(0)
    ip('-n', person, 'link', 'add', 'switch', 'type', 'bridge')
    ip('-n', person, 'addr', 'add', '10.0.0.100/24', 'dev', 'switch')
    ip('-n', person, 'link', 'set', 'switch', 'up')
    for (const node of NODES) {
      const machine = this.#make(node)
      ip('-n', person, 'link', 'add', `to-${node}`, 'type', 'veth', 'peer', 'name', 'net', 'netns', machine)
      ip('-n', person, 'link', 'set', `to-${node}`, 'master', 'switch', 'up')
      ip('-n', machine, 'addr', 'add', `10.0.0.${node}/24`, 'dev', 'net')
      ip('-n', machine, 'link', 'set', 'net', 'up')
    }
  }

  /** Starts a node on its machine, and waits until it is ready. */
  async start(node: number, ...args: readonly string[]): Promise<void> {
    const line = ['netns', 'exec', `${this.#name}-${node}`, process.execPath, DURE, 'node', ...args]
    const child = spawn('ip', line, { stdio: ['ignore', 'pipe', 'inherit'] })
    this.#running.push(child)
    let said = ''
    await new Promise<void>((resolve, reject) => {
      child.once('exit', () => reject(new Error(`node ${node} ended: ${said}`)))
      child.stdout.on('data', (chunk: Buffer) => {
        said += chunk
        if (said.includes('"event":"ready"')) resolve()
      })
    })
  }

  /** Runs a command on the operator's machine. */
  type(line: readonly string[], env: Readonly<Record<string, string>> = {}) {
    return this.run([process.execPath, DURE, ...line], env)
  }

  async run(command: readonly string[], env: Readonly<Record<string, string>> = {}) {
    const args = ['netns', 'exec', `${this.#name}-0`, ...command]
    const options = { env: { ...process.env, ...env }, maxBuffer: 64 << 20 }
    try {
      return { code: 0, ...(await promisify(execFile)('ip', args, options)) }
    } catch (error) {
      return error as { readonly code: number; readonly stdout: string; readonly stderr: string }
    }
  }

  async end(): Promise<void> {
    for (const child of this.#running) {
      if (child.exitCode !== null) continue
      const ended = new Promise((resolve) => child.once('exit', resolve))
      child.kill('SIGTERM')
      await ended
    }
    for (const machine of this.#made) ip('netns', 'delete', machine)
  }

  #make(number: number): string {
    const machine = `${this.#name}-${number}`
    ip('netns', 'add', machine)
    this.#made.push(machine)
    ip('-n', machine, 'link', 'set', 'lo', 'up')
    return machine
  }
}

const ip = (...args: readonly string[]): Buffer => execFileSync('ip', args)

function hasNamespaces(): boolean {
  const probe = (action: string) =>
    spawnSync('ip', ['netns', action, `dure-probe-${process.pid}`]).status === 0
  return hasPrerequisite({
    name: 'network namespaces',
    isPresent: probe('add') && probe('delete'),
    remedy: 'run as root, with iproute2 and curl installed',
    requiredBy: 'DURE_REQUIRE_NAMESPACES',
  })
}

describe.runIf(hasNamespaces())('three machines, by following the manual', { timeout: 1_800_000 }, () => {
  const directory = temporaryDirectory('machines')
  const certificates = join(directory, 'certificates')
  const own = ['--connect', connect, '--certificates', certificates]
  let machines: Machines
  beforeAll(async () => {
    machines = new Machines()
    const hosts = ['--nodes', '3', '--hosts', 'a.example,b.example,c.example']
    expect(await machines.type(['certificates', 'create', ...hosts, '--out', certificates])).toMatchObject({
      code: 0,
    })
    const manual = readFileSync(join(root, 'docs/operating/security.md'), 'utf8')
    const example = JSON.parse(/```json([^`]+)/.exec(manual)![1]!)
    await Promise.all(
      NODES.map(async (node) => {
        const etc = join(directory, `etc-${node}`)
        mkdirSync(etc)
        for (const file of ['authority.crt', `node-${node}.crt`, `node-${node}.key`])
          cpSync(join(certificates, file), join(etc, file))
        const data = join(directory, `node-${node}`)
        const settings = {
          ...example,
          nodeId: node,
          http: `10.0.0.${node}:8080`,
          directory: data,
          certificates: etc,
        }
        writeFileSync(join(etc, 'node.json'), JSON.stringify(settings))
        await machines.start(node, '--config', join(etc, 'node.json'), '--log-level', 'error')
      }),
    )
  })
  afterAll(() => machines.end())

  test('a client with the certificate can manage the cluster, and one without it is refused', async () => {
    const { stdout } = await machines.type(['member', 'list', ...own])
    expect(stdout).toContain('10.0.0.3:7001')
    const stranger = await machines.type(['get', 'x', '--connect', connect, '--timeout-ms', '1000'])
    expect(stranger.code).not.toBe(0)
    expect(stranger.stdout).toBe('')
  })

  test('a program can do only what its roles allow', async () => {
    const ofProgram = join(directory, 'program')
    mkdirSync(ofProgram)
    cpSync(join(certificates, 'authority.crt'), join(ofProgram, 'authority.crt'))
    const roles = ['--role', 'writer:accounts/*', '--role', 'reader:config/*']
    const token = (await machines.type(['user', 'add', 'billing', ...roles, ...own])).stdout.trim()
    const ask = (...line: readonly string[]) =>
      machines.type([...line, '--connect', connect, '--certificates', ofProgram], { DURE_USER_TOKEN: token })
    expect(await ask('put', 'alice', '1', '--keyspace', 'accounts')).toMatchObject({ code: 0 })
    const refused = await ask('put', 'zone', '1', '--keyspace', 'config')
    expect(refused.stderr).toContain('billing may not write "config/zone"')
    // It is recorded after the response is sent.
    const refusals = async () => (await machines.type(['audit', '--refused', ...own])).stdout
    await expect.poll(refusals, { timeout: 20_000 }).toContain('config/zone')
  })

  test('the dashboard of one node shows a signed-in user the metrics of all nodes', async () => {
    const token = (await machines.type(['user', 'add', 'night', '--role', 'viewer', ...own])).stdout.trim()
    const curl = [
      'curl',
      '--noproxy',
      '*',
      '--cacert',
      join(certificates, 'authority.crt'),
      '--resolve',
      'a.example:8080:10.0.0.1',
    ]
    const withFigures = async () => {
      const { stdout } = await machines.run([
        ...curl,
        '--user',
        `night:${token}`,
        'https://a.example:8080/v1/dashboard',
      ])
      return (JSON.parse(stdout) as DashboardState).nodes.flatMap(({ node, seconds }) =>
        seconds.length > 0 ? node : [],
      )
    }
    await expect.poll(withFigures).toEqual(NODES)
  })

  async function play(workloads: string, seconds: number) {
    const store = join(directory, 'runs')
    const line = ['--workload', workloads, '--time-limit', `${seconds}`, '--store', store, '--json']
    const { stdout } = await machines.type([
      'test',
      '--endpoints',
      connect,
      '--certificates',
      certificates,
      ...line,
    ])
    return stdout
      .trim()
      .split('\n')
      .map(
        (text) =>
          JSON.parse(text) as Readonly<Record<'name' | 'verdict' | 'summary', string>> & {
            readonly workload: { readonly name: string }
          },
      )
  }

  test('the workloads pass on this cluster', async () => {
    const runs = await play('all', SECONDS)
    expect(runs.length).toBeGreaterThan(30)
    const others = []
    for (let run of runs) {
      // In such a short run, a slow machine makes too few calls for a verdict.
      for (const longer of [4, 30]) {
        if (run.verdict === 'unknown') run = (await play(run.workload.name, longer * SECONDS))[0]!
      }
      if (run.verdict !== 'valid') others.push(run)
    }
    expect(others.map(({ name, verdict, summary }) => `${name}, ${verdict}: ${summary}`)).toEqual([])
  })
})
